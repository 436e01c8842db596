// Dates, maps, sets and serializers in runs: which runs get them, and what a worker does that cannot read them.

const { deepStrictEqual: equal, match, notEqual, ok, rejects, throws } = require("node:assert");
const { randomUUID } = require("node:crypto");
const { test } = require("node:test");
const { App, Failed, IdInUse } = require("raftoral");
const { serve } = require("raftoral/testing");
const { OneRun } = require("./one_run");
const { FORMAT_2, STRICT } = require("./rules");

class Money {
  #cents;
  constructor(cents) {
    this.#cents = cents;
  }
  get cents() {
    return this.#cents;
  }
}
const MONEY = {
  name: "Money",
  dump: (money) => money.cents,
  load: (cents) => new Money(cents),
  equal: (one, other) => one.cents === other.cents,
};
const DAY = new Date("2030-01-01T00:00:00.000Z");
const schemaOf = (convert) => ({ "~standard": { validate: (value) => ({ value: convert(value) }) } });

function appOf(body, ...serializers) {
  const app = new App("queue");
  for (const [type, options] of serializers) app.serializer(type, options);
  if (body) app.function("main", body);
  return app;
}

const rulesOf = (...serializer) => appOf(undefined, serializer).rules;
const stored = (rules, value) => rules.unpack(rules.pack([value], "it"));
const resultOf = (run) => STRICT.unpack(run.all("workflowExecutionCompleted")[0].result);

async function advance(run, app) {
  run.deploy(app);
  return (await run.task()).stall;
}

function call(state, flags) {
  const start = { workflowType: { name: "Box" }, input: STRICT.pack(["do"], "it") };
  const run = new OneRun([], "raftoral/object/Box/key/id", start);
  run.add("workflowExecutionSignaled", { signalName: "raftoral/state", input: STRICT.pack([state], "it") });
  if (!flags) return run;
  for (const kind of ["Scheduled", "Started"]) run.add(`workflowTask${kind}`);
  run.add("workflowTaskCompleted", { sdkMetadata: { langUsedFlags: flags } });
  return run;
}

test("a stored run gets a date as text, and stores no map", async () => {
  const app = appOf(async (ctx) => typeof (await ctx.receive("due")));
  for (const [run, type] of [
    [OneRun.stored([]), "string"],
    [OneRun.stored([2]), "string"],
    [OneRun.stored([2, 1000]), "string"],
    [new OneRun(), "object"],
  ]) {
    run.add("workflowExecutionSignaled", { signalName: "due", input: STRICT.pack([DAY], "it") });
    equal([await advance(run, app), resultOf(run)], [undefined, type]);
  }
  equal(Object.keys(FORMAT_2.pack([DAY], "it").payloads[0].metadata), ["encoding"]);
  throws(() => FORMAT_2.pack([new Map()], "it"), /JSON has no Map/);
});

test("a stored call gets a date of its state as text", async () => {
  const app = appOf();
  app.object("Box", () => ({ at: null })).method("do", async (ctx) => ctx.receive("go").then(() => typeof ctx.state.at));
  for (const [flags, type] of [
    [[2, 1000], "string"],
    [undefined, "object"],
  ]) {
    const run = call({ at: DAY }, flags);
    run.signal("go");
    equal([await advance(run, app), resultOf(run)], [undefined, type]);
  }
});

test("a worker without a serializer, or whose load throws, stalls until another one comes", async () => {
  const packed = rulesOf(Money, MONEY).pack([new Money(5)], "it");
  const step = (ctx) => ctx.step("price", () => {}).catch((error) => error.details?.[0]);
  const failure = { applicationFailureInfo: { type: "Declined", details: packed } };
  for (const [wait, event, fields] of [
    [step, "activityTaskCompleted", { result: packed }],
    [step, "activityTaskFailed", { failure }],
    [(ctx) => ctx.receive("price").catch(() => {}), "workflowExecutionSignaled", { signalName: "price", input: packed }],
  ]) {
    const [run, body] = [new OneRun(), async (ctx) => (await wait(ctx))?.cents];
    await advance(run, appOf(body));
    run.add(event, { scheduledEventId: run.openSteps()[0]?.id, ...fields });
    match(String(await advance(run, appOf(body))), /needs the serializer 'Money'/);
    match(String(await advance(run, appOf(body, [Money, { ...MONEY, load: JSON.parse.bind(null, "{") }]))), /cannot load/);
    equal([await advance(run, appOf(body, [Money, MONEY])), resultOf(run)], [undefined, 5]);
  }
});

