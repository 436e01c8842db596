// The functions of python_worker.py, and `drives`, which uses the client.

const assert = require("node:assert");
const { appendFileSync, existsSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { inspect } = require("node:util");
const { App, Cancelled, Failed, RunFailed } = require("raftoral");

const OPTIONS = JSON.parse(process.argv[2]);
const app = new App(OPTIONS.queue, { lease: 1000 * OPTIONS.lease, build: OPTIONS.build });
module.exports = { app, OPTIONS };

class KeyError extends Error {
  // A minifier renames the class.
  static name = "KeyError";
}

function write({ workflowId: id, number: attempt }, what, more) {
  appendFileSync("ledger", `${JSON.stringify({ id, what, attempt, pid: process.pid, ...more })}\n`);
  return what;
}

async function gate(name, signal) {
  while (!existsSync(name)) await sleep(20, undefined, { signal });
}

const note = (what) => (attempt) => write(attempt, what);
const pay = (what) => (attempt) => write(attempt, what, { key: attempt.key });
const refund = (what) => (attempt) => write(attempt, what, { key: attempt.key, undone: attempt.undoneKey });
const refuse = (message) => () => Promise.reject(new Failed(message, { type: "Declined", details: [{ code: 7 }] }));
const hold = (name) => async (attempt) => {
  write(attempt, `${name} begins`);
  await gate(name, attempt.signal);
  write(attempt, `${name} ends`);
  return process.pid;
};
const deep = async (depth, work) => (depth ? await deep(depth - 1, work) : work);
const each = (items, work) => Promise.all([...items].map(work));
// Release 0.5.0 begins the runs of some functions. It gives a block no context of its own, and a saga's block only `undo`.
const HAS_BLOCKS = "isStrict" in app || "rules" in app;
const sagaOf = (ctx, block) => ctx.saga((own) => block(HAS_BLOCKS ? own : ctx, own));

app.function("branches", async (ctx, naming) => {
  const results = await each("abc", async (name) => {
    await ctx.step("hold", hold(name));
    const body = naming === "keyless" ? note(name) : pay(name);
    return ctx.step(naming === "named" ? `pay-${name}` : "pay", body, { id: naming === "ids" ? name : undefined });
  });
  await ctx.receive("end");
  return results;
});

app.function("batches", async (ctx) => {
  for (const batch of ["ab", "cd"]) {
    await each(batch, (id) => ctx.step("pay", pay(id), { id }));
    await ctx.receive("never", { timeout: 10, default: null });
  }
  await ctx.step("pay", pay("e"), { id: 17 });
});

app.function("races", async (ctx, count) => {
  const [timer, winners] = [ctx.sleep(300).then(() => "timer"), []];
  for (let number = 0; number < count; number++) {
    const step = (ctx) =>
      deep(
        number % 4,
        ctx.step("step", () => sleep((number % 3) * 20, "step")),
      );
    const signal = (ctx) => deep(number % 3, ctx.receive("go", { shared: true })).then(() => "signal");
    const racers = [step, signal, (_ctx) => timer];
    winners.push(await (number % 2 ? ctx.race(racers) : Promise.race(racers.map((begin) => begin(ctx)))));
    await ctx.step(winners[number], note(winners[number]));
  }
  return winners;
});

app.function("losers", async (ctx) => {
  await ctx.race([ctx.receive("late"), ctx.sleep(10)]);
  const missed = await ctx.receive("late", { timeout: 10, default: "nothing" });
  const left = [ctx.sleep("1h"), ctx.receive("never"), ctx.step("hold", hold("loser"))];
  return [missed, await ctx.receive("late"), left.length];
});

app.function("collect", async (ctx, seen, count) => {
  if (!seen.length) await ctx.step("hold", hold("start"));
  return seen.push(await ctx.receive("item")) === count ? seen : ctx.continueAsNew(seen, count);
});

app.function("patient", async (ctx) => {
  const [heard, work] = [[], ctx.step("hold", hold("work"))];
  ctx.onQuery("heard", () => heard);
  heard.push(await ctx.receive("word"));
  return work;
});

app.function("fatal", (ctx) =>
  ctx.step("crash", (attempt) => pay("crash")(attempt) && process.kill(process.pid, "SIGKILL"), {
    attempts: 2,
    backoff: 100,
    onMaxAttempts: "fail",
  }),
);

app.function("held", async (ctx) => {
  await ctx.step("note", note("before"));
  return ctx.step("hold", hold("work"));
});

app.function("chain", async (ctx, count) => {
  for (let number = 0; number < count; number++)
    await ctx.step("link", (attempt) => sleep(100, attempt).then(note(number)), { attempts: 1 });
});

app.function("guarded", async (ctx) => {
  try {
    return await ctx.saga(async (ctx) => {
      ctx.undo("note", note("undo"));
      return ctx.receive("end").catch(() => ctx.step("note", note("except")));
    });
  } finally {
    await ctx.step("note", note("finally"));
  }
});

const waiting = app.function("waiting", (ctx) => ctx.receive("end"));

app.function("mistaken", async (ctx, kind) => {
  if (kind === "nested") await ctx.step("nested", () => ctx.step("note", note("inner")));
  if (kind === "io") await sleep(1);
  if (kind === "client") await waiting.start();
  if (kind === "blocking") await ctx.step("block", () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3000));
});

