// What a cancelled context skips and reports, and when two waits for one signal stall a run.

const { deepStrictEqual: equal, match } = require("node:assert");
const { test } = require("node:test");
const { App, Failed } = require("raftoral");
const { limiter } = require("./limiter");
const { OneRun } = require("./one_run");

const FORMAT_3 = [3, 1000];
const add = new App("other").remoteObject("Account", { queue: "bank" }).remoteMethod("add");
const work = (ctx, name, options) => ctx.step(name, () => {}, options);
const swallow = (ctx) => ctx.receive("never").catch(() => {});
const EVENTS = {
  cancel: (run) => run.add("workflowExecutionCancelRequested"),
  timer: (run) => run.add("timerFired", { startedEventId: run.openTimers()[0].id }),
  step: (run) => run.complete(run.openSteps()[0], null),
  call: (run) =>
    run.add("childWorkflowExecutionCompleted", { initiatedEventId: run.all("startChildWorkflowExecutionInitiated")[0].id }),
  update: (run) => run.add("workflowExecutionUpdateAdmitted", { request: { meta: { updateId: "u" }, input: { name: "pay" } } }),
};

/** Replays for each event, and other words are signals. Returns a stall, or the steps, the reported operations and the end. */
async function play(body, events, { findsMistakes, flags } = {}) {
  const [app, run] = [new App("queue"), new OneRun()];
  app.function("main", body);
  for (const words of ["", ...events]) {
    for (const word of words.split(" ").filter(Boolean)) EVENTS[word] ? EVENTS[word](run) : run.signal(word, word);
    run.deploy(app, { findsMistakes });
    const { stall } = await run.task();
    if (stall) return stall.message;
    if (flags) run.setFlags(flags);
  }
  const steps = run.all("activityTaskScheduled").map((step) => step.activityType.name);
  const skipped = run.all("markerRecorded").flatMap(({ markerName }) => /^raftoral\/skipped\/(.*)/.exec(markerName)?.[1] ?? []);
  const end = ["Completed", "Canceled", "Failed"].find((kind) => run.all(`workflowExecution${kind}`).length);
  return [...steps, ...skipped, end ?? "open"].join(" ");
}

test("an operation after a swallowed cancellation is reported once, and stalls in development", async () => {
  const body = async (ctx) => {
    await swallow(ctx);
    await work(ctx, "charge").catch(() => {});
    await ctx.cleanUp((ctx) => work(ctx, "release"));
    await ctx.saga((ctx) => Promise.all([work(ctx, "charge"), ctx.send("order-7", "go")]));
  };
  equal(await play(body, ["cancel", "step"]), "release ctx.step('charge') ctx.send(…) Canceled");
  match(await play(body, ["cancel"], { findsMistakes: true }), /ctx.step\("charge"\) is called after the run was cancelled/);
  equal(await play(body, ["cancel"], { findsMistakes: true, flags: FORMAT_3 }), "charge open");
});

test("a loser that continues is reported, and stalls a stored run", async () => {
  const body = (ctx) => ctx.race([(ctx) => swallow(ctx).then(() => work(ctx, "charge")), ctx.sleep(1)]);
  equal(await play(body, ["timer"]), "ctx.step('charge') Completed");
  match(await play(body, ["timer"], { flags: FORMAT_3 }), /has lost its race/);
});

test("a clean-up after a call that has completed beside a cancelled wait is reported", async () => {
  const body = (ctx) => Promise.allSettled([ctx.child(add.of("a")), ctx.receive("never")]).then(() => work(ctx, "release"));
  equal(await play(body, ["cancel", "call"]), "ctx.step('release') Canceled");
});

test("a loop that ignores its cancellation stalls", async () => {
  const body = async (ctx) => {
    for (;;) await ctx.until(() => false).catch(() => {});
  };
  match(await play(body, ["cancel"]), /has ignored 10000 such cancellations/);
});

test("code that learns of a cancellation only by an operation, or says so first, is no mistake", async () => {
  const played = (body, ...events) => play(body, events, { findsMistakes: true });
  const cleanUp = (ctx) => ctx.cleanUp((ctx) => work(ctx, "clean"));
  const both = (ctx) => ctx.race([work(ctx, "a"), work(ctx, "b")]);
  equal(await played((ctx) => cleanUp(ctx).then(() => both(ctx)), "cancel", "step"), "clean Canceled");
  const queued = (ctx, limit = limiter()) =>
    Promise.all(["a", "b"].map((name) => limit(() => ctx.throwIfCancelled() ?? work(ctx, name))));
  equal(await played(queued, "cancel", "step"), "a Canceled");
  const saga = (ctx) => ctx.saga((ctx) => work(ctx, "a", { undo() {} }).then(() => ctx.receive("never")));
  equal(await played(saga, "step", "cancel", "step"), "a undo a Canceled");
  const handles = (ctx) => {
    ctx.onUpdate("pay", (ctx) => work(ctx, "charge"), { context: true });
    return ctx.receive("never").finally(() => cleanUp(ctx));
  };
  equal(await played(handles, "cancel", "update", "step"), "clean Canceled");
  const declined = (ctx) => ctx.saga((ctx) => ctx.sleep(1).then(() => Promise.reject(new Failed("sold out"))));
  equal(await played((ctx) => declined(ctx).catch(() => work(ctx, "mail")), "timer", "step"), "mail Completed");
});

test("an abandoned wait stalls the run before it takes a signal that has arrived", async () => {
  const racing = (race) => async (ctx) => {
    for (let id = 0; id < 2; id++) work(ctx, await race(ctx, [ctx.receive("a"), ctx.receive("b")]), { id });
  };
  const abandons = racing((_, waits) => Promise.race(waits));
  match(await play(abandons, ["a b"]), /two waits are open.*signal 'b' at mistakes.test.js:\d+/);
  equal(await play(abandons, ["a b"], { flags: FORMAT_3 }), "a open");
  const cancels = racing((ctx, waits) => ctx.race(waits));
  equal(await play(cancels, ["a b"]), "a b open");
});

test("two waits for one signal must both be shared", async () => {
  const both = (...flags) => {
    return (ctx) => Promise.all(flags.map((shared) => ctx.receive("a", { shared })));
  };
  equal(await play(both(true, true), ["a", "a"]), "Completed");
  for (const body of [both(true, false), both(false, true), both(true, true, false)]) match(await play(body, []), /two waits/);
});
