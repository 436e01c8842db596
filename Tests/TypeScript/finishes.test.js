// The parts of a speculation that need no server. test_finish_typescript.py runs this file.

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Run } = require("../../SDKs/TypeScript/dist/replay/run");
const { Point, Points } = require("../../SDKs/TypeScript/dist/worker/points");

/** A run whose code executes on an assumption, and the lines that reach its logger. */
function assuming() {
  const lines = [];
  const logger = { info: (...parts) => lines.push(parts) };
  return [Object.assign(new Run({ app: {}, logger }, "run"), { heldLines: [] }), lines];
}

test("a held line has the values that its arguments had at the call", () => {
  const [[run, lines], order] = [assuming(), { items: new Set([1]), at: new Date(5) }];
  run.logger.info("order", order);
  order.items.clear();
  const [write] = run.heldLines;
  assert.deepEqual([lines, run.needsRealTask], [[], false]);
  run.heldLines = undefined;
  write();
  assert.deepEqual(lines, [["order", { items: new Set([1]), at: new Date(5) }]]);
});

test("over 100 lines, or one that cannot be copied, need a real workflow task", () => {
  for (const [count, detail, needsRealTask] of [
    [100, 1, false],
    [500, 1, true],
    [1, new Point(), true],
    [1, () => {}, true],
  ]) {
    const [run] = assuming();
    for (let index = 0; index < count; index++) run.logger.info("line", detail);
    assert.deepEqual([run.needsRealTask, run.heldLines.length <= 100], [needsRealTask, true]);
  }
});

test("each miss doubles the tasks that a point needs, up to a limit", () => {
  const point = new Point();
  for (const expected of [1, 8, 16, 32, 64, 128, 256, 256]) {
    let count = 0;
    for (; !point.isOpen() && count < 1_000; count++) point.pass();
    assert.equal(count, expected);
    point.miss();
  }
});

test("a worker forgets old points and runs", () => {
  const points = new Points();
  const after = (name) => points.after({ run: { name: "orders" }, attributes: { activityType: { name } } });
  for (let number = 0; number <= 10_000; number++) {
    after(`pay-${number}`).pass();
    points.surprise(`run-${number}`, 100);
  }
  assert.ok(after("pay-10000").isOpen() && !after("pay-0").isOpen());
  assert.ok(points.isCalm("run-0", 100) && !points.isCalm("run-1", 199) && points.isCalm("run-1", 200));
});