app.function("unawaited", async (ctx) => {
  const [failing] = ["early", "ignored"].map((name) => deep(1, ctx.step("refuse", refuse(name))));
  await ctx.receive("end");
  await failing;
});

app.function("shapes", async (ctx) => {
  const schema = { "~standard": { validate: async (text) => ({ value: new Date(text) }) } };
  const seen = await each([new Date(0), Uint8Array.of(255), null, undefined], (value) => ctx.step("echo", () => value));
  // A stored run gets the date as text.
  assert.deepStrictEqual([new Date(seen[0]), ...seen.slice(1)], [new Date(0), Uint8Array.of(255), null, undefined]);
  seen.push((await ctx.step("date", () => new Date(), { schema })).getTime(), await ctx.now(), ctx.uuid(), ctx.random());
  const errors = await each([refuse("no"), () => Promise.reject(new KeyError("shelf"))], (body) =>
    ctx
      .step("fail", body, { attempts: 2, backoff: 10, onMaxAttempts: "fail" })
      .catch((error) => [error.type, error.message, error.details]),
  );
  ctx.onQuery("seen", () => [inspect(seen), errors]);
  return [inspect(seen), errors];
});

app.function("sized", (ctx, size) =>
  ctx.step("produce", (attempt) => write(attempt, "produce") && ("x".repeat(size) || [new WeakMap()])),
);

app.function("renamed", async (ctx) => {
  await ctx.step(OPTIONS.changed ? "new" : "old", note("first"));
  return ctx.receive("end");
});

app.function("patched", (ctx) =>
  each("ab", async (name) => {
    await ctx.receive(name);
    return OPTIONS.changed && ctx.patched("echo") ? ctx.step("echo", () => "new") : ctx.step("note", note("old"));
  }),
);

async function decide(ctx, ending) {
  await ctx.receive("end");
  throw ending === "bug" ? new KeyError("bug") : new Failed("sold out");
}

async function stubborn(attempt) {
  try {
    await hold("ship")(attempt);
  } finally {
    write(attempt, "aborted");
    await gate("cleanup");
    write(attempt, "cleaned");
  }
}

app.function("booking", (ctx, ending) =>
  ctx.saga(async (ctx) => {
    ctx.undo("pay", refund("refund"));
    await ctx.step("pay", pay("charge"));
    if (ending === "failure") ctx.undo("refuse", refuse("cannot recall"));
    ctx.undo("hold", hold("recall"), { backoff: 100 });
    await Promise.all([ctx.step("stubborn", stubborn), decide(ctx, ending)]);
  }),
);

