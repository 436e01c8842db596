// The length of a wait and the options of a step may change with any deploy or rollback. test_wait_lengths_python.py is the twin.

const { deepEqual: equal, ifError, match } = require("node:assert/strict");
const { test } = require("node:test");
const { App } = require("raftoral");
const { OneRun } = require("./one_run");

const LENGTHS = [10, 20, 30];
const WAITS = {
  sleep: (ctx, span) => ctx.sleep(span),
  receive: (ctx, timeout) => ctx.receive("paid", { timeout, default: undefined }),
  race: (ctx, span) => ctx.race([ctx.receive("paid"), ctx.sleep(span)]),
};
const steps = (run) => run.openSteps().map((step) => step.activityId);
const fire = (run) => run.add("timerFired", { startedEventId: run.openTimers()[0].id });
const waited = (run) => run.all("timerStarted").reduce((sum, timer) => sum + timer.startToFireTimeout.seconds, 0);

function deploy(run, body) {
  const app = new App("queue");
  app.function("main", body);
  run.deploy(app);
}

/** The name of its step tells how the wait has ended. */
const waiting = (kind, seconds) => async (ctx) => ctx.step((await WAITS[kind](ctx, `${seconds}s`)) ? "ship" : "expire", () => {});

async function decide(run, body) {
  if (body) deploy(run, body);
  ifError((await run.task()).stall);
}

test("a wait lasts as long as any code that has decided on it asks", async () => {
  const orders = LENGTHS.flatMap((one) => LENGTHS.flatMap((two) => LENGTHS.map((three) => [one, two, three, three])));
  for (const [kind, isCached] of Object.keys(WAITS).flatMap((kind) => [false, true].map((isCached) => [kind, isCached]))) {
    for (const lengths of orders) {
      const run = new OneRun();
      let due = 0;
      for (const [index, seconds] of lengths.entries()) {
        await decide(run, isCached && seconds === lengths[index - 1] ? undefined : waiting(kind, seconds));
        if (seconds <= due) break;
        due = seconds;
        equal([steps(run), run.openTimers().length], [[], 1]);
        fire(run);
      }
      for (const seconds of [10, 20, 40]) await decide(run, waiting(kind, seconds));
      equal([waited(run), steps(run), run.openTimers()], [due, ["expire#1"], []], `${kind} ${lengths}`);
    }
  }
});

test("a signal within the rest counts after a rollback, also if no further timer has started", async () => {
  for (const [kind, isStarted] of ["receive", "race"].flatMap((kind) => [false, true].map((isStarted) => [kind, isStarted]))) {
    const run = new OneRun();
    await decide(run, waiting(kind, 10));
    fire(run);
    if (isStarted) await decide(run, waiting(kind, 20));
    run.signal("paid", "money");
    for (const seconds of [isStarted ? 10 : 20, 10, 20]) {
      await decide(run, waiting(kind, seconds));
      equal([steps(run), run.openTimers()], [["ship#1"], []]);
    }
  }
});

test("parallel waits may take each other's former lengths", async () => {
  const sleeping = (spans) => (ctx) => Promise.all(spans.map((span) => ctx.sleep(span))).then(() => {});
  const run = new OneRun();
  await decide(run, sleeping(["10s", "20s"]));
  while (run.openTimers().length) {
    fire(run);
    await decide(run, sleeping(["20s", "40s"]));
  }
  equal([run.isClosed(), waited(run)], [true, 60]);
});

test("a stored run gets no further timer, which an older worker would not honour", async () => {
  for (const flags of [[1], [2], [2, 1000]]) {
    const run = OneRun.stored(flags);
    run.add("timerStarted", { timerId: "sleep-1", startToFireTimeout: { seconds: 10 } });
    fire(run);
    deploy(run, waiting("sleep", 20));
    match(String((await run.task()).stall), flags.length > 1 ? /now waits 20000 ms/ : /^undefined$/);
    await decide(run, waiting("sleep", 10));
    equal([waited(run), steps(run)], [10, ["expire#1"]]);
  }
});

test("the body and the options of a step may change while it is open, and afterwards", async () => {
  const calling = (result, options) => async (ctx) => {
    for (let count = 0; count < 3; count++) await ctx.step("charge", () => result, options);
  };
  for (const changed of [{}, { attempts: 3, backoff: "5s" }, { timeout: "7s" }, { queue: "other" }, { onMaxAttempts: "fail" }]) {
    const [run, versions] = [new OneRun(), [calling(5, {}), calling(10, changed)]];
    for (const number of [1, 2, 3]) {
      for (const body of [versions[number % 2], versions[1 - (number % 2)]]) await decide(run, body);
      equal(steps(run), [`charge#${number}`]);
      run.complete(run.openSteps()[0], 5);
    }
    await decide(run, versions[0]);
    equal(run.isClosed(), true);
  }
});
