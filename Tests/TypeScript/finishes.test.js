// The parts of a speculation that need no server. test_finish_typescript.py runs this file.

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Run } = require("../../SDKs/TypeScript/dist/replay/run");
const { Point, Points } = require("../../SDKs/TypeScript/dist/worker/points");

test("held lines end one beyond their limit", () => {
  const run = Object.assign(new Run({ app: {}, logger: { info: assert.fail } }, "run"), { heldLines: [] });
  for (let count = 0; count < 500; count++) run.logger.info("line");
  assert.equal(run.heldLines.length, 101);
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
