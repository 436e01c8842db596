// Programs that were written for release 0.5.0, which is in the folder RELEASED. The node has the namespaces `acme` and `small`.

const { deepStrictEqual: equal, match, rejects } = require("node:assert");
const { randomUUID } = require("node:crypto");
const { test } = require("node:test");
const { App, signal } = require("raftoral");

const schemaOf = (validate) => ({ "~standard": { validate } });
const ANYTHING = schemaOf((value) => ({ value }));
const NOTHING = schemaOf(() => ({ issues: [{ message: "no" }] }));
const PARSED = schemaOf((text) => ({ value: JSON.parse(text) }));

/** Without a cache, each task and query replays. `outcome` gives the result of a run, or the first stall. */
async function served(t, body, { strict = false, namespace, app = new App(randomUUID(), { strict, lease: "2m" }) } = {}) {
  const fn = app.function("fn", body);
  const logger = { ...console, warn() {} };
  const stall = new Promise((resolve) => {
    logger.error = (_, error) => resolve(`stall: ${error.message}`);
  });
  const { close } = await app.serve(undefined, { logger, namespace, cache: 0, grace: 0 });
  t.after(close);
  return { app, fn, close, outcome: (run) => Promise.race([stall, run.result()]) };
}

/** Reads a value with a fallback. Returns the outcome, and a function that replays the run with another schema. */
async function reading(t, read, schema, strict = false) {
  const body = async (ctx) => {
    const seen = await read(ctx, schema).catch((error) => error.name);
    ctx.onQuery("seen", () => seen);
    return ctx.step("go on", () => seen);
  };
  const { fn, outcome } = await served(t, body, { strict });
  const run = await fn.options({ signal: ["answer", "{"] }).start();
  const replay = (other) => {
    schema = other;
    return run.query("seen");
  };
  return [await outcome(run), replay];
}

const ask = (ctx, schema) => ctx.step("ask", () => "{", { schema });

test("code catches a result that has never fitted, also in a replay with another schema", async (t) => {
  const [seen, replay] = await reading(t, ask, NOTHING);
  equal([seen, await replay(ANYTHING), await replay(undefined)], ["UsageError", "UsageError", "UsageError"]);
});

test("code catches what a schema throws, and stalls if it no longer does", async (t) => {
  for (const read of [ask, (ctx, schema) => ctx.receive(signal("answer", schema))]) {
    const [seen, replay] = await reading(t, read, PARSED);
    equal(seen, "SyntaxError");
    await rejects(replay(ANYTHING), /no longer throws/);
  }
});

test("an unfit result stalls a strict run, and a run that has read it", async (t) => {
  match((await reading(t, ask, NOTHING, true))[0], /^stall: .*does not fit/);
  await rejects((await reading(t, ask, ANYTHING))[1](NOTHING), /does not fit/);
});

test("the large result of a step holds back neither children nor their signals", async (t) => {
  const body = async (ctx, parent) => {
    if (parent) return ctx.send(parent, "ready").then(() => ctx.receive("go", { timeout: "2m" }));
    await ctx.step("load", () => "x".repeat(300_000));
    const ids = [1, 2].map((number) => `${ctx.id}-${number}`);
    const children = ids.map((id) => ctx.child(fn.options({ id }), ctx.id));
    await Promise.all(ids.map(() => ctx.receive("ready")));
    for (const id of ids) await ctx.send(id, "go", "told");
    return Promise.all(children);
  };
  const { fn, outcome } = await served(t, body, { namespace: "small" });
  equal(await outcome(await fn.start()), ["told", "told"]);
});

test("a call takes the newest connection, unless a race has decided which that is", async (t) => {
  const app = new App(randomUUID());
  const fn = app.function("fn", async () => {});
  const request = async (namespace) => {
    const connection = await app.connect(undefined, { namespace, logger: { ...console, warn() {} } });
    t.after(connection.close);
    const { id } = await fn.start();
    equal(await connection.use(() => fn.handle(id).status()), "running");
  };
  await Promise.all(["default", "acme"].map(request));
  await rejects(fn.start(), /connection.use/);
  await request("acme");
  await fn.start();
});

test("a run of format 1 reads the bigint and the bytes that a client sends", async (t) => {
  const body = async (ctx) => {
    ctx.onUpdate("begun", () => {});
    const [large, { bytes }] = [await ctx.receive("value"), await ctx.receive("value")];
    return `${typeof large} ${large} ${bytes instanceof Uint8Array} ${bytes}`;
  };
  const released = await served(t, body, { app: new (require(process.env.RELEASED).App)(randomUUID()) });
  const older = await released.fn.start();
  await older.update("begun");
  await released.close();
  const { fn, outcome } = await served(t, body, { app: new App(released.app.queue) });
  for (const value of [2n ** 64n, { bytes: Uint8Array.of(7) }]) await fn.handle(older.id).signal("value", value);
  equal(await outcome(fn.handle(older.id)), "bigint 18446744073709551616 true 7");
});

test("a run of format 1 reads the bigint that a newer run sends or returns", async (t) => {
  const body = async (ctx, parent) => {
    if (parent) return ctx.send(parent, "value", 2n ** 64n).then(() => 7n);
    ctx.onUpdate("begun", () => {});
    await ctx.receive("go");
    return [await ctx.child(fn, ctx.id), await ctx.receive("value")].map((value) => `${typeof value} ${value}`);
  };
  const released = await served(t, body, { app: new (require(process.env.RELEASED).App)(randomUUID()) });
  const older = await released.fn.start();
  await older.update("begun");
  await released.close();
  const { fn, outcome } = await served(t, body, { app: new App(released.app.queue) });
  await fn.handle(older.id).signal("go");
  equal(await outcome(fn.handle(older.id)), ["bigint 7", "bigint 18446744073709551616"]);
});
