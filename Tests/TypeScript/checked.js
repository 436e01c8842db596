// The app of python_checked.py, which serves, or checks a change of its code, by the options in its argument.

const { appendFileSync, existsSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { App, signal } = require("raftoral");
const { replay } = require("raftoral/testing");
const { sealing } = require("./sealing");

const { address, namespace, queue, build, change, sealed, store, ...OPTIONS } = JSON.parse(process.argv[2]);
const app = new App(queue, { build });
const slow = change === "queue" ? undefined : app.stepQueue(`${queue}-${change === "renamed" ? "fast" : "slow"}`, { limit: 2 });
const schemaOf = (fits) => ({
  "~standard": { validate: (value) => (fits(value) ? { value } : { issues: [{ message: "other type" }] }) },
});
const accounts = app.object(change === "class" ? `${queue}-new` : queue, () => ({ cents: change === "state" ? [] : 0 }), {
  schema: schemaOf(({ cents }) => Array.isArray(cents) === (change === "state")),
});

function mail(what, size) {
  appendFileSync("ledger", `${JSON.stringify({ what })}\n`);
  return "x".repeat(size);
}

app.function(change === "function" ? "other" : "order", async (ctx, size) => {
  const text = change === "text" ? "Thank you" : "Thanks";
  if (change !== "step") await ctx.step("mail", () => mail(text, size), { attempts: change === "safe" ? 5 : 3 });
  if (change === "bug") throw new TypeError("typo");
  await ctx.receive(change === "signal" ? signal("packed", schemaOf(Number.isInteger)) : "packed", {
    timeout: { safe: "2h", shorter: "30m" }[change] ?? "1h",
  });
  await ctx.step("mail", () => mail("Shipped", 0));
});

app.function(change === "invoice" ? "other" : "invoice", async () => {}, {
  schema: schemaOf(change === "argument" ? Array.isArray : Number.isInteger),
  overlap: "wait",
});

app.function("report", (ctx) => ctx.step("mail", () => mail("Report", 0), { queue: slow }), {
  schedule: change === "overlap" ? "@daily" : undefined,
});

async function render(what, key) {
  appendFileSync("ledger", `${JSON.stringify({ what, key, change })}\n`);
  while (!existsSync("rendered")) await sleep(20);
  if (!change && what === "failing") throw new Error("out of ink");
}

app.function("poster", (ctx, name) => ctx.step("render", ({ key }) => render(name, key), { queue: slow }));

accounts.method("add", async (ctx, cents) => {
  ctx.state.cents += cents;
});

accounts.method(
  change === "method" ? "other" : "expire",
  async (ctx) => {
    if (!ctx.state.cents) throw new Error("only its turn tells the state that a call gets");
  },
  { schema: schemaOf(change === "argument" ? Array.isArray : Number.isInteger) },
);

const connection = { ...(sealed && { codec: sealing }), ...(store && { store }) };
if (OPTIONS.replay) replay(app, OPTIONS.replay, connection);
else if (OPTIONS.check) app.check(address, { namespace, ...connection });
else app.serve(address, { only: OPTIONS.only ?? [queue], ...connection }).then(() => console.log("serving"));
