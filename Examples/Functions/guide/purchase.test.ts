// The examples of docs/functions/testing.md.

import { strict as assert } from "node:assert";
import { test } from "node:test";
import { serve } from "raftoral/testing";
import { app, approval, purchase } from "./messages";

test("an approved purchase is charged", async (t) => {
  const environment = await serve(app, { steps: { charge: () => "test receipt" } });
  t.after(() => environment.close());
  const run = await purchase.start(900);
  await run.signal(approval, true);
  assert.equal(await run.result(), "test receipt");
});

test("a purchase expires", async (t) => {
  const environment = await serve(app);
  t.after(() => environment.close());
  const run = await purchase.start(900);
  await environment.skip("2d");
  assert.equal(await run.status(), "running");
  await assert.rejects(run.result(), /not approved/);
});