app.function("deserts", async (ctx) => {
  const branch = sagaOf(ctx, async (ctx, undo) => {
    undo("note", note("refund"));
    await ctx.step("note", note("charge"));
    await ctx.receive("never");
  });
  await Promise.all([branch, decide(ctx)]);
});

app.function("undoes", async (ctx, kind) => {
  const saga = ctx.saga(async (ctx) => {
    // The context of a saga is also its function `undo`.
    ctx.onUpdate("undo", () => ctx("note", note("outside")));
    const charges = each(
      "ab",
      (name) => ctx.undo("pay", refund(`refund ${name}`)) ?? (kind === "unclear" || ctx.step("pay", pay(name), { id: name })),
    );
    await Promise.all([charges, ctx.step("pay", pay("ship"), { id: "ship" })]);
    await ctx.receive("end", { timeout: kind === "wait" ? "1h" : 10 });
    throw new KeyError("bug");
  });
  await saga.catch((error) => error instanceof KeyError || Promise.reject(error));
});

app.function("account", async (ctx, balance, waits) => {
  if (waits === null) return balance;
  async function deposit(ctx) {
    await ctx.step("hold", hold("deposit"));
    balance += 100;
  }
  ctx.onUpdate("deposit", deposit, { context: true });
  await ctx.receive("end");
  if (waits) await ctx.waitForUpdates();
  return ctx.continueAsNew(balance, null);
});

app.function("interrupted", (ctx) =>
  ctx.saga(async (ctx) => {
    ctx.undo("pay", refund("refund"));
    await ctx.receive("never", { timeout: 10 }).finally(() => ctx.step("note", note("audit")));
  }),
);

app.function("outage", (ctx) => {
  const call = (name) => (attempt) => (existsSync("bank") ? note : refuse)(name)(attempt);
  return ctx.saga((ctx) => ctx.undo("refund", call("refund")) ?? ctx.step("ship", call("ship")));
});

const checkout = app.function("checkout", async (ctx, kind) => {
  const refuseSecondAttempt = (attempt) => (attempt.number === 1 ? JSON.parse("an ordinary error") : refuse("ship")());
  if (kind === "parent" || kind === "fixed id")
    return ctx.child(checkout.options({ id: `${ctx.id}-child`, reuse: kind === "parent" }), "plain");
  if (kind === "outlives") {
    if (OPTIONS.changed) await ctx.step("note", note("added"));
    await ctx.child(checkout.options({ id: `${ctx.id}-child`, reuse: true }), "plain").catch(() => {});
    await ctx.step("handle", note("handled"));
    return ctx.receive("end");
  }
  if (kind === "ships") return ctx.step("ship", refuse("ship"));
  if (kind === "continues") return ctx.continueAsNew("plain");
  await ctx.now();
  if (kind === "deposit" || (kind === "forgets" && !OPTIONS.changed)) await ctx.step("pay", pay("deposit"));
  if (kind === "sends") await ctx.send(`${ctx.id}-peer`, "sold");
  if (kind === "detaches") await ctx.startChild(checkout, "sleeps");
  if (kind === "sleeps") await ctx.receive("end");
  await ctx.saga(async (ctx) => {
    ctx.undo("refund", (kind === "holds" ? hold : refund)("refund"));
    await ctx.step("charge", pay("charge"));
    if (kind === "waits") await ctx.receive("end");
    if (kind === "forgets" || (["invalid", "holds"].includes(kind) && !OPTIONS.changed)) throw new Failed("invalid");
    if (kind === "pays for child") await ctx.child(checkout, "ships");
    if (kind === "refused late" && !OPTIONS.changed) await ctx.step("ship", refuseSecondAttempt, { backoff: 10 });
    if (kind === "unanswered" && !OPTIONS.changed)
      await ctx.step("ship", () => JSON.parse("an ordinary error"), { attempts: 1, onMaxAttempts: "fail" });
    await ctx.step("ship", (OPTIONS.changed ? note : refuse)("ship"));
  });
});

