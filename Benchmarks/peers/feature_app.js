// The functions of feature_app.py and the operations of feature_load.py, in a default app.
const { randomUUID } = require("crypto");
const { App, Failed } = require("raftoral");
const { repeat } = require("./load.js");

const STAGE_COUNT = 5;
const RUN_LIMIT = 20;
const MAP_LIMIT = 100;
const [address, queue] = process.argv.slice(3);
// It is the default, except in the previous release, which would otherwise skip checks.
const app = new App(queue, { strict: true });
const stepQueue = app.stepQueue(`${queue}-steps`, { limit: MAP_LIMIT });
const counters = app.object("Counter", () => ({ count: 0 }));
const add = counters.method("add", async (/** @type {any} */ ctx, /** @type {number} */ amount) => (ctx.state.count += amount));
/** The steps that the saga of each run has undone. */
const undone = new Map();
/** @type {any} */
let job;

const range = (/** @type {number} */ count) => [...Array(count).keys()];
const tokens = (/** @type {number} */ count) => range(count).map((number) => `token ${number}`);
const countInOrder = (/** @type {number[]} */ numbers) => numbers.filter((number, index) => number === index + 1).length;
const sum = (/** @type {any[]} */ items, /** @type {string} */ name) => items.reduce((total, item) => total + item[name], 0);

/** @type {(ctx: any, count: number, queue: string | undefined) => Promise<number>} */
async function fanOut(ctx, count, queue) {
  return countInOrder(await Promise.all(range(count).map((id) => ctx.step(`step-${id}`, () => id + 1, { queue }))));
}

/** @type {Record<string, (ctx: any, input: any) => Promise<unknown>>} */
const bodies = {
  async sequence(ctx, count) {
    let number = 0;
    for (let step = 0; step < count; step++) number = await ctx.step("increment", () => number + 1);
    return number;
  },
  async process(ctx, order) {
    for (let step = 0; step < STAGE_COUNT; step++) order = await ctx.step("advance", () => ({ ...order, stage: order.stage + 1 }));
    return order;
  },
  models: async (ctx) => sum(await ctx.step("load", () => job.lines), "quantity"),
  records: async (ctx) => sum(await ctx.step("load", () => job.records), "id"),
  text: async (ctx) => (await ctx.step("load", () => job.text)).length,
  echo: async (_, text) => text,
  parallel: (ctx, count) => fanOut(ctx, count, undefined),
  queued: (ctx, count) => fanOut(ctx, count, stepQueue),
  async saga(ctx, count) {
    const run = ctx.id;
    const undo = (/** @type {number} */ id) => void undone.set(run, (undone.get(run) ?? new Set()).add(id));
    try {
      await ctx.saga(async (/** @type {any} */ ctx) => {
        for (const id of range(count)) await ctx.step(`step-${id}`, () => id + 1, { undo: () => undo(id) });
        throw new Failed("declined");
      });
    } catch (error) {
      if (!(error instanceof Failed)) throw error;
    }
    return await ctx.step("count", () => undone.get(run).size);
  },
  async timers(ctx, count) {
    for (let timer = 0; timer < count; timer++) await ctx.sleep(1);
    return count;
  },
  item: (ctx, number) => ctx.step("increment", () => number + 1),
  async children(ctx, count) {
    let number = 0;
    for (let child = 0; child < count; child++) number = await ctx.child(functions.item, number);
    return number;
  },
  mapped: async (ctx, count) => countInOrder(await ctx.map(functions.item, range(count), { limit: MAP_LIMIT })),
  async signals(ctx, count) {
    const numbers = [];
    while (numbers.length < count) numbers.push(await ctx.receive("number"));
    return countInOrder(numbers);
  },
  async tally(ctx, goal) {
    let total = 0;
    ctx.onUpdate("add", (/** @type {number} */ amount) => (total += amount));
    await ctx.until(() => total === goal);
    return total;
  },
  async waiting(ctx, total) {
    ctx.onQuery("total", () => total);
    await ctx.receive("number");
  },
  speak: (ctx, count) => ctx.step("emit", async (/** @type {any} */ { emit }) => {
    for await (const token of tokens(count)) emit(token);
  }),
};
/** @type {Record<string, any>} */
const functions = {
  ...Object.fromEntries(Object.entries(bodies).map(([name, body]) => [name, app.function(name, body)])),
  limited: app.function("limited", bodies.sequence, { limit: RUN_LIMIT }),
  unserved: app.remote("unserved", { queue: "unserved" }),
};

/**
 * Compares JSON, because the previous release returns a date as its text.
 * @type {(found: unknown, expected: unknown) => void}
 */
function check(found, expected) {
  if (found === expected || JSON.stringify(found) === JSON.stringify(expected)) return;
  throw new Error(`the result is ${JSON.stringify(found)?.slice(0, 300)}`);
}

/**
 * Each prepares the job, and returns its operation.
 * @type {Record<string, (fn: any) => Promise<() => Promise<unknown>>>}
 */
const operations = {
  run: async (fn) => async () => check(await (await fn.start(job.input)).result(), job.expected),
  start: async (fn) => () => fn.start(job.input),
  signal: async (fn) => async () => {
    const run = await fn.start(job.input);
    for (const number of range(job.size)) await run.signal("number", number + 1);
    check(await run.result(), job.expected);
  },
  update: async (fn) => async () => {
    const run = await fn.start(job.input);
    for (const number of range(job.size)) check(await run.update("add", [1]), number + 1);
    check(await run.result(), job.expected);
  },
  async query(fn) {
    const run = await fn.start(job.input);
    return async () => check(await run.query("total"), job.expected);
  },
  stream: async (fn) => async () => {
    const values = [];
    for await (const chunk of (await fn.start(job.input)).stream()) values.push(chunk.value);
    check(values, tokens(job.size));
  },
  async result(fn) {
    const run = await fn.start(job.input);
    await run.result();
    return async () => check(await fn.handle(run.id).result(), job.expected);
  },
  async page(fn) {
    const count = async () => (await fn.page({ size: job.size })).runs.length;
    await Promise.all(range(job.size - (await count())).map(async () => (await fn.start(1)).result()));
    return async () => check(await count(), job.size);
  },
  async call() {
    const keys = range(job.size).map(() => ({ name: randomUUID(), startedCount: 0, counts: new Set() }));
    let callCount = 0;
    return async () => {
      const key = keys[callCount++ % keys.length];
      key.startedCount++;
      const count = await add.of(key.name).call(1);
      if (count > key.startedCount || key.counts.has(count)) throw new Error(`the key ${key.name} has lost or repeated a write`);
      key.counts.add(count);
    };
  },
  async read() {
    const key = randomUUID();
    await add.of(key).call(1);
    return async () => check((await counters.read(key)).count, 1);
  },
};

async function serveJobs() {
  const lines = require("readline").createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  const connection = await app.serve(address);
  console.log("ready");
  for await (const line of lines) {
    job = JSON.parse(line, (name, value) => (name === "placed" ? new Date(value) : value));
    const operation = await operations[job.operation](functions[job.function]);
    if (job.warmup) await repeat(operation, job.callers, job.warmup);
    console.log("begin");
    await lines.next();
    console.log("end", await repeat(operation, job.callers, job.seconds));
  }
  await connection.close();
}

serveJobs();
