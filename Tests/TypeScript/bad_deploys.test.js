// Patches with a step, former names, and the advice of stalls. The contract's suite applies the printed lines in all languages.
// RAFTORAL_ADDRESS names a node.

const { deepStrictEqual: equal, doesNotMatch, match, rejects, throws } = require("node:assert");
const { randomUUID } = require("node:crypto");
const { test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { App } = require("raftoral");
const { OneRun } = require("./one_run");

const mail = (ctx) => ctx.step("mail", () => {});
const nothing = () => {};
const looping = (round) => async (ctx) => {
  for (const number of [0, 1, 2]) {
    await round(ctx, number);
    await ctx.receive("go");
  }
};

/** Completes each step, with a replay after it. Returns the message of the stall, if any. */
async function advance(run, body) {
  for (;;) {
    const app = new App("queue");
    app.function("main", body);
    run.deploy(app);
    const { stall } = await run.task();
    if (stall || !run.openSteps().length) return stall?.message;
    run.complete(run.openSteps()[0]);
  }
}

async function begun(body) {
  const run = new OneRun();
  equal(await advance(run, body), undefined);
  return run;
}

async function finish(run, body) {
  while (!run.isClosed()) {
    const [timer] = run.openTimers();
    if (timer) run.add("timerFired", { startedEventId: timer.id });
    else run.signal("go");
    equal(await advance(run, body), undefined);
  }
  return run.all("activityTaskScheduled").map((step) => step.activityId);
}

test("each call of a patch with a step decides anew, and keeps its answer", async () => {
  const patched = looping(async (ctx, number) => {
    if (!ctx.patched("add-mail", { step: "mail" })) return;
    if (number === 2) await ctx.sleep(1000);
    await mail(ctx);
  });
  equal((await finish(await begun(looping(nothing)), patched)).length, 2);
  equal((await finish(await begun(looping(mail)), patched)).length, 3);
});

test("a patch without its step names it, and its runs continue", async () => {
  const guarded = (options) => async (ctx) => {
    if (ctx.patched("receipt", options)) await mail(ctx);
    await ctx.receive("go");
  };
  const [unguarded, patched] = [await begun(looping(mail)), await begun(guarded())];
  match(await advance(unguarded, guarded()), /`ctx.patched\("receipt", { step: "mail" }\)`/);
  match(await advance(patched, looping(nothing)), /records the patch 'receipt'.*deploy the patched code again$/);
  for (const run of [unguarded, patched]) equal(await finish(run, guarded({ step: "mail" })), ["mail#1"]);
});

test("no line names a step whose name repeats without ids", async () => {
  const mails = (count) => async (ctx) => {
    for (let index = 0; index < count; index++) await mail(ctx);
    await ctx.receive("go");
  };
  for (const count of [1, 2]) {
    const message = await advance(await begun(mails(count)), mails(3 - count));
    match(message, /serve both/);
    doesNotMatch(message, /step:/);
  }
});

test("a stall says that the clock is a step", async () => {
  const timed = looping((ctx) => ctx.now());
  match(await advance(await begun(looping(nothing)), timed), /ctx.now\(\) is a step.*{ step: "now" }/);
});

test("a run keeps the former name of a repeated step", async () => {
  const renamed = looping((ctx) => ctx.step("notify", nothing, { formerNames: ["mail"] }));
  equal(await finish(await begun(looping(mail)), renamed), ["mail#1", "mail#2", "mail#3"]);
  equal(await finish(await begun(renamed), renamed), ["notify#1", "notify#2", "notify#3"]);
});

test("former names are an array of free names", () => {
  const app = new App("queue");
  app.function("buy", nothing);
  throws(() => app.function("order", nothing, { formerNames: ["buy"] }), /already has a function or a class 'buy'/);
  throws(() => app.function("order", nothing, { formerNames: "purchase" }), /give an array of names/);
});

test("runs, callers and schedules follow a renamed function", { timeout: 120_000 }, async (t) => {
  const queue = randomUUID();
  async function version(name, formerNames) {
    const app = new App(queue);
    const body = async (ctx, rounds) => (rounds ? ctx.receive("go").then(() => ctx.continueAsNew(rounds - 1)) : 7);
    const work = app.function(name, body, { schedule: "3650d", overlap: "skip", formerNames });
    const parent = app.function("parent", async (ctx) => {
      const results = [await ctx.child(work, 0), ...(await ctx.map(work, [0], { limit: 1 }))];
      ctx.setProgress("waiting");
      await ctx.receive("go");
      return [...results, await ctx.child(work, 0)];
    });
    const { close } = await app.serve();
    t.after(close);
    return { app, work, parent, close };
  }
  const old = await version("buy");
  await old.work.options({ id: queue }).start(1);
  const waiting = await old.parent.start();
  await old.work.schedule(queue, "3650d", 0);
  while (!(await waiting.progress())) await sleep(50);
  await old.close();

  const { app, work, parent } = await version("order", ["buy"]);
  const handles = [await work.options({ id: queue }).start(1), parent.handle(waiting.id)];
  for (const handle of handles) await handle.signal("go");
  equal(await Promise.all(handles.map((handle) => handle.result())), [7, [7, 7, 7]]);
  equal(await (await app.remote("buy", { queue }).start(0)).result(), 7);
  equal([await work.count(), await app.remote("order", { queue }).count()], [5, 1]);
  for (const id of [queue, `${queue}/buy`]) await work.scheduleHandle(id).pause();
  await rejects(work.scheduleHandle(`${queue}/order`).pause(), { code: "NOT_FOUND" });
});
