// Serves the functions of python_outages.py, with the options in its argument.

const { appendFileSync, existsSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { App, StepFailed } = require("raftoral");
const { replay } = require("raftoral/testing");

const OPTIONS = JSON.parse(process.argv[2]);
const QUICK = { attempts: 2, backoff: 10 };
const app = new App(OPTIONS.queue, { lease: 1000 * OPTIONS.lease, onMaxAttempts: OPTIONS.choice ?? undefined });
const day = {
  "~standard": { validate: (value) => (value.length ? { value: new Date(value) } : { issues: [{ message: "no date" }] }) },
};

function write({ workflowId: id, number: attempt, key }, what) {
  appendFileSync("ledger", `${JSON.stringify({ id, what, attempt, key })}\n`);
  return what;
}

const act = (what) => (attempt) => {
  if (["ship", "recall"].includes(what) && !existsSync("up")) throw new Error(`${what} answers 503`);
  return write(attempt, what);
};
const step = (ctx, what, options) => ctx.step(what, act(what), { ...QUICK, ...options });

const chooses = app.function("chooses", async (ctx, choice) => {
  await step(ctx, "charge");
  return step(ctx, "ship", { onMaxAttempts: choice });
});

app.function("ships", (ctx, item) => ctx.step(`ship-${item}`, act("ship"), { backoff: 100_000 }));

app.function("catches", async (ctx) => {
  try {
    await step(ctx, "charge", { onMaxAttempts: "pause" });
  } catch {
    return "caught";
  }
  return ctx.receive("end");
});

app.function("saga", (ctx) =>
  ctx.saga(async (ctx) => {
    ctx.undo("refund", act("refund"));
    await step(ctx, "charge");
    ctx.undo("recall", act("recall"), { ...QUICK, onMaxAttempts: "pause" });
    await step(ctx, "ship", { onMaxAttempts: "pause" });
  }),
);

app.function("family", (ctx) => Promise.all([ctx.child(chooses), ctx.child(chooses)]));

app.function("delegates", (ctx, queue) => ctx.activity("ship", [], { ...QUICK, queue, onMaxAttempts: "pause" }));

app.function("dated", async (ctx) => {
  const ship = (attempt) => {
    attempt.emit(attempt.number);
    act("ship")(attempt);
    return "2001-02-03";
  };
  return (await ctx.step("ship", ship, { ...QUICK, schema: day })).getUTCFullYear();
});

app.function("overdue", (ctx) =>
  ctx
    .step("sleep", (attempt) => sleep(3_600_000, write(attempt, "sleep")), { attempts: 1, lease: "4s" })
    .catch((error) => error instanceof StepFailed && error.type),
);

app.function("crowded", async (ctx, timeout) => {
  const hold = async (attempt) => {
    write(attempt, "hold begins");
    while (!existsSync("up")) await sleep(20, undefined, { ref: false });
  };
  const options = { attempts: 1, timeout: 1000 * timeout, queue: `${app.queue}-other` };
  const second = ctx.receive("go").then(() => ctx.step("write", act("second"), options));
  await Promise.all([ctx.step("hold", hold, { backoff: 10 }), second]);
});

app.function("waits", (ctx, queue) => step(ctx, OPTIONS.changed ? "renamed" : "charge", { attempts: 1, queue }));

if (OPTIONS.every) app.function("regular", async () => {}, { schedule: OPTIONS.every, overlap: "wait" });

async function serve({ address, cache, queues, slots, grace = 20 }) {
  const connection = await app.serve(address, { cache, queues, slots, grace: 1000 * grace });
  process.once("SIGTERM", connection.close);
  console.log("serving");
}

if (OPTIONS.replay) replay(app, OPTIONS.replay).then(console.log);
else serve(OPTIONS);
