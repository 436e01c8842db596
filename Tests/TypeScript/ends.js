// Serves the functions of python_ends.py, with the options in its argument.

const { appendFileSync, existsSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { App, Failed, RunFailed } = require("raftoral");

const OPTIONS = JSON.parse(process.argv[2]);
const app = new App(OPTIONS.queue, { lease: 1000 * OPTIONS.lease });
const accounts = app.object(OPTIONS.queue, () => []);

const write = (what) => (attempt) =>
  appendFileSync("ledger", `${JSON.stringify({ id: attempt.workflowId, what, key: attempt.key, time: Date.now() / 1000 })}\n`);

/** It ignores its abortion, and acts when the file `bank` exists. */
const hold = (what) => async (attempt) => {
  write(`${what} begins`)(attempt);
  while (!existsSync("bank")) await sleep(20);
  write(what)(attempt);
};

const pays = app.function("pays", (ctx, what) => ctx.step("pay", write(what)));

app.function("delays", async (ctx) => {
  await ctx.step("before", write("before"));
  await ctx.child(pays.options({ delay: "1s" }), "after");
});

const waits = app.function("waits", (ctx, hasChild) =>
  ctx.saga(async (ctx) => {
    await ctx.step("charge", write("charge"), { undo: write("refund") });
    await (hasChild ? ctx.child(waits.options({ id: `${ctx.id}-child` }), false) : ctx.receive("never"));
  }),
);

app.function("overdue", (ctx) =>
  ctx.saga(async (ctx) => {
    ctx.undo("release", write("release"));
    await ctx.step("reserve", hold("reserve"), { timeout: "1s", attempts: 1, onMaxAttempts: "fail" });
    throw new Failed("sold out");
  }),
);

app.function("notifies", async (ctx) => {
  for (const reader of "ab") ctx.step("mail", hold(reader), { id: reader });
  ctx.sleep("1h");
  return "all mailed";
});

app.function("swallows", async (ctx) => {
  await ctx.step("notify", write("notify"));
  await ctx.receive("objection").catch(() => null);
  await ctx.step("charge", write("charge"));
});

app.function("assigns", async (ctx) => {
  let discount = 0;
  await ctx.step("look up", () => {
    discount = 100;
  });
  return 1000 - discount;
});

function enter(state, cents) {
  state.push(cents);
  return state.reduce((sum, one) => sum + one);
}

const methods = {
  add: accounts.method("add", async ({ state }, cents) => enter(state, cents)),
  remove: accounts.method("remove", async ({ state }, cents) => enter(state, -cents)),
};

app.function("calls", async (ctx, ...requests) => {
  const outcomes = [];
  for (const [method, cents] of requests) {
    const call = ctx.child(methods[method].of("ada").options({ id: "payment-7" }), cents);
    outcomes.push(await call.catch((error) => (error instanceof RunFailed ? error.type : Promise.reject(error))));
  }
  return outcomes;
});

app.serve(OPTIONS.address).then(() => console.log("serving"));
