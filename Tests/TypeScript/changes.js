// Changed code continues rightly, or stalls. For each seed it edits a random function, deploys the edit before each workflow
// task of a run, and rolls back. Usage: changes.js '{"first": 0, "count": 100}'. It prints its counts and the faults.

const assert = require("node:assert");
const { writeFileSync } = require("node:fs");
const { App, signal } = require("raftoral");
const { replay } = require("raftoral/testing");
const { Dice } = require("./dice");
const { OneRun } = require("./one_run");

const TASK_COUNT_MAX = 200;
const counts = { deploys: 0, stalled: 0, continued: 0 };
const isDraw = (node) => node.kind === "uuid" || node.kind === "random";
const isSleep = (node) => node.kind === "sleep";

/** A program is a list of parallel branches, each a list of nodes. A label is a node's variable, and its timer's seconds. */
function newNode(dice, branch, kinds = ["step", "item", "sleep", "receive", "receive", "uuid", "uuid", "random"]) {
  const kind = dice.pick(kinds);
  return {
    kind,
    label: dice.count,
    name: dice.pick("ab") + branch,
    hasTimeout: !dice.below(2),
    field: "old",
    hasId: !dice.below(2),
  };
}

/** Each changes a branch in place. It returns "harmless" if no run may stall. */
const EDITS = {
  add: (nodes, index, dice, branch) => void nodes.splice(index, 0, newNode(dice, branch)),
  remove: (nodes, index) => void nodes.splice(index, 1),
  move: (nodes, index, dice) => void nodes.splice(dice.below(nodes.length), 0, ...nodes.splice(index, 1)),
  timeout(nodes, index) {
    nodes[index].hasTimeout = !nodes[index].hasTimeout;
  },
  model(nodes, index) {
    nodes[index].field = "new";
  },
  id(nodes) {
    for (const node of nodes) node.hasId = !node.hasId;
    return "harmless";
  },
  // Only their ids tell the steps of a loop apart.
  item(nodes, index, dice, branch) {
    nodes.splice(index, 0, newNode(dice, branch, ["item"]));
  },
  jitter(nodes, index, dice, branch) {
    const isAlone = !nodes.some((node) => node.kind === "random");
    nodes.splice(index, 0, newNode(dice, branch, ["random"]));
    return isAlone ? "harmless" : undefined;
  },
};

/** Whether two like calls have nothing between them that a history shows. To swap these is to swap two variables. */
function hasTwins(nodes, areAlike, separates) {
  return nodes.some((node, index) => {
    const next = nodes.slice(index + 1).find((other) => separates(other) || areAlike(node, other));
    return next && !separates(next);
  });
}

/** For each sleep, the sleeps in a row with it. An edit within such a row passes for a change of their lengths. */
function rowsOfSleeps(branches) {
  const rows = {};
  for (const nodes of branches) {
    let row = [];
    for (const node of nodes.filter((one) => !isDraw(one))) {
      if (!isSleep(node)) row = [];
      else if (row.push(node.label)) rows[node.label] = [...(rows[node.label] ?? []), row];
    }
  }
  return rows;
}

function releases(dice) {
  const sameSignal = (one, other) => one.kind === "receive" && other.kind === "receive" && one.name === other.name;
  const sameDraw = (one, other) => isDraw(one) && one.kind === other.kind;
  for (let attempt = 0; attempt < 1_000; attempt++) {
    const before = dice.several(2, (_, branch) => dice.several(7, () => newNode(dice, branch)));
    const [after, branch, edit] = [structuredClone(before), dice.below(before.length), dice.pick(Object.keys(EDITS))];
    const grade = EDITS[edit](after[branch], dice.below(after[branch].length), dice, branch);
    const both = [...before, ...after];
    if (both.some((nodes) => nodes.every(isDraw) || hasTwins(nodes, sameSignal, (node) => ["step", "item"].includes(node.kind))))
      continue;
    if (edit === "move" && both.some((nodes) => hasTwins(nodes, sameDraw, (node) => !isDraw(node)))) continue;
    const edited = [before[branch], after[branch]];
    const [former, later] = edited.map((nodes) => String(nodes.filter(isSleep).map(({ label }) => label)));
    const shiftsSleeps = former !== later;
    // Such a draw would change its place in the row, and nothing would show that.
    if (shiftsSleeps && edited.some((nodes) => /sleep(,uuid|,random)+,sleep/.test(nodes.map(({ kind }) => kind)))) continue;
    const rows = shiftsSleeps ? rowsOfSleeps(edited) : {};
    return { programs: [before, after], edit, grade, rows, strict: dice.pick([undefined, undefined, false]) };
  }
  throw new Error("no edit is visible");
}

function appOf(program, strict) {
  const app = new App("queue", { strict });
  async function call(ctx, { kind, label, name, hasTimeout, field, hasId }) {
    const schema = { "~standard": { validate: (value) => (field in value ? { value } : { issues: [{ message: field }] }) } };
    const step = (title, id) => ctx.step(title, () => {}, { schema, id }).catch(() => "fallback");
    if (kind === "step") return step(`step ${label}`, hasId ? label : undefined);
    if (kind === "item") return step("item", label);
    if (kind === "sleep") return ctx.sleep(`${label}s`).then(() => "expired");
    return ctx
      .receive(signal(name, schema), hasTimeout ? { timeout: `${label}s`, default: "expired" } : {})
      .catch(() => "fallback");
  }
  app.function("main", async (ctx) => {
    const seen = {};
    ctx.onQuery("seen", () => seen);
    const branch = async (nodes) => {
      for (const node of nodes) seen[node.label] = isDraw(node) ? ctx[node.kind]() : await call(ctx, node);
    };
    await Promise.all(program.map(branch));
  });
  return app;
}

