// Serves the functions of python_maps.py, with the options in its argument.

const { appendFileSync, existsSync, readFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { App, Failed } = require("raftoral");
const { replay } = require("raftoral/testing");
const { sealing } = require("./sealing");

const OPTIONS = JSON.parse(process.argv[2]);
const app = new App(OPTIONS.queue, { lease: 1000 * OPTIONS.lease, strict: OPTIONS.strict });
const write = ({ workflowId: id, key }, what) => appendFileSync("ledger", `${JSON.stringify({ id, what, key })}\n`);
const listed = () => JSON.parse(readFileSync("items", "utf8"));

async function work(attempt, item) {
  const [name, size = 0] = item.split("*");
  write(attempt, `+${name}`);
  try {
    while (existsSync(`hold-${name}`)) await sleep(20, undefined, { signal: attempt.signal });
  } finally {
    write(attempt, `-${name}`);
  }
  if (existsSync(`fail-${name}`)) throw new Failed("no", { type: "Declined", details: [name] });
  if (existsSync(`pause-${name}`)) throw new Error("down");
  return name.padEnd(Number(size), ".");
}

const retries = { attempts: OPTIONS.attempts ?? 100, backoff: 10 };
const one = app.function("one", (ctx, item) => ctx.step("work", (attempt) => work(attempt, item), retries));

app.function("many", async (ctx, limit, padding = 0) => {
  const given = await ctx.step("listed", listed);
  const items = { reverse: [...given].reverse(), empty: [] }[OPTIONS.change] ?? given;
  const padded = items.map((item) => (padding ? `${item}*${"0".repeat(padding)}` : item));
  const results = await ctx.map(one, padded, { limit: OPTIONS.limit ?? limit });
  return results.map((text) => (text.includes(".") ? `${text.split(".", 1)}*${text.length}` : text));
});

app.function("guarded", async (ctx, limit) => {
  const items = await ctx.step("listed", listed);
  return ctx.saga((ctx) => {
    ctx.undo("write", (attempt) => write(attempt, "undone"));
    return ctx.map(one, items, { limit });
  });
});

function misuse(ctx, kind) {
  if (kind === "progress") ctx.setProgress("x".repeat(2_047));
  const remote = app.remote("one", { queue: OPTIONS.queue });
  const fn = { body: work, self: misuses, id: one.options({ id: "one" }), remote }[kind] ?? one;
  return ctx.map(fn, Array(kind === "count" ? 250_001 : 1).fill("a"), { limit: { limit: 1_001, remote: 21 }[kind] ?? 1 });
}

const misuses = app.function("misuses", misuse, { limit: 100 });

app.function("shows", async (ctx) => {
  console.log(ctx.isReplaying ? "replays" : "begins");
  if (OPTIONS.change) ctx.setProgress("added");
  for (;;) {
    const value = await ctx.receive("show");
    if (value === "again") return ctx.continueAsNew();
    ctx.setProgress("x".repeat(2_046));
    ctx.setProgress(value);
  }
});

app.function("cancels", async (ctx, other) => {
  await ctx.cancel(other);
  await ctx.step("write", (attempt) => write(attempt, "asked"));
});

const { address, namespace, cache, sealed, store } = OPTIONS;
if (OPTIONS.replay) replay(app, OPTIONS.replay).then(console.log);
else app.serve(address, { namespace, cache, store, codec: sealed ? sealing : undefined }).then(() => console.log("serving"));
