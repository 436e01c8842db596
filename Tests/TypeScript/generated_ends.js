// No step of a random function vanishes, shares its key or loses its compensation. The functions have loops over unordered ids,
// unawaited branches and timeouts, and each replay takes the ids in another order. Usage:
// generated_ends.js '{"first": 0, "count": 1}'.

const assert = require("node:assert");
const { App } = require("raftoral");
const { Dice } = require("./dice");
const { OneRun } = require("./one_run");

const TASK_COUNT_MAX = 500;
const counts = { completed: 0, timedOut: 0, afterReturn: 0, undone: 0 };

function newNode(dice, depth) {
  const kind = dice.pick(depth ? ["sequence", "sequence", "unawaited", "deadline"] : ["loop", "loop", "step"]);
  const [name, ids] = [`n${dice.count}`, kind === "loop" ? dice.several(3, (_, index) => index + 1) : [undefined]];
  return { kind, name, ids, parts: depth ? dice.several(3, () => newNode(dice, dice.below(depth))) : [] };
}

function labelsOf({ name, ids, parts }) {
  return parts.length ? parts.flatMap(labelsOf) : ids.map((id) => `${name} ${id}`);
}

/** Nothing waits after a saga's block, so a timeout either undoes all its steps or none. */
function appOf(root, isSaga, order, notes) {
  const options = isSaga ? { undo() {} } : {};
  async function visit(ctx, { kind, name, ids, parts }) {
    const sequence = async () => {
      for (const part of parts) await visit(ctx, part);
    };
    if (kind === "sequence") return sequence();
    if (kind === "unawaited") return void sequence();
    if (kind === "deadline") return Promise.race([sequence(), ctx.sleep("1h")]);
    const shuffled = ids.map((id) => [order.below(100), id]).sort(([one], [other]) => one - other);
    const results = await Promise.all(shuffled.map(([, id]) => ctx.step(name, () => {}, { id, ...options })));
    assert.deepEqual(
      results,
      shuffled.map(([, id]) => `${name} ${id}`),
    );
  }
  const app = new App("queue");
  const block = (ctx) => visit(ctx, root).then(() => ctx.receive("end"));
  app.function("main", async (ctx) => {
    ctx.onQuery("seen", () => null);
    await (isSaga ? ctx.saga(block) : visit(ctx, root));
    notes.hasReturned = true;
  });
  return app;
}

const labelOf = ({ activityType, input }) => `${activityType.name} ${input.payloads[0].metadata.id}`;

async function check(seed) {
  const dice = new Dice(seed);
  const [root, timesOut, notes] = [newNode(dice, 1 + dice.below(3)), !dice.below(3), {}];
  const run = new OneRun([], "run", timesOut ? { workflowExecutionTimeout: { seconds: 60 } } : {});
  // A saga undoes in the reverse order of its code, so a replay must keep that.
  const order = () => (timesOut ? new Dice(`order ${seed}`) : dice);
  const keys = new Map();
  for (let count = 0; !run.isClosed() && !run.all("workflowExecutionCanceled").length; count++) {
    assert(count < TASK_COUNT_MAX, "the run does not end");
    if (!count || !dice.below(2)) run.deploy(appOf(root, timesOut, order(), notes));
    assert.ifError((await run.task()).stall);
    const steps = run.openSteps();
    for (const step of steps) {
      assert.equal(run.keyOf(step), keys.get(labelOf(step)) ?? run.keyOf(step) ?? "a key");
      keys.set(labelOf(step), run.keyOf(step));
      const undone = labelOf(step).match(/^undo (.*)/)?.[1];
      if (undone) assert.deepEqual([run.keyOf(step, "undone"), steps.length], [keys.get(undone), 1]);
    }
    counts.afterReturn += Number(Boolean(notes.hasReturned && steps.length));
    const isDue = timesOut && !run.all("workflowExecutionCancelRequested").length && (!steps.length || !dice.below(5));
    const next = steps.length ? dice.pick([...steps, ...run.openTimers()]) : undefined;
    if (isDue) run.add("workflowExecutionCancelRequested");
    else if (next?.timerId) run.add("timerFired", { startedEventId: next.id });
    else if (next) run.complete(next, labelOf(next));
  }
  const scheduled = run.all("activityTaskScheduled").map(labelOf);
  const [done, undone] = [false, true].map((is) => scheduled.filter((label) => label.startsWith("undo ") === is));
  assert.deepEqual([run.openSteps(), new Set(keys.values()).size], [[], scheduled.length]);
  if (timesOut) assert.deepEqual(undone.sort(), done.map((label) => `undo ${label}`).sort());
  else assert.deepEqual(done.sort(), labelsOf(root).sort());
  counts[timesOut ? "timedOut" : "completed"]++;
  counts.undone += undone.length;
}

async function main({ first, count }) {
  const faults = [];
  for (let seed = first; seed < first + count; seed++) await check(seed).catch(({ message }) => faults.push({ seed, message }));
  console.log(JSON.stringify({ ...counts, faults }));
}

main(JSON.parse(process.argv[2]));
