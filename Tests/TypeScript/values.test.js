// What the generated values do not reach: schemas that draw or change, codecs, and two copies of the errors.

const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const { test } = require("node:test");
const { convert } = require("../../SDKs/TypeScript/dist/wire/codec");
const { FORMAT_1, FORMAT_2, FORMAT_3, LENIENT, STRICT } = require("./rules");

/** As Zod's array of objects: it drops unknown keys, and calls a function for each absent one. */
function schemaOf(defaults) {
  const read = (row) => Object.fromEntries(Object.entries(defaults).map(([key, draw]) => [key, row[key] ?? draw()]));
  return { "~standard": { validate: (rows) => ({ value: rows.map(read).map(Object.freeze) }) } };
}

for (const rules of [FORMAT_2, LENIENT, STRICT]) {
  test(`a replay sees the defaults that the run saw, or stalls (flags: ${rules.flags})`, async () => {
    const markers = new Map();
    const pins = { isReplaying: false, pinned: (key) => markers.get(key), pin: (key, payload) => markers.set(key, payload) };
    const read = (fields) => rules.validated([{ count: 5, unknown: 1 }, {}], schemaOf(fields), "it", { pins, key: "input" });
    let now = 0;
    const drawn = { id: randomUUID, at: () => new Date(now) };
    const fields = { ...drawn, count: () => 1 };
    const seen = await read(fields);
    pins.isReplaying = true;
    now++;
    assert.deepEqual(await read(fields), seen);
    assert.deepEqual((await read({ ...fields, added: () => 2 }))[1], { ...seen[1], added: 2 });
    assert.equal((await read({ ...drawn, count: () => 2 }))[1].count, rules === FORMAT_2 ? 2 : 1);
    await assert.rejects(read({ ...fields, added: randomUUID }), /value\[0\].added is new/);
    await assert.rejects(read({ ...drawn, priority: () => 1 }), /value\[0\].count is now dropped/);
  });
}

test("a run stalls if a renamed field takes a key that the run has not seen", async () => {
  const markers = new Map();
  const pins = { pinned: (key) => markers.get(key), pin: (key, payload) => markers.set(key, payload) };
  const read = (name) => STRICT.validated([{ count: 5 }], schemaOf({ [name]: () => 1 }), "it", { pins, key: "input" });
  await read("quantity");
  await assert.rejects(read("count"), /now takes 'count'/);
});

test("a replay may drop a stored field that holds its constant default, but no other", async () => {
  const older = { count: () => 1 };
  for (const [language, draw, isSafe] of [
    ["en", () => "en", true],
    ["de", () => "en", false],
    ["2030-01-02", () => "2030-01-02", false],
  ]) {
    const markers = new Map();
    const pins = { pinned: (key) => markers.get(key), pin: (key, payload) => markers.set(key, payload) };
    const read = (fields) => STRICT.validated([{ count: 5, language }], schemaOf(fields), "it", { pins, key: "input" });
    await read({ ...older, language: draw });
    pins.isReplaying = true;
    if (isSafe) assert.deepEqual(await read(older), [{ count: 5 }]);
    else await assert.rejects(read(older), /language is now dropped/);
  }
});

test("notes pass a codec that drops metadata", async () => {
  const reverse = (encoding) => (payloads) =>
    payloads.map(({ data }) => ({ metadata: { encoding: Buffer.from(encoding) }, data: Buffer.from(data).reverse() }));
  const codec = { encode: reverse("binary/reversed"), decode: reverse("json/plain") };
  const packed = STRICT.pack([{ hidden: 5n }, 7], "it");
  await convert("Payloads", packed, codec, "encode");
  assert.doesNotMatch(Object.values(packed.payloads[0].metadata).join(), /hidden/);
  assert.throws(() => STRICT.unpack(packed), /the codec that wrote it/);
  await convert("Payloads", packed, codec, "decode");
  assert.deepEqual(STRICT.unpackAll(packed), [{ hidden: 5n }, 7]);
});

test("a run of release 0.7 keeps the long numbers that it has read, and those that it writes stay numbers", () => {
  const unnoted = FORMAT_1.pack([[2 ** 60]], "it");
  assert.deepEqual([FORMAT_3.unpack(unnoted), STRICT.unpack(unnoted)], [[2 ** 60], [1152921504606847000n]]);
  assert.deepEqual(STRICT.unpack(FORMAT_3.pack([[2 ** 60]], "it")), [2 ** 60]);
});

test("a circular reference is refused with its path and its own remedy", () => {
  const cart = { orders: [] };
  cart.orders.push(cart);
  assert.throws(() => LENIENT.pack([cart], "it"), /value.orders\[0\]: it is a circular reference. Replace/);
});

test("notes that do not fit their data are refused", () => {
  for (const notes of ["{", '{"forms":[[["__proto__","a"],"number"]]}', '{"forms":[[["a"],"new"]]}']) {
    const packed = STRICT.pack([{ a: 5n }], "it");
    packed.payloads[0].metadata["raftoral-notes"] = Buffer.from(notes);
    assert.throws(() => STRICT.unpack(packed), /malformed/);
  }
});

test("the errors of a second copy of the package are the same", () => {
  const path = require.resolve("../../SDKs/TypeScript/dist/errors");
  const first = require(path);
  delete require.cache[path];
  const second = require(path);
  class Declined extends second.Failed {}
  assert.notEqual(first.Failed, second.Failed);
  assert.ok(first.intended(new Declined()) instanceof Declined && new second.TimedOut() instanceof first.TimedOut);
  for (const other of [new first.Failed(), null, "text"])
    assert.ok(!(other instanceof Declined || other instanceof first.TimedOut));
  assert.equal(new Declined().type, "Declined");
});
