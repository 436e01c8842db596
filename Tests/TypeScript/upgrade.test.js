// Runs of older releases. The folder RELEASED has release 0.5.0, FORMAT_2 has 0.6.0, and PREVIOUS has the previous release.
// The node has the namespaces `acme` and `small`.

const { deepStrictEqual: equal, match } = require("node:assert");
const { randomUUID } = require("node:crypto");
const { mkdtempSync, rmSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { test } = require("node:test");
const { App, signal } = require("raftoral");
const { OneRun } = require("./one_run");

const { FORMAT_2, PREVIOUS } = process.env;
const schemaOf = (validate) => ({ "~standard": { validate } });
const ANYTHING = schemaOf((value) => ({ value }));
const NOTHING = schemaOf(() => ({ issues: [{ message: "no" }] }));
const PARSED = schemaOf((text) => ({ value: JSON.parse(text) }));

/** Without a cache, each task and query replays. `outcome` gives the result of a run, or the first stall. */
async function served(t, body, { app = new App(randomUUID(), { lease: "2m" }), ...options } = {}) {
  const fn = app.function("fn", body);
  const logger = { ...console, warn() {} };
  const stall = new Promise((resolve) => {
    logger.error = (_, error) => resolve(`stall: ${error.message}`);
  });
  const { close } = await app.serve(undefined, { ...options, logger, cache: 0, grace: 0 });
  t.after(close);
  return { app, fn, close, outcome: (run) => Promise.race([stall, run.result()]) };
}

/** A workflow task with today's SDK, or with that of release 0.6. Returns the answer to "seen", or the message of a stall. */
async function task(run, body, sdk, strict = false) {
  const app = new (sdk ? require(sdk).App : App)("queue", { strict });
  app.function("main", (ctx) => body(ctx, app));
  run.deploy(app, {}, sdk);
  const { stall, answer } = await run.task();
  return stall?.message ?? answer;
}

const ask = (ctx, schema) => ctx.step("ask", () => {}, { schema });
const hear = (ctx, schema) => ctx.receive(signal("answer", schema));

/** Reads a value with a fallback. */
const reader = (read, schema) => async (ctx) => {
  let seen = null;
  ctx.onQuery("seen", () => seen);
  seen = await read(ctx, schema).catch((error) => error.name);
  await ctx.step("go on", () => {});
};

/** A run that this SDK has begun, and whose value has just arrived. */
async function answered(body, sdk, strict) {
  const run = new OneRun();
  await task(run, body, sdk, strict);
  if (run.openSteps().length) run.complete(run.openSteps()[0], "{");
  else run.signal("answer", "{");
  return run;
}

for (const [read, schema, name] of [
  [ask, NOTHING, "UsageError"],
  [ask, PARSED, "SyntaxError"],
  [hear, PARSED, "SyntaxError"],
]) {
  test(`only a stored run that was not strict catches a ${name} of a value that has never fitted: ${read.name}`, async () => {
    const body = reader(read, schema);
    const run = await answered(body, FORMAT_2);
    for (let replay = 0; replay < 2; replay++) equal(await task(run, body), name);
    for (const stalled of [await answered(body, FORMAT_2, true), await answered(body)])
      match(await task(stalled, body), /does not fit|JSON/);
  });
}

test("no run catches the error of a schema that has changed since it read the value", async () => {
  const run = await answered(reader(ask, ANYTHING), FORMAT_2);
  equal(await task(run, reader(ask, ANYTHING)), "{");
  match(await task(run, reader(ask, NOTHING)), /does not fit/);
});

test("a stored run replays what release 0.6 has decided about a cancellation by watching Promise.all", async () => {
  const pay = (ctx, app, key) => ctx.child(app.remoteObject("Account", { queue: "bank" }).remoteMethod("add").of(key));
  const joined = (ctx, call) => Promise.allSettled([call("a"), ctx.sleep("1h")]).then(() => call("next"));
  const apart = (ctx, call) => Promise.allSettled([call("a").then(() => call("next")), ctx.sleep("1h")]).then(() => call("last"));
  for (const [branches, expected] of [
    [joined, "a,next"],
    [apart, "a,last"],
  ]) {
    const body = (ctx, app) => ctx.onQuery("seen", () => "fits") ?? branches(ctx, (key) => pay(ctx, app, key));
    const run = new OneRun();
    const calls = () => run.all("startChildWorkflowExecutionInitiated");
    await task(run, body, FORMAT_2, true);
    run.add("workflowExecutionCancelRequested");
    run.add("childWorkflowExecutionCompleted", { initiatedEventId: calls()[0].id });
    for (const sdk of [FORMAT_2, undefined]) equal(await task(run, body, sdk), "fits");
    equal(String(calls().map((call) => call.workflowId.split("/")[3])), expected);
  }
});

test("a stored run replays what a new worker has decided about such a cancellation", async () => {
  const body = (ctx, app) => {
    const call = (key) => ctx.child(app.remoteObject("Account", { queue: "bank" }).remoteMethod("add").of(key));
    ctx.onQuery("seen", () => "fits");
    return Promise.allSettled([call("a").then(() => call("next")), ctx.sleep("1h")]).then(() => {});
  };
  for (const strict of [true, false]) {
    const run = new OneRun();
    await task(run, body, FORMAT_2, strict);
    run.add("workflowExecutionCancelRequested");
    run.add("childWorkflowExecutionCompleted", { initiatedEventId: run.all("startChildWorkflowExecutionInitiated")[0].id });
    equal(await task(run, body), "fits");
    equal(await task(run, body), "fits");
  }
});

test("a client of the previous release sends a large signal to a new run, and to its child", async (t) => {
  const store = mkdtempSync(join(tmpdir(), "store-"));
  t.after(() => rmSync(store, { recursive: true }));
  const body = async (ctx, isChild) => {
    if (!isChild) await ctx.startChild(fn.options({ id: `${ctx.id}-child` }), true);
    return (await ctx.receive("text")).length;
  };
  const { app, fn, outcome } = await served(t, body, { store });
  const older = new (require(PREVIOUS).App)("older");
  t.after((await older.connect(undefined, { store })).close);
  const { id } = await fn.start();
  // A query is answered only after the first workflow task, which records the run's format.
  for (const one of [id, `${id}-child`]) {
    await fn.handle(one).query("__stack_trace");
    await older
      .remote("fn", { queue: app.queue })
      .handle(one)
      .signal("text", "x".repeat(3 << 20));
    equal(await outcome(fn.handle(one)), 3 << 20);
  }
});

test("the large result of a step holds back neither children nor their signals", async (t) => {
  const body = async (ctx, parent) => {
    if (parent) return ctx.send(parent, "ready").then(() => ctx.receive("go", { timeout: "2m" }));
    await ctx.step("load", () => "x".repeat(300_000));
    const ids = [1, 2].map((number) => `${ctx.id}-${number}`);
    const children = ids.map((id) => ctx.child(fn.options({ id }), ctx.id));
    await Promise.all(ids.map(() => ctx.receive("ready", { shared: true })));
    for (const id of ids) await ctx.send(id, "go", "told");
    return Promise.all(children);
  };
  const { fn, outcome } = await served(t, body, { namespace: "small" });
  equal(await outcome(await fn.start()), ["told", "told"]);
});

test("a run of format 1 reads the bigint and the bytes that a client sends", async (t) => {
  const body = async (ctx) => {
    ctx.onUpdate("begun", () => {});
    const [large, { bytes }] = [await ctx.receive("value"), await ctx.receive("value")];
    return `${typeof large} ${large} ${bytes instanceof Uint8Array} ${bytes}`;
  };
  const released = await served(t, body, { app: new (require(process.env.RELEASED).App)(randomUUID()) });
  const older = await released.fn.start();
  await older.update("begun");
  await released.close();
  const { fn, outcome } = await served(t, body, { app: new App(released.app.queue) });
  for (const value of [2n ** 64n, { bytes: Uint8Array.of(7) }]) await fn.handle(older.id).signal("value", value);
  equal(await outcome(fn.handle(older.id)), "bigint 18446744073709551616 true 7");
});

test("a run of format 1 reads the bigint that a newer run sends or returns", async (t) => {
  const body = async (ctx, parent) => {
    if (parent) return ctx.send(parent, "value", 2n ** 64n).then(() => 7n);
    ctx.onUpdate("begun", () => {});
    await ctx.receive("go");
    return [await ctx.child(fn, ctx.id), await ctx.receive("value")].map((value) => `${typeof value} ${value}`);
  };
  const released = await served(t, body, { app: new (require(process.env.RELEASED).App)(randomUUID()) });
  const older = await released.fn.start();
  await older.update("begun");
  await released.close();
  const { fn, outcome } = await served(t, body, { app: new App(released.app.queue) });
  await fn.handle(older.id).signal("go");
  equal(await outcome(fn.handle(older.id)), ["bigint 7", "bigint 18446744073709551616"]);
});
