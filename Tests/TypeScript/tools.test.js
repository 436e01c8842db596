// What only the TypeScript SDK has: its test helper, schemas, races and tracing.

const { deepStrictEqual: equal, rejects } = require("node:assert");
const { mkdirSync, mkdtempSync, rmSync, writeFileSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { App, Failed, RetryLater, signal } = require("raftoral");
const { serve } = require("raftoral/testing");
const { tracer } = require("./tracer");

const positive = { "~standard": { validate: (value) => (value > 0 ? { value } : { issues: [{ message: "too small" }] }) } };

async function served(t, body, options, declared) {
  const app = new App("tools");
  const fn = app.function("fn", body, declared);
  const environment = await serve(app, options);
  t.after(environment.close);
  return { app, fn, environment, run: async (...args) => (await fn.start(...args)).result() };
}

test("tests on one server do not share their runs", async (t) => {
  process.env.RAFTORAL_TEST_SERVER = (await served(t, async () => {})).environment.address;
  t.after(() => delete process.env.RAFTORAL_TEST_SERVER);
  for (const cents of [1, 2]) {
    const { fn, environment } = await served(t, (ctx, given) => ctx.sleep("3d").then(() => given));
    equal(await (await fn.options({ id: "order-7" }).start(cents)).result(), cents);
    await fn.options({ id: "left-behind" }).start(cents);
    await environment.close();
  }
});

test("the helper skips time and replaces steps, and schemas guard the run", async (t) => {
  const discount = signal("discount", positive);
  const buy = async (ctx, cents) => [
    cents - (await ctx.receive(discount, { timeout: "3d", default: 0 })),
    await ctx.step("charge", () => "real"),
  ];
  const { fn, environment, run } = await served(t, buy, { steps: { charge: () => "fake" } }, { schema: positive });
  equal(await run(5), [5, "fake"]);
  await rejects(run(0), /too small/);
  const handle = await fn.start(5);
  await environment.skip("2d");
  await rejects(handle.signal(discount, -1), /too small/);
  await handle.signal(discount, 1);
  equal(await handle.result(), [4, "fake"]);
});

test("an unused replacement fails a test only if a step has run for real", async () => {
  const app = new App("tools");
  const buy = app.function("buy", (ctx) => ctx.now().then(() => ctx.step("charge", () => "real")));
  const play = async (steps) => {
    const environment = await serve(app, { steps });
    await (await buy.start()).result().finally(environment.close);
  };
  await play({ charge: () => "fake", refund: () => {} });
  await rejects(play({ pay: () => "fake" }), /\["pay"\] were never used, while the steps \["charge"\] ran/);
});

test("a step that pauses throws its last error", async (t) => {
  const send = ({ number }) => Promise.reject(new RangeError(`attempt ${number}`));
  const ship = async (ctx) => {
    await ctx.step("optional", send, { attempts: 1, onMaxAttempts: "fail" }).catch(String);
    await ctx.step("send", send, { attempts: 3 });
  };
  await rejects((await served(t, ship)).run(), { name: "RangeError", message: "attempt 3" });
});

for (const [body, message] of [
  [async () => new Date(), /ctx.now/],
  [async () => Date.now(), /tools.test.js:\d+, the function reads the clock/],
  [async () => performance.now(), /ctx.now/],
  [async () => Math.random(), /ctx.random/],
  [async () => crypto.randomUUID(), /ctx.uuid/],
  [async () => require("node:crypto").randomBytes(1), /ctx.uuid/],
  [() => (async () => Math.random())().catch(String), /ctx.random/],
  [async () => void setTimeout(String, 1), /ctx.sleep/],
  [async () => require("node:fs").readFileSync(__filename, "utf8"), /uses a file/],
  [async () => void fetch("http://127.0.0.1:1"), /does I.O/],
  [async () => require("node:crypto").randomUUID(), /ctx.uuid/],
  [(ctx) => ctx.race([ctx.sleep(1).then(String)]), /for a branch/],
  [(ctx) => ctx.step("a", String, { atempts: 1 }), /no option/],
  [(ctx) => ctx.step("a", String, { onMaxAttempts: "wait" }), /"pause" or "fail"/],
  [async (ctx) => [ctx.continueAsNew()], /has to return/],
]) {
  test(`the helper throws a mistake at once: ${message}`, async (t) => rejects((await served(t, body)).run(), message));
}

test("logs, imports, libraries, schemas and queries are no mistakes, and the globals come back", async (t) => {
  const [folder, globals] = [mkdtempSync(`${tmpdir()}/mistakes-`), () => [Date, Date.now, Math.random, performance.now, fetch]];
  t.after(() => rmSync(folder, { recursive: true }));
  mkdirSync(`${folder}/node_modules`);
  writeFileSync(`${folder}/node_modules/library.js`, "exports.stamp = () => [Date.now(), Math.random()];");
  writeFileSync(`${folder}/lazy.js`, "exports.loaded = Date.now();");
  const drawing = { "~standard": { validate: (value) => ({ value: Math.random() < 1 && value }) } };
  const body = async (ctx) => {
    ctx.onQuery("time", () => Date.now());
    console.log(require(`${folder}/lazy.js`).loaded, require(`${folder}/node_modules/library.js`).stamp());
    ctx.logger.debug(new Date(0), ctx.uuid(), ctx.random(), await ctx.now());
    return ctx.step("draw", () => Math.random() < 1, { schema: drawing });
  };
  const before = globals();
  const { fn, environment } = await served(t, body);
  const handle = await fn.start();
  equal([await handle.result(), (await handle.query("time")) > 0], [true, true]);
  await environment.close();
  equal(globals(), before);
});

test("no connection of an app keeps its own address, unless the test asks for that", async (t) => {
  const [absent, steps] = ["127.0.0.1:1", { charge: () => "mock" }];
  const app = new App("web");
  const buy = app.function("buy", (ctx) => ctx.step("charge", () => "real"));
  const charge = async () => (await buy.start()).result();
  const older = await app.connect(absent, { lazy: true, timeout: 100 });
  const environment = await serve(app, { steps });
  t.after(environment.close);
  for (const connection of [older, await app.connect(absent), await app.serve(absent), await app.connect()]) {
    equal([await connection.use(charge), await charge()], ["mock", "mock"]);
    await connection.close();
  }
  await environment.close();

  t.after((await serve(app, { steps, redirectAll: false })).close);
  equal(await (await app.connect()).use(charge), "mock");
  const own = await app.connect(absent, { lazy: true, timeout: 100 });
  t.after(own.close);
  await rejects(own.use(charge), { name: "CallError" });
});

test("a delay that is no duration leaves the usual backoff", async (t) => {
  const call = ({ number }) => (number > 1 ? number : Promise.reject(new RetryLater("busy", { delay: NaN })));
  equal(await (await served(t, (ctx) => ctx.step("call", call), { logger: { ...console, warn() {} } })).run(), 2);
});

test("the helper skips through a pause to the next deadline", async (t) => {
  const ship = (ctx) => ctx.step("ship", () => Promise.reject(new Error("no carrier")), { attempts: 3 });
  const body = (ctx, span) => (span ? ctx.race([ship(ctx), ctx.sleep(span)]) : ship(ctx));
  const { run } = await served(t, body, { allowPauses: true, logger: { ...console, warn() {} } });
  equal(await run("3d"), undefined);
  await rejects(run(), { type: "TimedOut" });
});

test("a race takes only one of two waiting signals, and its loser compensates first", async (t) => {
  const effects = [];
  const { fn } = await served(t, async (ctx) => {
    await ctx.receive("go");
    const first = await ctx.race([ctx.receive("a"), ctx.receive("b")]);
    const loser = (ctx) => ctx.saga((ctx) => ctx.undo("undo", () => effects.push("undo")) ?? ctx.sleep("1d"));
    await ctx.race([loser, ctx.sleep("1h")]);
    return [first, await ctx.receive("b"), await ctx.step("after", () => effects)];
  });
  const handle = await fn.start();
  for (const name of ["a", "b", "go"]) await handle.signal(name, name);
  equal(await handle.result(), ["a", "b", ["undo"]]);
});

test("an attempt is one span around the middleware, below that of its run", async (t) => {
  const seen = [];
  const tracing = tracer({ onStart: () => seen.push("start"), onEnd: (span) => seen.push(span) });
  const middleware = [(attempt, next) => seen.push(attempt.number) && next()];
  const { run } = await served(t, (ctx) => ctx.step("charge", () => Promise.reject(new Failed("no"))), { tracing, middleware });
  await rejects(run(), /no/);
  while (seen.length < 5) await sleep(10);
  const [step, whole] = seen.splice(3);
  equal([...seen, step.name, whole.name, step.parent], ["start", "start", 1, "charge", "fn", whole.id]);
  equal([step.isError, whole.isError], [true, true]);
});