test("the details of a failure keep their instances", async () => {
  const app = appOf(() => Promise.reject(new Failed("no", { details: [new Money(5)] })), [Money, MONEY]);
  const run = new OneRun();
  await advance(run, app);
  equal(app.rules.unpack(run.all("workflowExecutionFailed")[0].failure.applicationFailureInfo.details).cents, 5);
});

test("an instance that comes back changed is refused, unless the serializer calls it equal", () => {
  class Euros extends Money {}
  const changed = /value\.prices\[1\] comes back changed from the serializer 'Money'/;
  const check = (options, price) => stored(rulesOf(Money, { ...MONEY, ...options }), { prices: [new Money(1), price] });
  throws(() => check({}, new Euros(1)), changed);
  throws(() => check({ load: (cents) => new Money(Math.round(cents)) }, new Money(1.5)), changed);
  const cached = Object.assign(new Money(2), { text: "0.02" });
  throws(() => stored(rulesOf(Money, { ...MONEY, equal: undefined }), cached), /value comes back changed/);
  equal(check({}, cached).prices[1].cents, 2);
  throws(() => check({ equal: () => true }, new Euros(1)), changed);
  const family = { dump: (one) => [one instanceof Euros, one.cents], load: ([is, cents]) => new (is ? Euros : Money)(cents) };
  ok(check(family, new Euros(1)).prices[1] instanceof Euros);
});

test("an instance whose state no comparison sees needs a function equal", () => {
  class Labelled extends Money {
    label = "net";
  }
  class Enclosed {
    constructor(cents) {
      Object.defineProperty(this, "cents", { value: cents });
    }
  }
  class Line {
    constructor(cents) {
      this.prices = [new Money(cents)];
    }
  }
  for (const type of [Money, Labelled, Enclosed, Line]) {
    const dump = (one) => Math.round((one.prices?.[0] ?? one).cents);
    const rules = rulesOf(type, { name: "Lossy", dump, load: (cents) => new type(cents) });
    throws(() => stored(rules, [new type(1.5)]), /value\[0\] has the private state .* 'Lossy' a function `equal`/);
  }
  const line = { name: "Line", dump: (one) => one.prices, load: (prices) => Object.assign(new Line(), { prices }) };
  equal(stored(appOf(undefined, [Money, MONEY], [Line, line]).rules, new Line(1.5)).prices[0].cents, 1.5);
});

test("an update that its worker cannot load is rejected, and keeps its id free", async (context) => {
  // The client loads first, for its comparison.
  let loadCount = 0;
  const app = appOf(undefined, [Money, { ...MONEY, load: (cents) => (++loadCount === 2 ? JSON.parse("{") : new Money(cents)) }]);
  const main = app.function("main", async (ctx) => {
    ctx.onUpdate("pay", (money) => money.cents);
    await ctx.receive("end");
  });
  context.after((await serve(app)).close);
  const run = await main.start();
  await rejects(run.update("pay", [new Money(5)], { id: "once" }), { name: "RunFailed", message: /cannot load/ });
  equal(await run.update("pay", [new Money(5)], { id: "once" }), 5);
});

test("a second copy of a class does not bypass its serializer, and a Date keeps no property", () => {
  const loadModule = (Base) =>
    class Price extends Base {
      toJSON() {
        return "450";
      }
    };
  for (const Base of [Object, Uint8Array]) {
    const [Price, Copy] = [loadModule(Base), loadModule(Base)];
    const rules = rulesOf(Price, { name: "Price", dump: () => 450, load: () => new Price(), equal: () => true });
    ok(stored(rules, [new Price()])[0] instanceof Price);
    for (const value of [new Copy(), { prices: new Set([new (class Net extends Copy {})()]) }]) {
      throws(() => stored(rules, value), /another class Price than that of the serializer 'Price'/);
      if (Base === Object) ok(stored(rules.recorded([3, 1000]), value));
    }
  }
  throws(() => stored(STRICT, [Object.assign(new Date(DAY), { zone: "CET" })]), /value\[0\].zone is a property of a Date/);
});

test("a serializer needs its parts, and a name and a class of its own", () => {
  throws(() => rulesOf(Money, { ...MONEY, name: "" }), /write app.serializer/);
  throws(() => rulesOf(Money, { ...MONEY, name: "Map" }), /already stores/);
  throws(() => appOf(undefined, [Money, MONEY], [URL, MONEY]), /already stores/);
});

