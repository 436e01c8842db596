// What a worker cannot take waits for one that can. Tests/Python/functions/test_unfit_signals_python.py is the twin.

const { deepStrictEqual: equal, match } = require("node:assert");
const { test } = require("node:test");
const { App, signal } = require("raftoral");
const { OneRun } = require("./one_run");
const { STRICT } = require("./rules");

const paid = (...types) =>
  signal("paid", {
    "~standard": { validate: (value) => (types.includes(typeof value) ? { value } : { issues: [{ message: "other type" }] }) },
  });
const paying = (...types) => {
  return (ctx) => ctx.receive(paid(...types), { timeout: "1m", default: "unpaid" });
};
const outcome = (run) => STRICT.unpack(run.all("workflowExecutionCompleted")[0].result);

/** Performs a workflow task with this code, after a replay. Returns why it stalls. */
async function deployed(run, body) {
  const app = new App("queue");
  app.function("main", body);
  run.deploy(app);
  return (await run.task()).stall?.message;
}

/** Its timer has fired after an unfit signal, which is event 6. */
async function stuck() {
  const run = new OneRun();
  await deployed(run, paying("number"));
  run.signal("paid", "wallet");
  run.add("timerFired", { startedEventId: run.openTimers()[0].id });
  match(await deployed(run, paying("number")), /other type.*raftoral workflow discard \S+ paid --through 6`$/);
  return run;
}

test("new code takes an unfit signal although the timer has fired", async () => {
  const run = await stuck();
  await deployed(run, paying("string"));
  equal(outcome(run), "wallet");
});

test("a signal that fits and comes in time ends the wait", async () => {
  const run = new OneRun();
  await deployed(run, paying("number"));
  run.signal("paid", "wallet");
  match(await deployed(run, paying("number")), /--through 6`/);
  run.signal("paid", 5);
  run.add("timerFired", { startedEventId: run.openTimers()[0].id });
  await deployed(run, paying("number"));
  equal(outcome(run), 5);
});

test("a signal that follows the timer stays for the next wait", async () => {
  const run = await stuck();
  const body = async (ctx) => {
    const first = await paying("number")(ctx);
    await ctx.step("close", () => {});
    return [first, await ctx.receive(paid("number"))];
  };
  run.signal("paid", 5);
  match(await deployed(run, body), /--through 6`/);
  run.signal("raftoral/discard/6/paid");
  await deployed(run, body);
  run.complete(run.openSteps()[0]);
  await deployed(run, body);
  equal(outcome(run), ["unpaid", 5]);
});

test("a run of release 0.7 takes a signal that follows the timer", async () => {
  const run = await stuck();
  run.all("workflowTaskCompleted")[0].sdkMetadata.langUsedFlags[0] = 3;
  run.signal("paid", 5);
  await deployed(run, paying("number"));
  equal(outcome(run), 5);
});

test("the timer follows the discarding of exactly these signals", async () => {
  const run = await stuck();
  for (const request of ["5/paid", "6/other", "x/paid", ""]) {
    run.signal(`raftoral/discard/${request}`);
    match(await deployed(run, paying("number")), /--through 6`/);
  }
  run.signal("raftoral/discard/6/paid");
  await deployed(run, paying("number"));
  equal(outcome(run), "unpaid");
});

test("a cancellation reaches a stuck run, and cancels no timer that has fired", async () => {
  const run = await stuck();
  run.add("workflowExecutionCancelRequested");
  const body = (ctx) => paying("number")(ctx).catch(() => ctx.cleanUp((ctx) => ctx.step("release", () => {})));
  equal([await deployed(run, body), run.openSteps().length, run.all("timerCanceled")], [undefined, 1, []]);
});

test("a signal that was passed over waits for the next wait", async () => {
  const collecting = (...types) => {
    return async (ctx) => {
      const got = [];
      while (got.push(await ctx.receive(paid(...types))) < 2) await ctx.step("work", () => {});
      await ctx.step("last", () => {});
      return got;
    };
  };
  const run = new OneRun();
  for (const value of ["wallet", 5]) run.signal("paid", value);
  await deployed(run, collecting("number"));
  run.complete(run.openSteps()[0]);
  match((await run.task()).stall.message, /--through 2`/);
  match(await deployed(run, collecting("number")), /--through 2`/);
  await deployed(run, collecting("number", "string"));
  run.complete(run.openSteps()[0]);
  await deployed(run, collecting("number", "string"));
  equal(outcome(run), [5, "wallet"]);
});

test("the call of a new method waits for a worker that has it", async () => {
  const start = { workflowType: { name: "Seat" }, input: STRICT.pack(["expire"], "a value") };
  const run = new OneRun([], "raftoral/object/Seat/key/id", start);
  run.add("workflowExecutionSignaled", { signalName: "raftoral/state" });
  const performed = (method) => {
    const app = new App("queue");
    app.object("Seat", () => ({})).method(method, async () => method);
    run.deploy(app);
    return run.task();
  };
  match((await performed("release")).stall.message, /no method 'expire'.* waits for a worker/);
  await performed("expire");
  equal(outcome(run), "expire");
});
