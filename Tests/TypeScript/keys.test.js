// The ids of steps, and the keys that follow from them. A new worker replays the history for each workflow task.

const { deepStrictEqual: equal, match, notStrictEqual: differs } = require("node:assert");
const { test } = require("node:test");
const { App, Failed } = require("raftoral");
const { pack, put } = require("../../SDKs/TypeScript/dist/wire/values");
const { OneRun } = require("./one_run");

// Python's `uuid.uuid5` has computed these keys by the formulas in docs/internals/formats.md.
const FIRST_KEY = "1afcea7d-a5db-521b-b7c5-5f285b39e6da";
const KEY_OF_17 = "ae6ef996-d80e-5b40-b0e0-13618cb638b7";
const UNDO_KEY_OF_17 = "98d5551d-6334-5984-91bd-4794d9259958";
const [SEED, SEEDED_KEY] = ["0b9d3c1e-6a57-4f42-9c18-7d2e5a4b8f60", "e5592818-2252-5baa-b170-c980b4256f91"];

const charge = (ctx, id, options) => ctx.step("charge", () => id, { id, ...options });
const charges = (ids) => (ctx) => Promise.all(ids.map((id) => charge(ctx, id)));
const undo = () => {};

/** Returns the keys of the open steps, or the message of a stall. */
async function keys(run, body, options = {}) {
  const app = new App("queue", options);
  app.function("main", (ctx) => ctx.onQuery("seen", () => null) ?? body(ctx));
  run.deploy(app);
  const { stall } = await run.task();
  return stall?.message ?? run.openSteps().map((step) => run.keyOf(step));
}

test("a key follows from the run, the name and the id, and the name stays the activity's type", async () => {
  for (const id of [17, "17", 17n]) {
    const run = new OneRun();
    equal((await keys(run, charges(["other", id])))[1], KEY_OF_17);
    const { activityId, activityType, input } = run.openSteps()[1];
    equal([activityId, activityType.name, String(input.payloads[0].metadata.id)], ["charge#2", "charge", "17"]);
  }
});

test("without an id, only the first step of a name has a key", async () => {
  equal(await keys(new OneRun(), charges([undefined, undefined])), [FIRST_KEY, undefined]);
  equal(await keys(new OneRun(), charges([17, undefined])), [KEY_OF_17, undefined]);
});

test("the steps of ctx.now and ctx.read take no id, so a middleware can read all their keys", async () => {
  const accounts = new App("other").remoteObject("Account", { queue: "bank" });
  const body = (ctx) => Promise.all([1, 2].flatMap(() => [ctx.now(), ctx.read(accounts, "ada")]));
  equal(new Set((await keys(new OneRun(), body)).filter(Boolean)).size, 4);
});

test("keys go by position if the app is not strict, and in stored runs even despite ids", async () => {
  const [first, second] = await keys(new OneRun(), charges([undefined, undefined]), { strict: false });
  equal([first, typeof second], [FIRST_KEY, "string"]);
  equal(await keys(new OneRun(), charges([17]), { strict: false }), [KEY_OF_17]);
  for (const flags of [[1], [2]]) {
    const run = OneRun.stored(flags);
    equal(await keys(run, charges([17, 17])), [first, second]);
    equal(Object.keys(run.openSteps()[0].input.payloads[0].metadata), ["encoding"]);
  }
});

test("the same name and id twice stall the run, although the code catches that", async () => {
  const twice = async (ctx) => charges([17, "17"])(ctx);
  match(
    await keys(new OneRun(), (ctx) => twice(ctx).catch(() => {})),
    /two steps 'charge' have the id "17".*remove the duplicates/,
  );
  equal((await keys(new OneRun(), (ctx) => Promise.all([charge(ctx, 17), ctx.step("ship", undo, { id: 17 })]))).length, 2);
});

test("an id that is no text or integer is refused, and an activity takes none", async () => {
  for (const id of ["", null, 1.5, 2 ** 53, NaN, true, {}, [1]])
    match(await keys(new OneRun(), charges([id])), /the id of the step/);
  match(await keys(new OneRun(), (ctx) => ctx.activity("ship", [], { queue: "other", id: 1 })), /takes no id/);
});

test("long and malformed ids and names stay apart, in any order", async () => {
  const texts = ["\ud83c", "\ud83d", "\ufffd", "a#1", ...[1, 2].map((end) => "🎉".repeat(300) + end)];
  const body = (ids) => (ctx) => Promise.all(texts.flatMap((name) => ids.map((id) => ctx.step(name, undo, { id }))));
  const run = new OneRun();
  const first = await keys(run, body(texts));
  equal(new Set(first).size, texts.length ** 2);
  equal(await keys(run, body([...texts].reverse())), first);
});

