// Serves the functions of python_sagas.py, with the options in its argument.

const { once } = require("node:events");
const { appendFileSync, existsSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { App, Failed } = require("raftoral");
const { replay } = require("raftoral/testing");
const { limiter } = require("./limiter");

const OPTIONS = JSON.parse(process.argv[2]);
const app = new App(OPTIONS.queue, { lease: 1000 * OPTIONS.lease, onMaxAttempts: OPTIONS.choice ?? undefined });
const schema = { "~standard": { validate: (value) => ({ value: new Date(value) }) } };

function write(attempt, what, result = null) {
  const undone = what.startsWith("undo ") ? attempt.undoneKey : null;
  appendFileSync("ledger", `${JSON.stringify({ id: attempt.workflowId, what, result, key: attempt.key, undone })}\n`);
}

function act(attempt, what) {
  write(attempt, what);
  if (what === "declined") throw new Failed("declined");
  return "2001-02-03";
}

/** It ignores its abortion, and acts when the file `bank` exists. */
async function hang(attempt, what) {
  write(attempt, "begins");
  if (!attempt.signal.aborted) await once(attempt.signal, "abort");
  write(attempt, "aborted");
  while (!existsSync("bank")) await sleep(20);
  const day = act(attempt, what);
  if (what === "unanswered") throw new Error("the bank has hung up");
  return day;
}

const revert = (what) => (attempt, day) => {
  if (what === "final") throw new Failed("too late");
  if (what === "down" && !existsSync("up")) throw new Error("the bank answers 503");
  write(attempt, `undo ${what}`, day?.getUTCFullYear());
};

const bound = (ctx, what, body = act, options = {}) =>
  ctx.step(what, (attempt) => body(attempt, what), { undo: revert(what), schema, backoff: 1, backoffMax: 1, ...options });

app.function("mixed", (ctx) =>
  ctx.saga(async (ctx) => {
    ctx.undo("reserve", (attempt) => write(attempt, "undo reserve"));
    await ctx.step("reserve", (attempt) => act(attempt, "reserve"));
    await ctx.saga((ctx) => bound(ctx, "charge", act, { attempts: 1 }));
    await bound(ctx, "hold");
    await ctx.race([bound(ctx, "unsent"), async (_ctx) => {}]);
    await bound(ctx, "declined");
  }),
);

app.function("outlives", (ctx) =>
  ctx.saga(async (ctx) => {
    const [branch] = await ctx.saga(async (ctx) => [ctx.saga((ctx) => bound(ctx, "charge"))]);
    await branch;
    throw new Failed("sold out");
  }),
);

app.function("hangs", (ctx, what, onMaxAttempts) =>
  ctx.saga(async (ctx) => {
    await bound(ctx, what, hang, { attempts: 1, timeout: "1s", onMaxAttempts });
    throw new Failed("sold out");
  }),
);

app.function("branches", (ctx) =>
  ctx.saga((ctx) => Promise.all([bound(ctx, "charge", hang), ctx.receive("go").then(() => bound(ctx, "declined"))])),
);

app.function("undoes", (ctx, ...names) =>
  ctx.saga(async (ctx) => {
    for (const name of names) await bound(ctx, name, act, { onMaxAttempts: "fail" });
    throw new Failed("sold out");
  }),
);

app.function("limited", async (ctx, failing, usesOwn) => {
  const limit = limiter();
  const sell = (seller) => async (own) => {
    await limit(() => bound(usesOwn ? own : ctx, seller));
    if (seller === failing) throw new Failed("sold out");
  };
  return (await Promise.allSettled([ctx.saga(sell("ann")), ctx.saga(sell("bob"))])).map(({ status }) => status);
});

app.function("mistaken", async (ctx, kind) => {
  if (kind === "outside") await bound(ctx, "charge");
  await ctx.saga((ctx) => bound(ctx, "charge", act, { undo: "refund" }));
});

if (OPTIONS.replay) replay(app, OPTIONS.replay).then(console.log);
else app.serve(OPTIONS.address, { cache: OPTIONS.cache }).then(() => console.log("serving"));