/** One run under two releases, and what its calls have got. */
class Trial {
  run = new OneRun();
  seen = {};
  decidedCount = 0;

  constructor(seed, made, apps) {
    Object.assign(this, { dice: new Dice(`events ${seed}`), ...made, apps });
  }

  async deploy(release) {
    this.release = release;
    this.run.deploy(this.apps[release]);
    if (!this.decidedCount) return;
    const past = new OneRun(this.run.events.slice(0, this.decidedCount));
    past.deploy(this.apps[release]);
    const { answer } = await past.task();
    // Nothing tells a draw that has moved into the run's future from one that is removed, and another that is added.
    for (const { label } of this.programs[release].flat().filter(isDraw)) {
      if (answer && !(label in answer)) delete this.seen[label];
    }
  }

  addEvent() {
    const { run, dice } = this;
    const value = { old: run.events.length, ...(this.release ? { new: 1 } : {}) };
    const waits = this.programs[this.release].flat().filter((node) => node.kind === "receive");
    dice.pick([
      ...run.openSteps().map((step) => () => run.complete(step, value)),
      ...run.openTimers().map((timer) => () => run.add("timerFired", { startedEventId: timer.id })),
      () => run.signal(waits.length ? dice.pick(waits).name : "unread", value),
    ])();
  }

  judge(answer) {
    const spans = {};
    for (const { startedEventId } of this.run.all("timerFired")) {
      const { timerId, startToFireTimeout } = this.run.events[startedEventId - 1].timerStartedEventAttributes;
      spans[timerId] = (spans[timerId] ?? 0) + Number(startToFireTimeout.seconds);
    }
    for (const [label, value] of Object.entries(answer)) {
      assert.notEqual(value, "fallback", `${label} has caught a changed model`);
      const hasTimer = [Number(label), ...(this.rows[label]?.flat() ?? [])].some((span) => Object.values(spans).includes(span));
      assert(value !== "expired" || hasTimer, `${label} has expired by the timer of another wait`);
      assert.deepEqual(value, this.seen[label] ?? value, `${label} has another value than before`);
    }
    const values = Object.values(answer).filter((value) => value !== "expired");
    assert.equal(new Set(values.map((value) => value.old ?? value)).size, values.length, "two calls have got one value");
    Object.assign(this.seen, answer);
  }

  /** Returns the error of a task that stalls. */
  async advance(taskCount) {
    for (let count = 0; count < taskCount && !this.run.isClosed(); count++) {
      const { stall, answer } = await this.run.task();
      if (stall) return stall;
      this.judge(answer);
      this.decidedCount = this.run.events.length;
      if (!this.run.isClosed()) this.dice.several(2, () => this.addEvent());
    }
  }

  /** Deploys a release. If that stalls, the former one must take over again. */
  async change(release, grade) {
    writeFileSync("run.jsonl", this.run.export());
    const verdict = await replay(this.apps[release], "run.jsonl").catch((error) => error);
    await this.deploy(release);
    const stall = await this.advance(1);
    assert.equal(verdict.cause?.message, stall?.message, "testing.replay has another verdict than the worker");
    counts.deploys++;
    counts[stall ? "stalled" : "continued"]++;
    if (!stall) return;
    assert.notEqual(grade, "harmless", `a harmless edit stalls: ${stall}`);
    assert.match(stall.message, /TMPRL1100|does not fit/);
    await this.deploy(1 - release);
  }
}

async function check(seed, made) {
  const { programs, edit, grade, strict } = made;
  const apps = programs.map((program) => appOf(program, strict));
  for (let taskCount = 1; taskCount < TASK_COUNT_MAX; taskCount++) {
    const trial = new Trial(seed, made, apps);
    await trial.deploy(0);
    assert.ifError(await trial.advance(taskCount));
    if (trial.run.isClosed()) return;
    await trial.change(1, grade);
    const stall = await trial.advance(trial.dice.below(3));
    // A changed model may meet a signal that has waited since before the deploy. The rollback must take it.
    if (trial.release && edit === "model" && /signal .* does not fit/.test(stall?.message)) await trial.deploy(0);
    else assert.ifError(stall);
    if (trial.release && !trial.run.isClosed()) await trial.change(0, grade);
    assert.ifError(await trial.advance(TASK_COUNT_MAX));
    assert(trial.run.isClosed(), "the run does not end");
  }
}

async function main({ first, count }) {
  const faults = [];
  for (let seed = first; seed < first + count; seed++) {
    const made = releases(new Dice(seed));
    await check(seed, made).catch((error) => faults.push({ seed, message: error.message, ...made }));
  }
  console.log(JSON.stringify({ ...counts, faults }));
}

main(JSON.parse(process.argv[2]));
