// Which failures of workflow tasks a worker reports. test_typescript_tools.py runs this file.

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { STALL_MEMORY_MILLISECONDS, STALLED_RUN_COUNT_MAX, Stalls } = require("../../SDKs/TypeScript/dist/worker/stalls");

test("beyond its limit a worker reports only first attempts, until it forgets", () => {
  const stalls = new Stalls();
  for (let number = 0; number < STALLED_RUN_COUNT_MAX; number++) assert.ok(stalls.takesReport(String(number), 2, 0));
  for (const runId of ["0", "further"]) {
    assert.ok(stalls.takesReport(runId, 1, 1));
    assert.ok(!stalls.takesReport(runId, 2, 1));
  }
  for (const runId of ["0", "further"]) {
    assert.ok(stalls.takesReport(runId, 2, STALL_MEMORY_MILLISECONDS));
    assert.ok(!stalls.takesReport(runId, 2, STALL_MEMORY_MILLISECONDS));
  }
});
