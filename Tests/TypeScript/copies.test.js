// A worker that takes only steps advances its copy of a run, and gets the bodies of a replay. test_typescript_tools.py runs this file.

const { deepStrictEqual: equal, ok, rejects } = require("node:assert");
const { test } = require("node:test");
const { App } = require("raftoral");
const { OneRun } = require("./one_run");

function appOf(body) {
  const app = new App("queue");
  app.function("main", body);
  return app;
}

/** A run whose workflow tasks have the code `body`, and a second worker with `farBody`. */
async function pair(body, farBody = body) {
  const [run, other] = [new OneRun(), new OneRun()];
  const far = { run, replayCount: 0, readCount: 0 };
  run.deploy(appOf(body));
  other.deploy(appOf(farBody));
  far.client = Object.assign(other.runs.worker.client, {
    isRaftoral: true,
    async history() {
      far.replayCount++;
      return far.run.events;
    },
    // Its pages are shorter than those of a server.
    async ask(_, { nextPageToken, maximumPageSize }) {
      const end = nextPageToken ? Number(String(nextPageToken)) : far.run.events.length;
      const start = Math.max(0, end - Math.min(maximumPageSize, 5));
      far.readCount += end - start;
      return { history: { events: far.run.events.slice(start, end).reverse() }, nextPageToken: Buffer.from(`${start || ""}`) };
    },
  });
  far.call = async (step) => (await other.runs.findStep({ ...step, workflowExecution: run.execution })).body();
  /** Executes the oldest open step there, and performs the next workflow task. */
  far.next = async () => {
    const [step] = far.run.openSteps();
    const result = await far.call(step);
    far.run.complete(step, result);
    await decide(far.run);
    return result;
  };
  await decide(run);
  return far;
}

async function decide(run) {
  equal((await run.task()).stall, undefined);
}

const echo = (ctx, value, id) => ctx.step("echo", () => value, { id });

test("a copy reads each step a few times, and has the draws and signals of its run", async () => {
  const far = await pair(async (ctx) => {
    for (let number = 0, last = ""; number < 30; number++) {
      const word = number % 3 === 1 ? await ctx.receive("word") : "";
      last = await echo(ctx, `${last.length} ${word} ${ctx.uuid()}`, number);
    }
  });
  for (let number = 0; number < 30; number++) {
    far.run.signal("word", number);
    const expected = far.run.closureOf(far.run.openSteps()[0]).body();
    equal(await far.next(), expected);
  }
  ok(far.run.isClosed() && far.replayCount === 1 && far.readCount < 3 * far.run.events.length);
});

test("a copy runs no code on an event that no task has decided on", async () => {
  const code = (isNew) => (ctx) =>
    Promise.all([
      ctx.step("first", () => 1).then(() => echo(ctx, isNew && ctx.patched("new") ? "new" : "old")),
      ctx.step("second", () => 2),
    ]);
  const far = await pair(code(false), code(true));
  far.run.complete(far.run.openSteps()[0], 1);
  equal([await far.next(), await far.next(), far.replayCount], [2, "old", 1]);
});

test("a pin or a patch in the new events causes one replay", async () => {
  let drawCount = 0;
  const schema = { "~standard": { validate: (value) => ({ value: { ...value, drawn: ++drawCount } }) } };
  for (const choose of [(ctx) => ctx.patched("new"), (ctx) => ctx.step("read", () => ({}), { schema })]) {
    const far = await pair(async (ctx) => {
      await echo(ctx, 0, 0);
      const chosen = await choose(ctx);
      for (const id of [1, 2, 3]) await echo(ctx, chosen, id);
    });
    while (!far.run.isClosed()) {
      const expected = far.run.closureOf(far.run.openSteps()[0]).body();
      equal(await far.next(), expected);
    }
    equal(far.replayCount, 2);
  }
});

test("steps in another order keep the bodies of their ids", async () => {
  const code = (items) => async (ctx) => {
    await ctx.step("begin", () => 0);
    await Promise.all([...items].map((item) => echo(ctx, item, item)));
  };
  const far = await pair(code("ab"), code("ba"));
  equal([await far.next(), await far.next(), await far.next()], [0, "a", "b"]);
});

test("code that does not fit the new events supplies no body", async () => {
  const code = (drawsEarly, lateCount) => async (ctx) => {
    await echo(ctx, drawsEarly ? ctx.uuid() : "", 1);
    const drawn = Array.from({ length: lateCount }, () => ctx.uuid());
    await echo(ctx, drawn, 2);
  };
  for (const [body, farBody] of [
    [code(false, 1), code(false, 2)],
    [code(true, 0), code(false, 1)],
    [code(false, 1), code(true, 0)],
  ]) {
    const far = await pair(body, farBody);
    await far.next();
    await rejects(far.next(), /TMPRL1100/);
  }
});

test("another history with the same event ids causes a replay", async () => {
  const body = async (ctx) => {
    const first = await echo(ctx, "lost", 1);
    for (const id of [2, 3]) await echo(ctx, first, id);
  };
  const far = await pair(body);
  const restored = new OneRun(far.run.events);
  equal([await far.next(), await far.next()], ["lost", "lost"]);
  restored.deploy(appOf(body));
  for (const result of ["kept", ""]) {
    restored.complete(restored.openSteps()[0], result);
    await decide(restored);
  }
  far.run = restored;
  equal(await far.next(), "kept");
});

test("a replay follows a failed read, and precedes the refusal of a step", async () => {
  const far = await pair(async (ctx) => [await echo(ctx, 1, 1), await echo(ctx, 2, 2)]);
  const [ended] = far.run.openSteps();
  await far.next();
  await rejects(far.call({ ...ended, activityId: "other" }), /no open step/);
  equal(far.replayCount, 2);
  far.client.ask = () => Promise.reject(new Error("no route"));
  await rejects(far.call(ended), /no open step/);
  equal([await far.next(), far.replayCount], [2, 3]);
});
