// Single rules of replays and of isolation. RAFTORAL_ADDRESS names a node with the namespaces `acme` and `small`.

const { deepStrictEqual: equal, match, ok, rejects } = require("node:assert");
const { AsyncLocalStorage } = require("node:async_hooks");
const { execFile } = require("node:child_process");
const { randomUUID } = require("node:crypto");
const { Readable } = require("node:stream");
const { test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { promisify } = require("node:util");
const { App, signal } = require("raftoral");
const { serve } = require("raftoral/testing");
const { OneRun } = require("./one_run");

const above = (limit) => ({
  "~standard": { validate: (value) => (value > limit ? { value } : { issues: [{ message: "small" }] }) },
});
const command = async (...words) => (await promisify(execFile)("raftoral", words)).stdout;
const summaries = (run) => run.events.map((event) => String(event.userMetadata.summary.data)).filter(Boolean);
const work = (ctx, name = "work") => ctx.step(name, () => {});

async function until(condition) {
  for (const end = Date.now() + 60_000; !(await condition()); await sleep(100)) ok(Date.now() < end, String(condition));
}

/** Performs a workflow task of `run` with this code, after a replay. */
function deployed(run, body, options = {}) {
  const app = new App("queue", options);
  app.function("main", (ctx) => {
    const seen = [];
    ctx.onQuery("seen", () => seen);
    return body(ctx, seen);
  });
  run.deploy(app);
  return run.task();
}

async function served(t, body, options = {}) {
  const [app, logged] = [new App(randomUUID(), { lease: "2m" }), []];
  const note = (...parts) => logged.push(parts.join(" "));
  const fn = app.function("fn", body);
  const given = { logger: { ...console, warn: note, error: note }, grace: 0, ...options };
  const connection = await app.serve(undefined, given);
  t.after(connection.close);
  return { app, fn, connection, logged, given, run: async (...args) => (await fn.start(...args)).result() };
}

test("a run stays as strict as it began, and an unknown flag stalls it", async () => {
  const body = (ctx) => ctx.receive("go").then(() => new (class Order {})());
  for (const strict of [undefined, false]) {
    const run = new OneRun();
    await deployed(run, body, { strict });
    const flags = run.all("workflowTaskCompleted")[0].sdkMetadata.langUsedFlags;
    equal(flags, strict === false ? [4] : [4, 1000]);
    run.signal("go");
    equal("stall" in (await deployed(new OneRun(run.events), body, { strict: strict === false })), strict !== false);
    flags[0] = 5;
    match((await deployed(run, body)).stall.message, /newer SDK/);
  }
});

test("a stored strict run stalls at a timer of another length, and one that was not strict keeps its timers", async () => {
  const sleeps = (run, ...spans) => deployed(run, (ctx) => Promise.all(spans.map((span) => ctx.sleep(span))), { strict: false });
  const [run, stored] = [new OneRun(), OneRun.stored([2])];
  for (const one of [run, stored]) await sleeps(one, "1h", "3d");
  run.all("workflowTaskCompleted")[0].sdkMetadata.langUsedFlags = [2, 1000];
  match((await sleeps(run, "3d", "1h")).stall.message, /records sleep-1 with/);
  match((await sleeps(run, "1h", "5d", "3d")).stall.message, /records sleep-2 with/);
  equal(await sleeps(stored, "3d", "3d"), { answer: [] });
});

test("a run of format 1 draws the same values, and records nothing new", async () => {
  const [older, newer] = [OneRun.stored([1]), new OneRun()];
  const body = (ctx, seen) => seen.push(ctx.uuid(), ctx.random(), ctx.uuid()) && ctx.sleep("1h");
  equal((await deployed(older, body)).answer, (await deployed(newer, body)).answer);
  equal([older.all("markerRecorded"), summaries(older)], [[], []]);
});

test("a run of 0.6 sets an unfit signal aside for good, and a wait shows its signal and its line", async () => {
  const run = OneRun.stored([2]);
  const body = (limit) => async (ctx, seen) => {
    seen.push(await ctx.receive(signal("bid", above(limit))));
    await ctx.receive("paid", { timeout: "1h" });
  };
  run.signal("bid", 1);
  equal(await deployed(run, body(5)), { answer: [] });
  equal(await deployed(run, body(0)), { answer: [] });
  run.signal("bid", 7);
  equal(await deployed(run, body(5)), { answer: [7] });
  match(
    summaries(run).join(),
    /^"signal 'bid' does not fit[^,]*,"signal 'bid' at replay.test.js:\d+","signal 'paid' at replay[^,]*$/,
  );
});

test("a run replays although limits have kept steps back", async () => {
  const run = new OneRun();
  const body = (count) => (ctx) => Promise.all(Array.from({ length: count }, () => work(ctx)));
  await deployed(run, body(1_002));
  equal(await deployed(run, body(1_002)), { answer: [] });
  match((await deployed(run, body(1_003))).stall.message, /TMPRL1100/);
});

test("code cannot catch the failure of a step that another server has not paused", async () => {
  const [run, body] = [new OneRun(), (ctx) => work(ctx).catch(() => work(ctx, "fallback"))];
  await deployed(run, body);
  run.add("activityTaskFailed", { scheduledEventId: run.openSteps()[0].id, failure: { source: "raftoral/pause" } });
  match((await deployed(run, body)).stall.message, /may have acted/);
});

test("the text of a compensation decides nothing", async () => {
  const body = (ctx) => ctx.saga((ctx) => ctx.undo("log", () => "undoneKey") ?? ctx.sleep("1h"));
  equal(await deployed(new OneRun(), body), { answer: [] });
});

test("any text names a step with a key of its own, and the context can be destructured", async (t) => {
  const names = ["\ud83c", "\ud83d", "\ufffd", "x".repeat(998), "x".repeat(999), ...[1, 2].map((end) => "🎉".repeat(300) + end)];
  const { run } = await served(t, ({ step }) => Promise.all(names.map((name) => step(name, ({ key }) => key))), { cache: 0 });
  equal(new Set(await run()).size, names.length);
});

test("handlers see the stores of their function, and their draws replay", async (t) => {
  const tenants = new AsyncLocalStorage();
  const body = (ctx, seen = []) => {
    const add = async (ctx) => seen.push(ctx.uuid(), await ctx.step("read", () => tenants.getStore())) && seen;
    ctx.onUpdate("add", add, { context: true });
    ctx.onQuery("seen", () => [...seen, tenants.getStore()]);
    return ctx.receive("end");
  };
  const run = await (await served(t, (ctx) => tenants.run("acme", body, ctx), { cache: 0 })).fn.start();
  const [id] = await run.update("add");
  equal(await run.query("seen"), [id, "acme", "acme"]);
  match(await command("workflow", "stack", run.id), /signal 'end' at replay.test.js:\d+/);
});

test("a run that is woken from outside shows as stuck, although it also waits for a timer", async (t) => {
  const late = (ctx) => sleep(1).then(() => work(ctx));
  const { fn, logged } = await served(t, (ctx) => ctx.race([(ctx) => late(ctx).catch(() => "fallback"), ctx.sleep("1h")]));
  const run = await fn.start();
  // Each of 3 disturbances is logged, and so is each task that fails.
  await until(() => logged.length > 6);
  match(await command("workflow", "describe", run.id), /stuck:.*only the function itself/);
});

test("a deadline never overtakes a result that is on its way through a library", async () => {
  const body = (pass) => async (ctx, seen) => seen.push(await Promise.race([work(ctx).then(pass), ctx.sleep("1h")]));
  const byTicks = async (value) => (await Readable.from([value]).toArray())[0];
  const byImmediate = (value) => new Promise((resolve) => setImmediate(resolve, value));
  const byTimer = (value) => sleep(30, value);
  for (const pass of [byTicks, byImmediate, byTimer]) {
    const run = new OneRun();
    await deployed(run, body(pass));
    run.complete(run.openSteps()[0], "paid");
    if (pass === byTimer) run.signal("raftoral/wake");
    run.add("timerFired", { startedEventId: run.openTimers()[0].id });
    if (pass !== byTicks) match(String((await deployed(new OneRun(run.events), body(pass))).stall), /outside its context/);
    equal(await deployed(run, body(byTicks), { lease: "1s" }), { answer: ["paid"] });
  }
});

test("a call uses the connection of its block, its start or its worker", async (t) => {
  const startInner = (id) =>
    fn
      .options({ id })
      .start()
      .then(() => {});
  const { app, fn, connection, given } = await served(t, async (ctx, id) => id && ctx.step("start", () => startInner(id)));
  const acme = await app.serve(undefined, { ...given, namespace: "acme" });
  t.after(acme.close);
  await rejects(fn.start(), /connection.use/);
  const ids = [randomUUID(), randomUUID()];
  const runs = [connection, acme].map((one, index) => one.use(() => sleep(1).then(() => fn.start(ids[index]))));
  for (const [index, one] of [connection, acme].entries()) {
    await (await runs[index]).result();
    await one.use(() => fn.handle(ids[index]).result());
    await one.use(() => rejects(fn.handle(ids[1 - index]).status(), /NOT_FOUND/));
  }
});

test("results do not overrun a history", async (t) => {
  let count = 0;
  const page = () => ++count && "x".repeat(100_000);
  const body = (ctx) => Promise.all(Array.from({ length: 15 }, () => ctx.step("page", page))).then(() => {});
  const run = await (await served(t, body, { namespace: "small" })).fn.start();
  await until(async () => count === 15 && /max-history-bytes/.test(await command("workflow", "describe", run.id, "-n", "small")));
  equal([await run.status(), count], ["running", 15]);
});

test("a step waits in the worker while open steps may fill the history, and a deadline does not", async () => {
  const run = new OneRun();
  await deployed(run, async (ctx) => {
    await work(ctx);
    await Promise.all([...Array.from({ length: 60 }, () => work(ctx)), ctx.sleep("1h")]);
  });
  run.complete(run.openSteps()[0], "x".repeat(1 << 20));
  await run.task();
  equal([run.openSteps().length, run.openTimers().length], [47, 1]);
});

test("ctx.now follows the skipped time of a test", async (t) => {
  const app = new App("clock");
  const days = app.function("days", async (ctx) => {
    const start = await ctx.now();
    await ctx.sleep("3d");
    return Math.round(((await ctx.now()) - start) / 86_400_000);
  });
  t.after((await serve(app)).close);
  equal(await (await days.start()).result(), 3);
});

test("an app refuses to serve on a runtime that orders ticks differently", async (t) => {
  t.mock.method(process, "nextTick", (tick, ...args) => queueMicrotask(() => tick(...args)));
  await rejects(served(t, work), /cannot replay functions/);
});

test("a race that begins with its steps keeps its winner when a deploy wraps one", async () => {
  const quote = (wrap) => async (ctx, seen) => {
    const first = Promise.race([wrap(work(ctx, "a")), work(ctx, "b")]);
    await work(ctx);
    seen.push(await first);
    await ctx.receive("end");
  };
  const [run, plain, wrapped] = [new OneRun(), quote((step) => step), quote(async (step) => await step)];
  await deployed(run, plain);
  for (const step of run.openSteps()) run.complete(step, step.activityId);
  for (const body of [plain, wrapped]) equal(await deployed(run, body), { answer: ["a#1"] });
});

test("between the stages of a patch, a run keeps its value or stalls, unless it is stored and not strict", async () => {
  const prices = {
    old: () => 100,
    patched: (ctx) => (ctx.patched("tax") ? 120 : 100),
    deprecated: (ctx) => ctx.deprecatePatch("tax") ?? 120,
    removed: () => 120,
  };
  const stalls = ["patched old", "patched removed", "old deprecated", "removed deprecated"];
  for (const isStored of [true, false]) {
    for (const stages of [...stalls, "old patched", "patched deprecated", "deprecated patched", "deprecated removed"]) {
      const [run, [first, second]] = [new OneRun(), stages.split(" ")];
      const deploy = (stage) =>
        deployed(run, (ctx, seen) => seen.push(prices[stage](ctx)) && ctx.receive("go"), { strict: false });
      const before = await deploy(first);
      if (isStored) run.all("workflowTaskCompleted")[0].sdkMetadata.langUsedFlags[0] = 2;
      const after = await deploy(second);
      if (!stalls.includes(stages)) equal(after, before);
      else if (!isStored) match(String(after.stall), /patch 'tax'/);
      else equal(after.stall, undefined);
      equal(await deploy(first), before);
    }
  }
});