test("a deploy that adds or removes ids keeps the keys of scheduled steps, and gives one to a step that had none", async () => {
  const [plain, marked] = [new OneRun(), new OneRun()];
  await keys(plain, charges([undefined, undefined]));
  equal(await keys(plain, charges([16, 17])), [FIRST_KEY, KEY_OF_17]);
  const before = await keys(marked, charges([16, 17]));
  equal(await keys(marked, charges([undefined, undefined])), before);
});

test("a step never takes the place or the key of another id", async () => {
  const run = new OneRun();
  await keys(run, charges([16, 17]));
  match(
    await keys(run, charges([16, 18])),
    /records charge#2 with the id "17", but the function waits for charge#3 with the id "18"/,
  );
  match(await keys(run, charges([15, 16, 17])), /without charge#3 with the id "15"/);
  match(await keys(run, charges([undefined, 16])), /two steps 'charge' have the id "16"/);
});

test("steps replay in another order although limits have kept some back", async () => {
  const [run, ids] = [new OneRun(), Array.from({ length: 1_002 }, (_, id) => id)];
  const first = await keys(run, charges(ids));
  equal(await keys(run, charges(ids.reverse())), first);
});

test("each update counts its own names and ids", async () => {
  const run = new OneRun();
  const body = (ctx) => ctx.onUpdate("pay", charges([undefined, 17]), { context: true }) ?? ctx.receive("end");
  await keys(run, body);
  for (const updateId of ["ann", "bob"])
    run.add("workflowExecutionUpdateAdmitted", { request: { meta: { updateId }, input: { name: "pay" } } });
  equal(new Set([...(await keys(run, body)), FIRST_KEY, KEY_OF_17, undefined]).size, 7);
});

test("compensations always have keys, and a bound one inherits the id of its step", async () => {
  const block = (ids) => async (ctx) => {
    await Promise.all(ids.map((id) => charge(ctx, id, { undo })));
    throw new Failed("sold out");
  };
  for (const [ids, replayed] of [
    [
      [16, 17],
      [16, 17],
    ],
    [
      [16, 17],
      [17, 16],
    ],
    [
      [undefined, undefined],
      [undefined, undefined],
    ],
  ]) {
    const [run, found] = [new OneRun(), new Map()];
    const charged = await keys(run, (ctx) => ctx.saga(block(ids)));
    for (const _ of ids) {
      for (const step of run.openSteps()) run.complete(step, null);
      const [key] = await keys(run, (ctx) => ctx.saga(block(replayed)));
      found.set(run.keyOf(run.openSteps()[0], "undone"), key);
    }
    equal(new Set(found.keys()), new Set(charged));
    equal(new Set([...found.values(), ...charged, undefined]).size, ids[0] ? 5 : 4);
    if (ids[0]) equal(found.get(KEY_OF_17), UNDO_KEY_OF_17);
  }
});

test("only the first run of a chain, without a parent, derives its keys from the seed and its request", async () => {
  const start = { input: pack("ada", 5), header: { fields: { "raftoral-seed": put(SEED) } } };
  const keyOf = async (changes, workflowId = "run") =>
    (await keys(new OneRun([], workflowId, { ...start, ...changes }), charge))[0];
  equal(await keyOf({}), SEEDED_KEY);
  equal(await keyOf({ originalExecutionRunId: SEED }), SEEDED_KEY);
  differs(await keyOf({ input: pack("ada", 6) }), SEEDED_KEY);
  differs(await keyOf({}, "other"), SEEDED_KEY);
  equal(await keyOf({ header: { fields: { "raftoral-seed": put(undefined) } } }), FIRST_KEY);
  equal(await keyOf({ continuedExecutionRunId: SEED }), FIRST_KEY);
  equal(await keyOf({ parentWorkflowExecution: { workflowId: "parent" } }), FIRST_KEY);
  equal(await keys(OneRun.stored([2], "run", start), charge), [FIRST_KEY]);
});

test("the keys of a seed do not depend on how a client has written its JSON", async () => {
  const keyOf = async (text) => {
    const input = { payloads: [{ ...put(0), data: Buffer.from(text) }] };
    return (await keys(new OneRun([], "run", { input, header: { fields: { "raftoral-seed": put(SEED) } } }), charge))[0];
  };
  const key = await keyOf('{"a":[{"10":1,"9":2,"x":"é"}],"b":100}');
  equal(await keyOf(' { "b": 1.0e2, "a": [ {"x": "\\u00e9", "9": 2, "10": 1} ] }'), key);
  differs(await keyOf('{"a":[{"10":2,"9":1,"x":"é"}],"b":100}'), key);
});

test("a run that a reset has marked keeps the keys of format 2, with and without ids", async () => {
  const stored = await keys(OneRun.stored([2], "run"), charges([1, 2]));
  for (const ids of [
    [1, 2],
    [undefined, undefined],
  ]) {
    const run = new OneRun([], "run", { header: { fields: { "raftoral-seed": put("positional") } } });
    equal(await keys(run, charges(ids)), stored);
  }
  equal(new Set(stored).size, 2);
});
