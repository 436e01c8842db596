// A user's functions, whose unfinished runs are in typescript.tar.xz. Usage: functions.js ADDRESS begin|finish CACHE

const { appendFileSync, mkdirSync, readFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { isDeepStrictEqual } = require("node:util");
const { App, Failed } = require("raftoral");

const [ADDRESS, PHASE, CACHE] = process.argv.slice(2);
const ITEMS = [
  { payee: "ada", cents: 5, tags: { z: 1, a: [1.5, null] } },
  { payee: "bö", cents: 2n ** 70n },
  { payee: "down", cents: 7 },
  { cents: 5, tags: { a: [1.5, null], z: 1 }, payee: "ada" },
  { payee: "bö", cents: 2n ** 70n },
];
const INVOICE = {
  total: 2n ** 70n,
  raw: Buffer.from([255, 0]),
  rates: [Number.NaN, 1.5],
  due: new Date(1_900_000_000_123),
  tags: new Set(["b", "a"]),
  sizes: new Map([[1, "small"]]),
};

class Money {
  constructor(cents) {
    this.cents = cents;
  }
}

const reversal = {
  encode: (payloads) =>
    payloads.map(({ metadata, data }) => ({
      metadata: { ...metadata, encoding: Buffer.from("binary/reversed"), inner: metadata?.encoding ?? Buffer.of() },
      data: Buffer.from(data ?? "").reverse(),
    })),
  decode: (payloads) =>
    payloads.map((payload) => {
      const { inner, ...metadata } = payload.metadata ?? {};
      return inner ? { metadata: { ...metadata, encoding: inner }, data: Buffer.from(payload.data ?? "").reverse() } : payload;
    }),
};

function act(subject, what, result = what) {
  return ({ key }) => {
    appendFileSync("ledger", `${subject} ${what} ${key}\n`);
    return result;
  };
}

const pay = (subject, payee) => (attempt) => {
  if (payee === "down" && PHASE === "begin") throw new Error("the bank is down");
  return act(subject, `pay ${payee}`)(attempt);
};

// Its lease is short, so a busy machine may repeat it. As a bank does, it acts once for each key.
const wire = (subject) => async (attempt) => {
  if (!readFileSync("ledger", "utf8").includes(`${subject} wire ${PHASE} ${attempt.key}`)) act(subject, `wire ${PHASE}`)(attempt);
  if (PHASE === "begin") await sleep(3_600_000);
  return "wired";
};

/** Returns the function, the arguments and the options of each run. */
function declare(app, isStrict) {
  app.serializer(Money, { name: "Money", dump: (money) => money.cents, load: (cents) => new Money(cents) });
  const accounts = app.object(`Account-${app.queue}`, () => ({ cents: 0 }));
  const withId = (id) => (isStrict ? { id } : {});
  const refund = (subject) => (attempt, receipt) => act(subject, `refund ${receipt} ${attempt.undoneKey}`)(attempt);

  const add = accounts.method("add", async (ctx, cents, waits = false) => {
    await ctx.step("act", act(`${app.queue}/${ctx.key}`, `add ${cents}`));
    if (waits) await ctx.sleep("60s");
    ctx.state.cents += cents;
    if (ctx.state.cents > 100) throw new Failed("too much");
    return ctx.state.cents;
  });

  const transfer = app.function("transfer", async (ctx) => {
    const move = async (ctx) => {
      await ctx.child(add.of("ada"), -200);
      ctx.undoCall(add.of("ada"), 200);
      await ctx.child(add.of("bob"), 200, true);
    };
    return [await ctx.saga(move).catch((error) => error.name), await ctx.child(add.of("ada"), 1), await ctx.child(add.of("bob"), 1)];
  });

  const expires = app.function("expires", (ctx) =>
    ctx.saga(async (ctx) => {
      await ctx.step("charge", act(ctx.id, "charge"), { undo: refund(ctx.id) });
      await ctx.receive("never");
    }),
  );

  const values = app.function("values", async (ctx, given) => {
    const billed = await ctx.step("bill", act(ctx.id, "bill", INVOICE));
    const data = await ctx.step("scan", act(ctx.id, "scan", Buffer.alloc(256_000, 3)));
    const price = await ctx.step("price", act(ctx.id, "price", new Money(450)));
    const decline = (attempt) => {
      act(ctx.id, "decline")(attempt);
      throw new Failed("declined", { type: "Declined", details: [{ missing: 10 }] });
    };
    const declined = await ctx.step("decline", decline).catch((error) => [error.type, error.details]);
    const taken = await ctx.receive("invoice");
    await ctx.receive("go");
    const invoices = [given, billed, taken, await ctx.receive("invoice"), await ctx.receive("invoice")];
    const areEqual = invoices.map((one) => isDeepStrictEqual(one, INVOICE));
    const sum = data.reduce((sum, byte) => sum + byte);
    return [areEqual, sum, price instanceof Money, price.cents, declined, await ctx.step("end", act(ctx.id, "end"))];
  });

  const updates = app.function("updates", async (ctx) => {
    let total = 0;

    async function donate(ctx, cents, waits) {
      await ctx.step("reserve", act(ctx.id, `reserve ${cents}`));
      if (waits) await ctx.receive("go");
      await ctx.step("charge", act(ctx.id, `charge ${cents}`));
      total += cents;
      return total;
    }

    ctx.onQuery("total", () => total);
    ctx.onUpdate("donate", donate, { context: true, validator: (cents) => cents > 0 });
    await ctx.receive("close");
    await ctx.waitForUpdates();
    await ctx.step("thank", act(ctx.id, `thank ${total}`));
    return total;
  });

  const continued = app.function("continued", async (ctx, card) => {
    await ctx.step("open", act(ctx.id, `open ${card.round} ${ctx.uuid()}`));
    if (card.round < 2) await ctx.receive(card.round ? "go" : "next");
    const points = card.points + (await ctx.receive("earned"));
    await ctx.step("book", act(ctx.id, `book ${points}`));
    return card.round < 3 ? ctx.continueAsNew({ points, round: card.round + 1 }) : points;
  });

  const payItem = app.function("payItem", async (ctx, item) => ({
    paid: await ctx.step("pay", pay(item.subject, item.payee), { backoff: "60s" }),
    cents: String(item.cents),
  }));

  const mapped = app.function("mapped", async (ctx) => {
    const items = ITEMS.map((item) => ({ ...item, subject: ctx.id }));
    return [await ctx.map(payItem, items, { limit: 1 }), await ctx.map(payItem, items.slice(0, 2), { limit: 1 })];
  });

  const order = app.function("order", async (ctx, rates) => {
    await ctx.step("accept", act(ctx.id, `accept ${ctx.uuid()}`));
    for (let rate = 0; rate < rates; rate++) await ctx.step("pay", pay(ctx.id, `rate ${rate}`), withId(rate));
    const items = ITEMS.filter((item) => item.payee !== "down").map((item) => ({ ...item, subject: ctx.id }));
    const paid = [await ctx.child(payItem, items[0]), ...(await ctx.map(payItem, items, { limit: 1 }))];
    try {
      await ctx.saga(async (ctx) => {
        await ctx.step("charge", act(ctx.id, "charge"), { undo: refund(ctx.id) });
        await ctx.receive("go");
        throw new Failed("not approved");
      });
    } catch (error) {
      if (!(error instanceof Failed)) throw error;
    }
    for (let rate = rates; rate < 2 * rates; rate++) await ctx.step("pay", pay(ctx.id, `rate ${rate}`), withId(rate));
    return paid;
  });

  const postpones = app.function("postpones", (ctx) =>
    ctx.child(payItem.options({ delay: "60s" }), { ...ITEMS[0], subject: ctx.id }),
  );

  const interrupted = app.function("interrupted", async (ctx) => [
    await ctx.step("wire", wire(ctx.id), { lease: "2s", backoff: 10 }),
    await ctx.step("end", act(ctx.id, "end")),
  ]);

  return {
    values: [values, [INVOICE]],
    updates: [updates, []],
    continued: [continued, [{ points: 0, round: 0 }]],
    mapped: [mapped, []],
    interrupted: [interrupted, []],
    delayed: [order, [0], { delay: "60s" }],
    postpones: [postpones, []],
    transfer: [transfer, []],
    expires: [expires, [], { timeout: "60s" }],
    "reset-before": [order, [2]],
    "reset-pending": [order, [0]],
    "reset-after": [order, [0]],
  };
}

async function begin(kind, run) {
  if (kind === "values") {
    for (let count = 0; count < 2; count++) await run.signal("invoice", INVOICE);
  } else if (kind === "updates") {
    await run.update("donate", [1, false], { id: "first" });
    await run.update("donate", [20, true], { id: "second" });
  } else if (kind === "continued") {
    for (const points of [1, 20, 300]) await run.signal("earned", points, { id: `earned-${points}` });
    await run.signal("next");
  }
}

async function finish(kind, run) {
  const answers = [];
  if (kind === "values") await run.signal("invoice", INVOICE);
  if (kind === "expires") return [await run.result().catch((error) => error.type)];
  if (kind === "continued") await run.signal("earned", 4000, { id: "earned-4000" });
  if (!["mapped", "interrupted", "postpones", "transfer"].includes(kind)) await run.signal("go");
  if (kind === "updates") {
    for (const [id, cents] of Object.entries({ second: 20, first: 1, third: 300 })) {
      answers.push(await run.update("donate", [cents, id === "second"], { id }));
    }
    answers.push(await run.query("total"));
    await run.signal("close");
  }
  return [...answers, await run.result()];
}

async function play(id, kind, definition, input, options) {
  if (PHASE === "begin") await begin(kind, await definition.options({ id, ...options }).start(...input));
  else console.log(JSON.stringify({ [id]: await finish(kind, definition.handle(id)) }));
}

async function main() {
  mkdirSync("store", { recursive: true });
  const [runs, workers] = [[], []];
  for (const [name, coding] of Object.entries({ plain: {}, codec: { codec: reversal, store: "store" }, lenient: {} })) {
    const isStrict = name !== "lenient";
    const app = new App(name, isStrict ? {} : { strict: false });
    runs.push(...Object.entries(declare(app, isStrict)).map(([kind, start]) => [`${name}-${kind}`, kind, ...start]));
    workers.push(await app.serve(ADDRESS, { ...coding, cache: Number(CACHE) }));
  }
  await Promise.all(runs.map((run) => play(...run)));
  await Promise.all(workers.map((worker) => worker.close()));
}

main();
