// What only the TypeScript SDK has: its test helper, schemas, races and tracing.

const { deepStrictEqual: equal, rejects } = require("node:assert");
const { test } = require("node:test");
const { App, Failed, signal } = require("raftoral");
const { serve } = require("raftoral/testing");

const positive = { "~standard": { validate: (value) => (value > 0 ? { value } : { issues: [{ message: "too small" }] }) } };

async function served(t, body, options, declared) {
  const app = new App("tools");
  const fn = app.function("fn", body, declared);
  const environment = await serve(app, options);
  t.after(environment.close);
  return { fn, environment, run: async (...args) => (await fn.start(...args)).result() };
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

for (const [body, message] of [
  [async () => new Date(), /ctx.now/],
  [async () => Math.random(), /ctx.random/],
  [async () => require("node:crypto").randomUUID(), /ctx.uuid/],
  [(ctx) => ctx.race([ctx.sleep(1).then(String)]), /for a branch/],
  [(ctx) => ctx.step("a", String, { atempts: 1 }), /no option/],
  [(ctx) => ctx.step("a", String, { onMaxAttempts: "wait" }), /"pause" or "fail"/],
  [async (ctx) => [ctx.continueAsNew()], /has to return/],
]) {
  test(`the helper throws a mistake at once: ${message}`, async (t) => rejects((await served(t, body)).run(), message));
}

test("the helper skips through a pause to the next deadline", async (t) => {
  const ship = (ctx) => ctx.step("ship", () => Promise.reject(new Error("no carrier")), { attempts: 3, onMaxAttempts: "pause" });
  const body = (ctx, span) => (span ? ctx.race([ship(ctx), ctx.sleep(span)]) : ship(ctx));
  const { run } = await served(t, body, { logger: { ...console, warn() {} } });
  equal(await run("3d"), undefined);
  await rejects(run(), { type: "TimedOut" });
});

test("a race takes only one of two waiting signals, and its loser compensates first", async (t) => {
  const effects = [];
  const { fn } = await served(t, async (ctx) => {
    await ctx.receive("go");
    const first = await ctx.race([ctx.receive("a"), ctx.receive("b")]);
    const loser = () => ctx.saga((undo) => undo("undo", () => effects.push("undo")) ?? ctx.sleep("1d"));
    await ctx.race([loser, ctx.sleep("1h")]);
    return [first, await ctx.receive("b"), await ctx.step("after", () => effects)];
  });
  const handle = await fn.start();
  for (const name of ["a", "b", "go"]) await handle.signal(name, name);
  equal(await handle.result(), ["a", "b", ["undo"]]);
});

test("an attempt is one span around the middleware, with an imitation of OpenTelemetry", async (t) => {
  const seen = [];
  const span = { recordException: (error) => seen.push(error.message), setStatus() {}, end: () => seen.push("end") };
  const tracing = {
    ROOT_CONTEXT: {},
    context: { active: () => ({ traceparent: "request" }) },
    propagation: { inject: (context, carrier) => Object.assign(carrier, context), extract: (_, carrier) => carrier },
    trace: {
      getTracer: () => ({ startActiveSpan: (name, _, parent, body) => seen.push(name, parent.traceparent) && body(span) }),
    },
  };
  const middleware = [(attempt, next) => seen.push(attempt.number) && next()];
  const { run } = await served(t, (ctx) => ctx.step("charge", () => Promise.reject(new Failed("no"))), { tracing, middleware });
  await rejects(run(), /no/);
  equal(seen, ["charge", "request", 1, "no", "end"]);
});