const twin = app.function("twin", async (ctx, isFirst) => {
  await ctx.step("pay", pay(isFirst ? "first" : "next"));
  return isFirst && ctx.continueAsNew(false);
});

app.function("twins", async (ctx) => {
  await each("ab", () => ctx.child(twin, true));
  await ctx.receive("end");
});

app.function("many", async (ctx, count, isParallel) => {
  const steps = [];
  while (steps.length < count) steps.push(isParallel ? ctx.step("echo", () => 1) : await ctx.step("echo", () => 1));
  return (await Promise.all(steps)).reduce((sum, one) => sum + one);
});

async function speak({ emit, number }) {
  emit("a");
  emit({ attempt: number });
  await gate("speak");
  if (number === 1) throw new Error("the model has hung up");
  emit("z");
}

app.function("speaks", (ctx) => ctx.step("speak", speak, { backoff: 10 }));

app.function("chatters", async (ctx) => {
  await each("abcde", () =>
    ctx.step("chatter", async ({ emit }) => {
      while (!existsSync("enough")) emit(await sleep(20, "x"));
    }),
  );
  return ctx.step("echo", () => "done");
});

app.function("counter", async (ctx) => {
  let total = 0;
  async function add(ctx, amount) {
    total += amount;
    await ctx.step("pay", pay(amount));
    if (amount === 13) throw new Failed("unlucky");
    return total;
  }
  console.log("replay");
  const validator = (amount) => amount > 0;
  if (HAS_BLOCKS) ctx.onUpdate("add", add, { context: true, validator });
  else ctx.onUpdate("add", (amount) => add(ctx, amount), { validator });
  await ctx.receive("end");
  return total;
});

app.function("partner", async (ctx, order) => {
  if (order === "fail") return refuse("no")();
  if (order !== "wait") return { got: order };
  try {
    await ctx.step("note", note("waiting"));
    return await ctx.receive("word");
  } catch (error) {
    if (error instanceof Cancelled) await ctx.cleanUp((ctx) => ctx.step("note", note("cancelled")));
    throw error;
  }
});

app.function("delegates", async (ctx, queue, order) => {
  const child = app.remote("partner", { queue }).options({ id: `${ctx.id}/child` });
  if (order === "activity") return ctx.activity("double", [21], { queue });
  return order === "detached" ? ctx.send(await ctx.startChild(child, "wait"), "word", "hello") : ctx.child(child, order);
});

app.function("limited", (ctx, queue) => {
  ctx.setAttributes({ Customer: "ada" });
  return each("ab", (name) => ctx.step("hold", hold(name), { queue }));
});

const effect = (node) => async (attempt) => {
  pay(node.name)(attempt);
  await sleep(1000 * (node.seconds ?? 0), undefined, { signal: attempt.signal });
  if (node.fails || attempt.number <= node.stumbles) throw node.fails ? new Failed(node.name) : new Error("try again");
  if (node.declines) throw new Failed("declined", { type: "Declined", details: [node.name, attempt.number] });
  return loaded(cargoOf(node), [node.name, attempt.number]);
};

// A text that is too large for the history.
const cargoOf = (node) => node.large && node.name.padEnd(140_000, ".");
const loaded = (cargo, value = null) => (cargo ? { cargo, value } : value);
const unloaded = (node) => (result) => (result.cargo === cargoOf(node) ? result.value : "damaged");
const checked = (node, promise) => (node.large ? promise.then(unloaded(node)) : promise);
const inputsOf = (node) => node.parts.map((part) => (node.large ? { ...part, cargo: cargoOf(node) } : part));

const stepQueue = OPTIONS.limits && app.stepQueue(`${OPTIONS.queue}-steps`, { limit: 20, rate: 500 });
const delegate = (ctx, part) => ctx.child(generated.options({ id: `${ctx.id}/part` }), part);
const generatedLimited =
  OPTIONS.limits && app.function("generated_limited", delegate, { key: (_, group) => group, limit: 20, limitPerKey: 1 });

