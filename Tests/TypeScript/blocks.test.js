// Single rules of the contexts that blocks get.

const { deepStrictEqual: equal, match } = require("node:assert");
const { test } = require("node:test");
const { App, Failed } = require("raftoral");
const { limiter } = require("./limiter");
const { OneRun } = require("./one_run");

const work = (ctx, name, options) => ctx.step(name, () => {}, options);
const undo = () => {};

/** Ends timers before steps, and replays for each task. Returns the ids of the steps, or the message of a stall. */
async function played(body, { strict, isStored, afterStart, findsMistakes = true } = {}) {
  const [app, run] = [new App("queue", { strict }), isStored ? OneRun.stored([2]) : new OneRun()];
  app.function("main", (ctx) => ctx.onQuery("seen", () => null) ?? body(ctx));
  for (let count = 0; count < 20; count++) {
    run.deploy(app, { findsMistakes });
    const { stall } = await run.task();
    if (stall) return stall.message;
    if (run.isClosed()) return String(run.all("activityTaskScheduled").map((step) => step.activityId));
    if (!count && afterStart) afterStart(run);
    else if (run.openTimers().length) run.add("timerFired", { startedEventId: run.openTimers()[0].id });
    else run.complete(run.openSteps()[0], null);
  }
}

test("a block that ignores its context is refused, except in a stored run that was not strict", async () => {
  for (const begin of [(ctx, block) => ctx.saga(block), (ctx, block) => ctx.race([block]), (ctx, block) => ctx.cleanUp(block)]) {
    const without = (ctx) => begin(ctx, () => work(ctx, "a"));
    const outer = (ctx) => begin(ctx, (_own) => work(ctx, "a"));
    match(await played(without), /takes its own context/);
    match(await played(outer, { strict: false }), /outer context/);
    match(await played(outer), /ctx.step\("a"\) is called on an outer context/);
    for (const body of [without, outer]) equal(await played(body, { isStored: true }), "a#1");
    equal(await played((ctx) => begin(ctx, ({ step }) => work({ step }, "a"))), "a#1");
  }
  equal(await played((ctx) => ctx.race([(name = "a") => work(ctx, name)]), { isStored: true }), "a#1");
});

test("a race takes a derived promise only as a branch, and does not cancel it", async () => {
  const body = (wrap) => async (ctx) => {
    const job = work(ctx, "a").then(() => work(ctx, "b"));
    await ctx.race([ctx.sleep(1), wrap(job)]);
    await job;
  };
  match(await played(body((job) => job)), /entry 2.*\.then\(\)/);
  equal(await played(body((job) => (_ctx) => job)), "a#1,b#1");
});

test("a loser that waits at a limiter is cancelled when its turn comes", async () => {
  const body = async (ctx, limit = limiter()) => {
    const other = limit(() => work(ctx, "other"));
    await ctx.race([(ctx) => limit(() => work(ctx, "charge")), ctx.sleep(1)]);
    await other;
    await ctx.sleep(1);
  };
  for (const isStored of [true, false]) equal(await played(body, { isStored }), "other#1");
});

const release = (ctx) => ctx.sleep(1).then(() => work(ctx, "release"));

test("a loser's clean-up runs before the race ends, or stalls", async () => {
  for (const wait of [(ctx) => ctx.receive("never"), (ctx) => ctx.saga((_ctx) => new Promise(() => {}))]) {
    const body = (clean) => (ctx) =>
      ctx.race([(ctx) => wait(ctx).finally(() => clean(ctx)), ctx.sleep(1)]).then(() => work(ctx, "next"));
    match(await played(body(release)), /has lost its race/);
    equal(await played(body(release), { findsMistakes: false }), "next#1");
    equal(await played(body((ctx) => ctx.cleanUp(release))), "release#1,next#1");
  }
});

test("a clean-up outlasts the function and its cancellation, which can end queued work", async () => {
  const body = async (ctx, limit = limiter()) => {
    ctx.cleanUp((ctx) => release(ctx).then(() => release(ctx)));
    await Promise.allSettled(["a", "b"].map((name) => limit(() => ctx.throwIfCancelled() ?? work(ctx, name))));
  };
  equal(await played(body, { afterStart: (run) => run.add("workflowExecutionCancelRequested") }), "a#1,release#1,release#2");
});

test("a branch registers compensations with its saga", async () => {
  const block = async (ctx) => {
    await ctx.race([(ctx) => ctx.undo("a", undo) ?? work(ctx, "b", { undo })]);
    throw new Failed("sold out");
  };
  equal(await played((ctx) => ctx.saga(block).catch(() => {})), "b#1,undo b#1,undo a#1");
  match(await played((ctx) => ctx.undo("a", undo)), /only within ctx.saga/);
});

test("the steps of handlers have the ids of their own updates behind a limiter, or stall", async () => {
  const afterStart = (run) => {
    for (const updateId of ["ann", "bob"]) {
      run.add("workflowExecutionUpdateAdmitted", { request: { meta: { updateId }, input: { name: "pay" } } });
    }
  };
  const body =
    (usesOwn) =>
    (ctx, limit = limiter(), paid = []) => {
      const pay = async (own) => paid.push(await limit(() => work(usesOwn ? own : ctx, "charge")));
      ctx.onUpdate("pay", pay, { context: true });
      return ctx.until(() => paid.length === 2);
    };
  equal(await played(body(true), { afterStart }), "ann/charge#1,bob/charge#1");
  match(await played(body(false), { afterStart }), /outer context/);
  match(await played((ctx) => ctx.saga(body(false)), { afterStart }), /outer context/);
});

test("a saga compensates after a library's aggregate of failures, unless that holds a bug", async () => {
  for (const holding of [(errors) => ({ errors }), (errors) => ({ [Symbol.iterator]: () => errors.values() })]) {
    const body =
      (...errors) =>
      (ctx) => {
        const error = Object.assign(new Error("several"), { name: "AggregateError" }, holding(errors));
        return ctx.saga((ctx) => work(ctx, "a", { undo }).then(() => Promise.reject(error))).catch(() => {});
      };
    equal(await played(body(new Failed(), new Failed())), "a#1,undo a#1");
    equal(await played(body(new Failed(), new TypeError())), "several");
  }
});
