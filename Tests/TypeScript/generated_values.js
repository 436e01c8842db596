// Random values of JavaScript's built-in types, each with what must come back. test_generated_values.py runs it.

const assert = require("node:assert/strict");
const { createHash } = require("node:crypto");
const { readFileSync } = require("node:fs");
const { decode, encode } = require("../../SDKs/TypeScript/dist/wire/protobuf");
const { Rules, withoutNotes } = require("../../SDKs/TypeScript/dist/values/rules");
const { FORMAT_1, FORMAT_2 } = require("./rules");

let drawCount = 0;
const bytes = () => createHash("sha256").update(String(drawCount++)).digest();
const below = (bound) => bytes().readUInt32BE() % bound;
const pick = (choices) => choices[below(choices.length)];
const [KEPT, LOSSY, REFUSED] = [0, 1, 2];
const kept = (value) => ({ value, expected: value, verdict: KEPT });
const TEXTS = ["", "a", "7", "#0", "NaN", "__proto__", "constructor", '\\"', "\\", "ü😀", "\ud83d", ":12345678901234567891"];

class Money {
  cents = 5;
}

class Box {
  constructor(content) {
    this.content = content;
  }
}

class Rounded {
  amount = 1.5;
}

const SERIALIZERS = [
  { type: Box, name: "Box", dump: ({ content }) => [content], load: ([content]) => new Box(content) },
  { type: Rounded, name: "Rounded", dump: () => 2, load: (amount) => Object.assign(new Rounded(), { amount }) },
];
const [LENIENT, STRICT] = [false, true].map((isStrict) => new Rules(4, isStrict, SERIALIZERS));
const date = () => new Date(below(2 ** 32) * 1_001 - 2 ** 40);
const converted = (value, expected) => ({ value, expected, verdict: KEPT, isConverted: true });

// Python has the same types.
const SHARED = [
  () => kept(pick([true, false, 0, -0, -7, 0.1, 2 ** 53, 2 ** 60, 1e21, NaN, Infinity, -Infinity])),
  () => kept(bytes().readDoubleBE()),
  () => kept(pick(TEXTS)),
  () => kept(pick([1n, -1n]) * (10n ** 18n + BigInt(below(1e9)) * 10n + 1n)),
  () => kept(Buffer.from([255, ...bytes().subarray(0, below(4))])),
];
const OWN = [
  ...SHARED,
  () => kept(date()),
  () => kept(pick([date(), new Date(8.64e15), new Date(-8.64e15)])),
  () => kept(pick([null, undefined, 0n, 5n, 1152921504606847000n, 10n ** 400n, { type: "Buffer", data: [1] }, { base64: "" }])),
  () => kept(pick([Buffer.from("hello"), Buffer.alloc(0), new Uint8Array(bytes()).subarray(3, 6)])),
  () =>
    pick([
      converted(new URL("http://127.0.0.1/"), "http://127.0.0.1/"),
      converted({ toJSON: () => [1n] }, [1n]),
      converted(Object.create(null), {}),
      converted(new Array(1), [undefined]),
      { value: new Rounded(), expected: SERIALIZERS[1].load(2), verdict: LOSSY },
      { value: new (class Day extends Date {})(5), expected: new Date(5), verdict: LOSSY },
      { value: new (class Stock extends Map {})(), expected: new Map(), verdict: LOSSY },
      { value: Object.assign(new Set(), { note: 1 }), expected: new Set(), verdict: LOSSY },
      { value: new Date(NaN), expected: null, verdict: LOSSY },
      { value: new Money(), expected: { cents: 5 }, verdict: LOSSY },
      { value: /a/.exec("a"), expected: ["a"], verdict: LOSSY },
      { value: { [Symbol("key")]: 1 }, expected: {}, verdict: LOSSY },
      { value: pick([new WeakMap(), /a/, new Error("a"), Symbol("a"), Object(1)]), verdict: REFUSED },
      { value: pick([pick, Promise.resolve(), new Float32Array(1), new ArrayBuffer(1), [].values()]), verdict: REFUSED },
    ]),
];

const JSON_KINDS = ["leaf", "array", "object"];
const KINDS = [...JSON_KINDS, "rows", "Map", "Set", "Box"];

function generate(leaves, kinds = JSON_KINDS, depth = 3) {
  const kind = depth ? pick(kinds) : "leaf";
  if (kind === "leaf") return pick(leaves)();
  const keys = [...new Set(Array.from({ length: below(4) }, () => pick(TEXTS)))];
  let parts = keys.map(() => generate(leaves, kinds, depth - 1));
  // Neighbours with equal forms share them.
  if (kind === "rows") parts = parts.flatMap((part) => Array(1 + below(3)).fill(part));
  const join = (side) => {
    const items = parts.map((part) => part[side]);
    if (kind === "array" || kind === "rows") return items;
    if (kind === "Box") return new Box(items);
    if (kind === "Set") return new Set(items.map((item) => [item]));
    if (kind === "Map") return new Map(items.map((item, index) => [index % 2 ? keys[index] : [index, item], item]));
    const entries = keys.map((key, index) => [key, items[index]]);
    return Object.fromEntries(entries.filter(([, item]) => side === "value" || item !== undefined));
  };
  const isConverted = parts.some((part) => part.isConverted || (kind === "object" && part.value === undefined));
  const verdict = Math.max(kind === "Box" && isConverted ? LOSSY : KEPT, ...parts.map((part) => part.verdict));
  return { value: join("value"), expected: join("expected"), verdict, isConverted };
}

const written = (rules, value) => encode("Payloads", rules.pack([value], "it")).toString("hex");
const payloads = (hex) => decode("Payloads", Buffer.from(hex, "hex"));

function check({ value, expected, verdict }) {
  for (const rules of [LENIENT, STRICT]) {
    if (verdict >= (rules === STRICT ? LOSSY : REFUSED)) assert.throws(() => written(rules, value), /cannot be stored.*: value/);
    else assert.deepEqual(rules.unpack(payloads(written(rules, value))), expected);
  }
  let released;
  try {
    released = written(FORMAT_1, value);
  } catch {
    return;
  }
  // The keys of children follow from these bytes.
  for (const rules of [FORMAT_2, new Rules(3, false), new Rules(4, false)])
    assert.equal(encode("Payloads", withoutNotes(payloads(written(rules, value)))).toString("hex"), released);
}

const [mode, count] = process.argv.slice(2);
const lines = readFileSync(0, "utf8").split("\n");
if (mode === "echo") console.log(lines.map((line) => written(STRICT, STRICT.unpack(payloads(line)))).join("\n"));
for (let index = 0; index < Number(count); index++) {
  if (mode === "check") check(generate(OWN, KINDS));
  else if (mode === "send") console.log(written(STRICT, generate(SHARED).value));
  else assert.deepEqual(STRICT.unpack(payloads(lines[index])), generate(SHARED).expected);
}
