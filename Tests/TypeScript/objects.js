// Serves the objects of python_objects.py, with the options in its argument.

const { appendFileSync, existsSync } = require("node:fs");
const { App, Cancelled, Failed, RunFailed } = require("raftoral");
const { replay } = require("raftoral/testing");
const { sealing } = require("./sealing");

const OPTIONS = JSON.parse(process.argv[2]);
const app = new App(OPTIONS.queue, { lease: 1000 * OPTIONS.lease, onMaxAttempts: "fail" });

const schemaOf = (validate) => ({ "~standard": { validate } });
const integer = schemaOf((value) => (Number.isInteger(value) ? { value } : { issues: [{ message: "no integer" }] }));
const balance = ({ cents, log, tier }) => ({ cents, log, ...(OPTIONS.model && { tier }) });
const accounts = app.object(OPTIONS.queue, () => balance({ cents: 0, log: [], tier: "basic" }), {
  schema: schemaOf((value) => ({ value: balance(value) })),
});
const abroad = OPTIONS.abroad && app.remoteObject(OPTIONS.abroad.name, { queue: OPTIONS.abroad.queue });
const performAbroad = abroad?.remoteMethod("do");

function effect({ workflowId: id }, what) {
  appendFileSync("ledger", `${JSON.stringify({ id, what })}\n`);
  if (what === "down" && !existsSync("up")) throw new Error("the bank answers 503");
}

const bound = (key, { delay, timeout, ...others }) =>
  perform.of(key).options({ ...others, delay: delay && 1000 * delay, timeout: timeout && 1000 * timeout });

async function outside(action, key, options, orders) {
  try {
    if (action === "abroad") return await performAbroad.of(key).options(options).call(orders);
    if (action !== "keys") return await (action === "read" ? accounts.read(key) : bound(key, options).call(orders));
    const keys = [];
    for await (const one of accounts.keys({ prefix: key })) keys.push(one);
    return keys;
  } catch (error) {
    return `refused: ${error.message}`;
  }
}

const ORDERS = {
  add: (ctx, cents) => (ctx.state.cents += cents),
  log: (ctx, text, count) => void ctx.state.log.push(text.repeat(count)),
  tier: (ctx, tier) => void Object.assign(ctx.state, { tier }),
  size: (_ctx, items) => items.length,
  // The state and its log are two of the levels.
  nest: (ctx, depth) =>
    void Object.assign(ctx.state, { log: [Array.from({ length: depth - 2 }).reduce((inner) => [inner], "x")] }),
  key: (ctx) => ctx.key,
  clear: (ctx) => ctx.clear(),
  spoil: (ctx) => void ctx.state.log.push(effect),
  fail: () => Promise.reject(new Failed("no", { type: "Declined", details: [{ code: 7 }] })),
  bug: () => (OPTIONS.fixed ? null : Promise.reject(new Error("a bug"))),
  step: (ctx, what) => ctx.step("effect", (attempt) => effect(attempt, what), { attempts: 1 }),
  look: (ctx) => ctx.step("look", (attempt) => effect(attempt, "look"), { readOnly: true }),
  sleep: (ctx, seconds) => ctx.sleep(1000 * seconds),
  receive: (ctx) => ctx.receive("go"),
  survive: (ctx) =>
    ctx.receive("go").then(
      () => null,
      (error) => (error instanceof Cancelled ? null : Promise.reject(error)),
    ),
  call: (ctx, key, options, orders) => ctx.child(bound(key, options), orders),
  start: (ctx, key, options, orders) => ctx.startChild(bound(key, options), orders),
  abroad: (ctx, key, options, orders) => ctx.child(performAbroad.of(key).options(options), orders),
  "read abroad": (ctx, key) => ctx.read(abroad, key),
  child: (ctx, orders) => ctx.child(script, orders),
  detach: (ctx, orders) => ctx.startChild(script, orders),
  map: (ctx, lists) => ctx.map(script, lists, { limit: 2 }),
  all: (ctx, orders) => Promise.all(orders.map((order) => obey(ctx, order))),
  try: (ctx, order) => obey(ctx, order).catch((error) => (error instanceof RunFailed ? error.type : Promise.reject(error))),
  lend: (ctx, key, orders) =>
    ctx.saga(async (ctx) => {
      await ctx.child(add.of(key), 1);
      ctx.undoCall(add.of(key), -1);
      return await obeyAll(ctx, orders);
    }),
  read: (ctx, key) => ctx.read(accounts, key),
  outside: (ctx, ...args) => ctx.step("outside", () => outside(...args)),
};

const obey = async (ctx, [name, ...args]) => (await ORDERS[name](ctx, ...args)) ?? null;

async function obeyAll(ctx, orders) {
  const results = [];
  for (const order of orders) {
    if (order[0] === "again") return ctx.continueAsNew(order[1]);
    results.push(await obey(ctx, order));
  }
  return results;
}

async function deposit({ state, key }, cents) {
  state.cents += cents;
  if (state.cents < 0 || key.startsWith("closed")) throw new Failed("refused", { type: "Refused" });
  return state.cents;
}

const perform = accounts.method("do", obeyAll);
const add = accounts.method("add", deposit, { schema: integer });
const script = app.function("script", obeyAll);

app.function("transfer", (ctx, source, target, cents) =>
  ctx.saga(async (ctx) => {
    await ctx.child(add.of(source), -cents);
    ctx.undoCall(add.of(source), cents);
    await ctx.child(add.of(target), cents);
  }),
);

const { address, namespace, cache, sealed, store } = OPTIONS;
const options = { namespace, cache, ...(sealed && { codec: sealing }), ...(store && { store }) };
if (OPTIONS.replay) replay(app, OPTIONS.replay).then(console.log);
else app.serve(address, options).then(() => console.log("serving"));
