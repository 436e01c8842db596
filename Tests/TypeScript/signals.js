// Serves the functions of python_signals.py, with the options in its argument.

const { appendFileSync, existsSync } = require("node:fs");
const { setTimeout } = require("node:timers/promises");
const { App, Failed } = require("raftoral");
const { sealing } = require("./sealing");

const { address, queue, lease, sealed, cache } = JSON.parse(process.argv[2]);
const app = new App(queue, { lease: 1000 * lease });

const note = (id, what) => appendFileSync("ledger", `${JSON.stringify({ id, what })}\n`);

app.function("courier", async (ctx, name) => {
  const item = name === "deaf" ? "nothing" : await ctx.receive("item");
  await ctx.step("deliver", async ({ workflowId }) => {
    note(workflowId, `${name} ${item}`);
    while (!existsSync("open")) await setTimeout(20);
  });
  if (name === "failing") throw new Failed("refused");
});

app.function("reminder", async (ctx) => {
  const waits = [ctx.receive("never"), ctx.sleep("1h")];
  await ctx.step("note", ({ workflowId }) => note(workflowId, `${waits.length} waits`));
});

app.function("consumer", async (ctx, count) => {
  while (!ctx.shouldContinueAsNew) {
    const { number } = await ctx.receive("event");
    await ctx.step("note", ({ workflowId }) => note(workflowId, String(number)), { id: number });
    if (number === count - 1) return undefined;
    if (number === 0) break;
  }
  return ctx.continueAsNew(count);
});

app.serve(address, { codec: sealed ? sealing : undefined, cache }).then(() => console.log("serving"));
