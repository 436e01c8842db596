// Random values of JavaScript's built-in types, each with what must come back. test_generated_values.py runs it.

const assert = require("node:assert/strict");
const { createHash } = require("node:crypto");
const { readFileSync } = require("node:fs");
const { decode, encode } = require("../../SDKs/TypeScript/dist/wire/protobuf");
const { FORMAT_1, LENIENT, STRICT, withoutNotes } = require("../../SDKs/TypeScript/dist/wire/rules");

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
  () => kept(pick([null, undefined, 0n, 5n, 1152921504606847000n, 10n ** 400n, { type: "Buffer", data: [1] }, { base64: "" }])),
  () => kept(pick([Buffer.from("hello"), Buffer.alloc(0), new Uint8Array(bytes()).subarray(3, 6)])),
  () =>
    pick([
      { value: new Date(0), expected: "1970-01-01T00:00:00.000Z", verdict: KEPT },
      { value: new URL("http://127.0.0.1/"), expected: "http://127.0.0.1/", verdict: KEPT },
      { value: { toJSON: () => [1n] }, expected: [1n], verdict: KEPT },
      { value: Object.create(null), expected: {}, verdict: KEPT },
      { value: new Array(1), expected: [undefined], verdict: KEPT },
      { value: new Date(NaN), expected: null, verdict: LOSSY },
      { value: new Money(), expected: { cents: 5 }, verdict: LOSSY },
      { value: /a/.exec("a"), expected: ["a"], verdict: LOSSY },
      { value: { [Symbol("key")]: 1 }, expected: {}, verdict: LOSSY },
      { value: pick([new Map(), new Set(), new WeakMap(), /a/, new Error("a"), Symbol("a"), Object(1)]), verdict: REFUSED },
      { value: pick([pick, Promise.resolve(), new Float32Array(1), new ArrayBuffer(1), [].values()]), verdict: REFUSED },
    ]),
];

function generate(leaves, depth = 3) {
  const kind = depth ? pick(["leaf", "array", "object"]) : "leaf";
  if (kind === "leaf") return pick(leaves)();
  const keys = [...new Set(Array.from({ length: below(4) }, () => pick(TEXTS)))];
  const parts = keys.map(() => generate(leaves, depth - 1));
  const join = (side) => {
    if (kind === "array") return parts.map((part) => part[side]);
    const entries = keys.map((key, index) => [key, parts[index][side]]);
    return Object.fromEntries(entries.filter(([, item]) => side === "value" || item !== undefined));
  };
  return { value: join("value"), expected: join("expected"), verdict: Math.max(KEPT, ...parts.map((part) => part.verdict)) };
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
  assert.equal(encode("Payloads", withoutNotes(payloads(written(LENIENT, value)))).toString("hex"), released);
}

const [mode, count] = process.argv.slice(2);
const lines = readFileSync(0, "utf8").split("\n");
if (mode === "echo") console.log(lines.map((line) => written(STRICT, STRICT.unpack(payloads(line)))).join("\n"));
for (let index = 0; index < Number(count); index++) {
  if (mode === "check") check(generate(OWN));
  else if (mode === "send") console.log(written(STRICT, generate(SHARED).value));
  else assert.deepEqual(STRICT.unpack(payloads(lines[index])), generate(SHARED).expected);
}