test("the notes do not grow with an array, and their ranges are bounded", () => {
  const rows = (count) => Array.from({ length: count }, () => ({ days: [DAY, DAY], tags: new Set([DAY]) }));
  const notes = (value) => STRICT.pack([value], "it").payloads[0].metadata["raftoral-notes"];
  equal(notes(rows(100)).length, notes(rows(999)).length);
  for (const forms of [[[[[0, 1e15]], "-0"]], Array(99).fill([[[0, 1_000]], "-0"])]) {
    const packed = STRICT.pack([[5n, ...Array(999).fill(0)]], "it");
    packed.payloads[0].metadata["raftoral-notes"] = Buffer.from(JSON.stringify({ forms }));
    throws(() => STRICT.unpack(packed), /malformed/);
  }
});

test("a value that exhausts the stack has an error of its own", () => {
  const { TooDeep } = require("../../SDKs/TypeScript/dist/errors");
  for (const depth of [6_000, 100_000])
    throws(
      () =>
        stored(
          STRICT,
          Array(depth)
            .fill()
            .reduce((inner) => [inner], []),
        ),
      TooDeep,
    );
});

test("a replay sees the defaults that a schema has drawn within a map or a set", async () => {
  for (const finish of [(row) => row, Object.freeze]) {
    const markers = new Map();
    const pins = { pinned: (key) => markers.get(key), pin: (key, payload) => markers.set(key, payload) };
    const rows = (given) => new Set([...given].map(({ name }) => finish({ name, id: new Set([randomUUID()]) })));
    const schema = schemaOf((map) => new Map([...map].map(([key, given]) => [key, rows(given)])));
    const read = (name) => STRICT.validated(new Map([[7, new Set([{ [name]: 1 }, {}])]]), schema, "it", { pins, key: "input" });
    equal(await read("name"), await read("name"));
    await rejects(read("title"), /title is now dropped/);
  }
});

test("a state keeps the unknown fields of the values of a map", async () => {
  const app = appOf();
  const schema = schemaOf((map) => new Map([...map].map(([key, { count }]) => [key, { count }])));
  app.object("Box", () => new Map(), { schema }).method("do", async (ctx) => ctx.state.get("a").count++);
  const run = call(new Map([["a", { count: 1, added: DAY }]]));
  equal(await advance(run, app), undefined);
  const { state } = run.all("markerRecorded").find((one) => one.markerName === "raftoral/state").details;
  equal(STRICT.unpack(state), new Map([["a", { count: 2, added: DAY }]]));
});

test("the id of a call ignores the order of keys and items, and sees private fields", async () => {
  const idOf = async (value) => {
    const [run, app] = [new OneRun(), appOf((ctx) => ctx.child(method.of("key"), value), [Money, MONEY])];
    const method = app.object("Box", () => 0).method("do", async () => {});
    await advance(run, app);
    return run.all("startChildWorkflowExecutionInitiated")[0].workflowId;
  };
  const entries = Object.entries({ a: new Set([1, 2]), b: { c: 1, d: 2 } });
  equal(await idOf(new Map(entries)), await idOf(new Map(Object.entries({ b: { d: 2, c: 1 }, a: new Set([2, 1]) }))));
  equal(await idOf(DAY), await idOf(DAY.toJSON()));
  notEqual(await idOf(new Money(1)), await idOf(new Money(2)));
});

test("a state keeps its types for methods, runs and clients, and an id tells instances apart", async (context) => {
  const app = appOf(undefined, [Money, MONEY]);
  const boxes = app.object("Box", () => ({ paid: new Map() }));
  const body = async (ctx, day, money) => ctx.state.paid.set(day, new Set([money])).size;
  const pay = boxes.method("pay", body);
  const checked = boxes.method("checked", (ctx, money) => body(ctx, DAY, money), { schema: schemaOf((same) => same) });
  const read = app.function("read", (ctx) => ctx.read(boxes, "a"));
  context.after((await serve(app)).close);
  const first = pay.of("a").options({ id: "first" });
  equal([await first.call(DAY, new Money(1)), await first.call(DAY.toJSON(), new Money(1))], [1, 1]);
  await rejects(first.call(DAY, new Money(2)), IdInUse);
  const second = checked.of("a").options({ id: "second" });
  equal(await second.call(new Money(2)), 2);
  await rejects(second.call(new Money(3)), IdInUse);
  for (const { paid } of [await boxes.read("a"), await (await read.start()).result()]) {
    const entries = [...paid].flatMap(([day, [money]]) => [day, money.cents]);
    equal(entries, [DAY, 1, DAY, 2]);
  }
});