const declined = (error) => (error.type === "Declined" ? error.details : Promise.reject(error));

// The ledger knows a run's program by its id.
const generatedItem = app.function("generated_item", (ctx, { parent, part }) =>
  ctx.child(generated.options({ id: `${parent}/item-${part.name}` }), part),
);

const generated = app.function("generated", async (ctx, program) => {
  const options = { attempts: 100, backoff: 50, backoffMax: "1s" };
  async function run(ctx, node) {
    const { kind, name, parts } = node;
    if (node.shows) ctx.setProgress({ step: name });
    const [title, named] = node.hasId ? ["item", { ...options, id: name }] : [name, options];
    const stepOptions = node.queued ? { ...named, queue: stepQueue } : named;
    if (node.declines) return ctx.step(title, effect(node), stepOptions).catch(declined);
    if (kind === "step") return checked(node, ctx.step(title, effect(node), stepOptions));
    if (kind === "unawaited") return void run(ctx, parts[0]);
    if (kind === "sleep") return ctx.sleep(1000 * node.seconds);
    if (kind === "signal") return ctx.receive(name);
    if (kind === "map") {
      const items = inputsOf(node).map((part) => ({ parent: ctx.id, part }));
      const results = await ctx.map(generatedItem, items, { limit: node.limit });
      return node.large ? results.map(unloaded(node)) : results;
    }
    if (kind === "limited")
      return each(parts, (part) => ctx.child(generatedLimited.options({ id: `${ctx.id}/${part.name}` }), part, ctx.id));
    if (kind === "cancel") {
      const child = ctx.child(generated.options({ id: `${ctx.id}/${name}` }), { kind: "cancelled" });
      return child.catch((error) => (error instanceof RunFailed ? error.type : Promise.reject(error)));
    }
    if (kind === "cancelled") {
      await ctx.child(generated.options({ id: `${ctx.id}/cancels` }), { kind: "cancels", target: ctx.id });
      return ctx.receive("never");
    }
    if (kind === "cancels") return ctx.cancel(node.target);
    const labels = node.labelled && { attributes: { Node: name } };
    if (kind === "child")
      return checked(node, ctx.child(generated.options({ id: `${ctx.id}/${name}`, ...labels }), inputsOf(node)[0]));
    if (kind === "all") return each(parts, (part) => run(ctx, part));
    if (kind === "race") {
      const winner = await ctx.race(parts.map((part) => (own) => run(own ?? ctx, part).then(() => part.name)));
      return run(ctx, { kind: "step", name: `${name}:${winner}` });
    }
    if (kind === "saga") {
      const saga = sagaOf(ctx, (ctx, undo) => undo(title, effect(node), named) ?? run(ctx, parts[0]));
      return saga.catch((error) => (error instanceof Failed ? "compensated" : Promise.reject(error)));
    }
    const results = [];
    for (const part of parts) results.push(await run(ctx, part));
    return results;
  }
  return program.cargo ? loaded(program.cargo, await run(ctx, program)) : run(ctx, program);
});

app.function("tallied", async (ctx, count, how) => {
  let total = 0;
  for (let id = 0; id < count; id++) {
    console.log("pass");
    ctx.uuid();
    total += await ctx.step("echo", () => id, how === "far" ? { id, queue: `${OPTIONS.queue}-far` } : { id });
  }
  return total;
});

app.function("laden", async (ctx, load, name) => {
  console.log("pass");
  await ctx.step("hold", hold(name));
  await ctx.step("note", note("done"));
  return load.length;
});

if (OPTIONS.every)
  app.function("regular", (ctx) => ctx.step("note", note("regular")), { schedule: OPTIONS.every, overlap: "wait" });

app.function("drives", (ctx, queue) => ctx.step("drive", () => require("./client").drive(app, queue), { attempts: 1 }));
