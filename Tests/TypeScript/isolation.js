// Runs are isolated: a random function gives the same ledger alone, among misbehaving neighbours, and with any cache size.
// Usage: isolation.js '{"address": "HOST:PORT", "first": 0, "count": 1}'. It prints its counts and the faults.

const { AsyncLocalStorage } = require("node:async_hooks");
const { randomUUID } = require("node:crypto");
const { Readable } = require("node:stream");
const { setTimeout: sleep } = require("node:timers/promises");
const { App, Failed } = require("raftoral");
const { Dice } = require("./dice");

const PROGRAMS_OF_SEED = 5;
const PATIENCE_MILLISECONDS = 60_000;
const tenants = new AsyncLocalStorage();
const tenant = () => tenants.getStore() ?? "nobody";
const faults = [];
const counts = { runs: 0, neighbours: 0, entries: 0 };

function newNode(dice, depth) {
  const kind = dice.pick(depth ? ["tenant", "tenant", "all", "saga", "child", "unawaited"] : ["step", "retry", "until", "read"]);
  return { kind, name: `n${dice.count}`, parts: depth ? dice.several(2, () => newNode(dice, dice.below(depth))) : [] };
}

/** The ledger that a node must give. */
function expected({ kind, name, parts }, seen) {
  const inner = { tenant: name, child: "the server" }[kind] ?? seen;
  const own = !parts.length || kind === "saga" ? [`${name} ${seen}`] : [];
  return [...own, ...parts.flatMap((part) => expected(part, inner))];
}

function defineGenerated(app, ledger) {
  const generated = app.function("generated", async (root, owner, nodes) => {
    const write = (name, seen = tenant()) => void ledger.get(owner).push(`${name} ${seen}`);
    const sequence = async (ctx, parts) => {
      // A stream continues by ticks.
      for await (const part of parts.length > 1 ? Readable.from(parts) : parts) await calls[part.kind](ctx, part);
    };
    const calls = {
      step: (ctx, { name }) => ctx.step("write", () => sleep(1).then(() => write(name)), { id: name }),
      read: (ctx, { name }, seen = tenant()) => ctx.step(name, () => write(name, seen)),
      tenant: (ctx, { name, parts }) => tenants.run(name, sequence, ctx, parts),
      all: (ctx, { parts }) => Promise.all(parts.map((part) => sequence(ctx, [part]))),
      child: (ctx, { parts }) => ctx.child(generated, owner, parts),
      retry(ctx, { name }) {
        const body = ({ number }) => {
          if (number > 1) return write(name);
          tenants.enterWith("the first attempt");
          throw new Error("again");
        };
        return ctx.step(name, body, { backoff: 1 });
      },
      async until(ctx, node) {
        const seen = [];
        await ctx.until(() => seen.push(tenant()));
        await calls.read(ctx, node, seen[0]);
      },
      async saga(ctx, { name, parts }) {
        const block = async (ctx) => {
          if (parts.length > 1) await ctx.step(name, () => {}, { undo: () => write(name) });
          else ctx.undo(name, () => write(name));
          await sequence(ctx, parts);
          throw new Failed("sold out");
        };
        await ctx.saga(block).catch(() => {});
      },
      async unawaited(ctx, { name, parts }) {
        const failing = Promise.reject(new Failed(name));
        await sequence(ctx, parts);
        await failing.catch(() => {});
      },
    };
    await sequence(root, nodes);
  });
  return generated;
}

const work = (ctx) => ctx.step("work", () => {});
// It keeps a function from stalling at once because it waits for nothing.
const beside = (ctx, branch) => Promise.all([ctx.sleep("1h"), branch]);

/** The worker has to report each of these. `shared` is what all runs of a process can reach. */
const NEIGHBOURS = {
  bug: (ctx) => work(ctx).then(() => null.field),
  nothingThrown: (ctx) => ctx.saga(async (ctx) => ctx.undo("work", () => {}) ?? Promise.reject()).catch(() => {}),
  unreadable: () => Promise.reject(Object.assign(new Error(), { message: Object.create(null) })),
  async tenant() {
    tenants.enterWith("a neighbour");
    throw new Error("a bug");
  },
  timer: (ctx) => beside(ctx, void setTimeout(() => work(ctx))),
  io: (ctx) => beside(ctx, void sleep(1).then(() => ctx.uuid())),
  limiter: (ctx, shared) => beside(ctx, new Promise((resolve) => shared.push(() => resolve(work(ctx))))),
  stubborn(ctx) {
    const retry = () => work(ctx).catch(retry);
    return beside(ctx, sleep(1).then(retry));
  },
};

async function trial(address, programs, cache, kinds) {
  const app = new App(`isolation-${randomUUID()}`, { lease: "2m" });
  const [ledger, reports, shared] = [new Map(programs.map((_, index) => [index, []])), [], []];
  const generated = defineGenerated(app, ledger);
  const neighbour = app.function("neighbour", (ctx, kind) => NEIGHBOURS[kind](ctx, shared));
  const releases = app.function("releases", async () => shared.splice(0).map((next) => next()).length);
  const logger = { debug() {}, info() {}, warn() {}, error: (text) => reports.push(text) };
  const connection = await tenants.run("the server", () => app.serve(address, { cache, logger, grace: 0 }));
  const signal = AbortSignal.timeout(PATIENCE_MILLISECONDS);
  const good = async (program, index) => {
    await tenants.run(`caller ${index}`, async () => (await generated.start(index, [program])).result({ signal }));
    const [seen, right] = [ledger.get(index), expected(program, "the server")].map((entries) => entries.sort().join());
    if (seen !== right) faults.push({ cache, kinds, seen, right });
    counts.runs++;
    counts.entries += ledger.get(index).length;
  };
  const bad = async (kind) => {
    const run = await neighbour.start(kind);
    while (!reports.some((text) => text.includes(run.id))) {
      if (signal.aborted) throw new Error(`the neighbour ${kind} is not reported`);
      await (kind === "limiter" && shared.length ? (await releases.start()).result({ signal }) : sleep(10));
    }
    counts.neighbours++;
    return run;
  };
  if (!kinds.length) for (const [index, program] of programs.entries()) await good(program, index);
  else for (const run of await Promise.all([...kinds.map(bad), ...programs.map(good)])) await run?.terminate();
  await connection.close();
}

async function main({ address, first, count }) {
  const rejections = [];
  process.on("unhandledRejection", (reason) => rejections.push(String(reason)));
  for (let seed = first; seed < first + count && !faults.length; seed++) {
    const dice = new Dice(seed);
    const programs = Array.from({ length: PROGRAMS_OF_SEED }, () => newNode(dice, 3));
    const caches = [0, 1, 1_000];
    await trial(address, programs, dice.pick(caches), []);
    for (const [index, cache] of faults.length ? [] : caches.entries()) {
      const kinds = Object.keys(NEIGHBOURS).filter((_, number) => (seed + number) % caches.length === index);
      await trial(address, programs, cache, kinds);
    }
  }
  Promise.reject("of the application");
  for (let round = 0; round < 1_000 && !rejections.length; round++) await sleep(10);
  if (rejections.join() !== "of the application") faults.push({ rejections });
  console.log(JSON.stringify({ ...counts, faults }));
}

main(JSON.parse(process.argv[2])).catch((error) => {
  console.error(error);
  process.exit(1);
});
