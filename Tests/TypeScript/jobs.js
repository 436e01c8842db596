// Serves the functions of python_jobs.py, with the options in its argument.

const { AsyncLocalStorage } = require("node:async_hooks");
const { appendFileSync, existsSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { App, Failed, RetryLater } = require("raftoral");

const OPTIONS = JSON.parse(process.argv[2]);
const app = new App(OPTIONS.queue, { lease: 1000 * OPTIONS.lease, ...(OPTIONS.fails && { onMaxAttempts: "fail" }) });
const tenants = new AsyncLocalStorage();

function write({ workflowId: id, number: attempt }, what, facts) {
  appendFileSync("ledger", `${JSON.stringify({ id, what, attempt, pid: process.pid, ...facts })}\n`);
}

async function perform(ctx, { name, gate = ".", size = 0, attempts = 1, timeout = 600, queue }) {
  const body = async (attempt) => {
    write(attempt, "begins", { name, tenant: tenants.getStore() ?? null });
    while (!existsSync(gate)) await sleep(50, undefined, { ref: false });
    write(attempt, "ends", { name });
    return "x".repeat(size);
  };
  return (await tenants.run(name, () => ctx.step(name, body, { attempts, backoff: 10, timeout: 1000 * timeout, queue }))).length;
}

app.function("stages", async (ctx, ...lists) => {
  const sizes = [];
  for (const jobs of lists) sizes.push(await Promise.all(jobs.map((job) => perform(ctx, job))));
  return sizes;
});

app.function("desk", async (ctx) => {
  const notes = [];
  ctx.onQuery("worker", () => process.pid);
  ctx.onUpdate("note", (text) => notes.push(text));
  for (let job = await ctx.receive("job"); job; job = await ctx.receive("job")) await perform(ctx, job);
  return notes;
});

app.function("ships", (ctx, size) =>
  ctx.saga((ctx) => {
    ctx.undo("refund", (attempt) => write(attempt, "refund"));
    return ctx.step("ship", (attempt) => {
      write(attempt, "ship");
      const circle = [];
      circle.push(circle);
      return "x".repeat(size) || circle;
    });
  }),
);

app.function("guesses", (ctx, catches) =>
  ctx.saga(async (ctx) => {
    const refund = (attempt) => {
      try {
        write(attempt, "refund", { undone: attempt.undoneKey });
      } catch (error) {
        if (!catches) throw error;
      }
    };
    ctx.undo("refund", refund);
    ctx.undo("refund", refund);
    await ctx.step("write", (attempt) => write(attempt, "charge"));
    throw new Failed("sold out");
  }),
);

app.function("misuses", (ctx) =>
  ctx.saga(async (ctx) => {
    ctx.undo("refund", (attempt) => write(attempt, "refund"));
    await ctx.step("notify", (attempt) => {
      write(attempt, "notify");
      attempt.emit("x".repeat(3 << 20));
    });
  }),
);

app.function("repeats", (ctx, isBound) =>
  ctx.saga(async (ctx) => {
    ctx.undo("refund", (attempt) => write(attempt, "refund"));
    const branch = async (readsKey) => {
      await (readsKey ? ctx.receive("go") : ctx.sleep(1));
      const options = isBound ? { undo() {} } : {};
      return ctx.step("mail", (attempt) => (readsKey ? attempt.key : write(attempt, "mail")), options);
    };
    return (await Promise.all([branch(false), branch(true)]))[1];
  }),
);

app.function("books", (ctx) =>
  ctx.saga(async (ctx) => {
    const reserve = async (attempt) => {
      if (attempt.number === 1) {
        while (!attempt.signal.aborted) await sleep(20);
        write(attempt, "aborted");
        while (!existsSync("slow")) await sleep(20);
      }
      write(attempt, "reserved");
    };
    ctx.undo("release", (attempt) => write(attempt, "released"));
    await ctx.step("reserve", reserve, { timeout: 200, backoff: 10 });
    throw new Failed("declined");
  }),
);

app.function("throttled", (ctx, delay, backoff) => {
  const call = (attempt) => {
    write(attempt, "call");
    if (attempt.number === 1) throw new RetryLater("rate limit", { delay: 1000 * delay });
  };
  return ctx.step("call", call, { backoff: 1000 * backoff });
});

app.function("draws", async () => require("node:crypto").randomUUID());

let hasFailed = false;
const flakyCodec = {
  encode(payloads) {
    const text = String(payloads[0].data);
    if (text !== '"xx"' && (text !== '"x"' || hasFailed)) return payloads;
    hasFailed = true;
    throw new Error("no key");
  },
  decode: (payloads) => payloads,
};

async function serve({ address, namespace, cache, queues, slots, namesake, grace = 20, timeout = 60 }) {
  const codec = OPTIONS.flaky && flakyCodec;
  const connection = await app.serve(address, {
    namespace,
    cache,
    queues,
    slots,
    codec,
    grace: 1000 * grace,
    timeout: 1000 * timeout,
  });
  process.once("SIGTERM", connection.close);
  const remote = namesake && app.remote("stages", { queue: namesake }).options({ id: namesake });
  await remote?.start([{ name: "remote" }]);
  console.log("serving");
}

serve(OPTIONS);
