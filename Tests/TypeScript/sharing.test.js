// What calls share in order to save work. test_typescript_tools.py runs this file.

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { policyOf } = require("../../SDKs/TypeScript/dist/replay/policies");
const { convert } = require("../../SDKs/TypeScript/dist/wire/codec");
const { decode, encode } = require("../../SDKs/TypeScript/dist/wire/protobuf");
const { textOf } = require("../../SDKs/TypeScript/dist/wire/recent");
const { Roster } = require("../../SDKs/TypeScript/dist/wire/tables");
const { pack, unpack } = require("../../SDKs/TypeScript/dist/wire/values");

const TASK = "PollActivityTaskQueueResponse";

test("texts that end alike stay apart", () => {
  for (let number = 0; number < 1 << 16; number++) {
    const data = Buffer.of(number >> 8, number, 1, 2, 3, 4, 5, 6);
    for (const start of [0, 0, 1]) assert.equal(textOf(data, start), data.toString("utf8", start));
  }
});

test("a merged field changes no other task", () => {
  const [first, second] = ["a", "b"].map((type) => encode(TASK, { retryPolicy: { nonRetryableErrorTypes: [type] } }));
  const typesOf = (...parts) => decode(TASK, Buffer.concat(parts), true).retryPolicy.nonRetryableErrorTypes;
  assert.deepEqual([typesOf(first), typesOf(first, second), typesOf(first)], [["a"], ["a", "b"], ["a"]]);
});

test("a codec that overwrites metadata changes no other task", async () => {
  const data = encode(TASK, { input: pack(7) });
  const [task, other] = [decode(TASK, Buffer.from(data), true), decode(TASK, data, true)];
  await convert(TASK, task, { decode: (all) => all.filter((one) => one.metadata.encoding.fill(0)) }, "decode");
  assert.equal(unpack(other.input), 7);
});

test("each choice gives another policy, and old ones are forgotten", () => {
  const spans = { timeout: 5, backoff: 5, backoffMax: 5, lease: 5 };
  const choices = Object.entries({ ...spans, attempts: 2, queue: "mail", onMaxAttempts: "fail", hasOwnTimeout: true });
  const hexOf = (message) => encode("ScheduleActivityTaskCommandAttributes", message).toString("hex");
  const plain = policyOf({});
  for (const [name, value] of [...choices, ...choices]) {
    const shared = policyOf({ [name]: value });
    assert.equal(hexOf({ shared }), hexOf(shared.fields));
    assert.notEqual(hexOf({ shared }), hexOf(plain.fields));
  }
  assert.equal(policyOf({}), plain);
  for (let attempts = 100; attempts < 132; attempts++) policyOf({ attempts });
  assert.notEqual(policyOf({}), plain);
});

test("a roster keeps its order while members leave", () => {
  const [roster, members] = [new Roster(), [0, 1, 2, 3, 4].map((id) => ({ id }))];
  for (const member of members) roster.add(member);
  const walk = roster[Symbol.iterator]();
  assert.equal(walk.next().value, members[0]);
  for (const id of [0, 2, 4, 2]) roster.delete(members[id]);
  for (const rest of [walk, roster]) assert.equal(Array.from(rest, ({ id }) => id).join(), "1,3");
  assert.equal(roster.size, 2);
});
