// Which runs a worker keeps, and when it takes more. test_typescript_tools.py runs this file.

const { deepStrictEqual: equal, ok } = require("node:assert");
const { test } = require("node:test");
const { Step } = require("../../SDKs/TypeScript/dist/replay/operations");
const { Cache, entryFor } = require("../../SDKs/TypeScript/dist/worker/cache");

const OWN_STEP = { options: {} };
const FAR_STEP = { options: { queue: "far" } };
const later = () => performance.now() + 5_000;
const keysOf = (cache) => [...cache.entries.keys()].join("");

function entry(byteCount, step, more = {}) {
  const open = new Map(step ? [["step#1", Object.assign(Object.create(Step.prototype), step)]] : []);
  return { ...entryFor({ open }), byteCount, startedId: 3, ...more };
}

function filled(options, entries) {
  const cache = new Cache(options);
  for (const [key, one] of Object.entries(entries)) cache.put(key, one);
  return cache;
}

const many = (count, make) => Object.fromEntries(Array.from({ length: count }, (_, number) => [number, make()]));

test("histories and large values share one budget, and the last idle run stays", () => {
  const cache = new Cache({ cacheBytes: 100 });
  const sizes = { a: [40, 0], b: [0, 320], c: [10, 80], d: [1, 0], e: [500, 0] };
  const left = Object.entries(sizes).map(([key, [byteCount, largeByteCount]]) => {
    cache.put(key, entry(byteCount, undefined, { largeByteCount }));
    return keysOf(cache);
  });
  equal(left, ["a", "ab", "abc", "bcd", "e"]);
});

test("runs at work stay, and leave half of the budget and all of the count to idle ones", () => {
  const working = { x: entry(900, OWN_STEP), y: entry(900, OWN_STEP), z: entry(900, OWN_STEP) };
  equal(keysOf(filled({ cacheBytes: 100 }, { a: entry(25), b: entry(25), c: entry(25), ...working })), "bcxyz");
  equal(keysOf(filled({ cache: 2 }, { a: entry(1), b: entry(1), c: entry(1), ...working })), "bcxyz");
  equal(keysOf(filled({ cache: 0 }, { a: entry(1), ...working })), "");
});

test("a run stays while an attempt uses it, but makes no worker full for long", () => {
  const entries = { a: entry(90, OWN_STEP), b: entry(90, OWN_STEP), c: entry(90, OWN_STEP), d: entry(90, FAR_STEP) };
  const cache = filled({ cacheBytes: 100 }, entries);
  cache.tick(0, [{ step: entries.d }]);
  ok(keysOf(cache) === "abcd" && cache.pollCount(false) === 0);
  cache.tick(later(), [{ step: entries.a }, { step: entries.d }]);
  ok(keysOf(cache) === "acd" && cache.pollCount(false) > 0);
  cache.hold("c");
  cache.put("e", entry(90));
  equal(keysOf(cache), "acde");
  cache.tick(later(), []);
  equal(cache.entries.size, 1);
});

test("a full worker polls its sticky queue, and the shared one once at each tick", () => {
  for (const [options, count, byteCount] of [
    [{ cacheBytes: 100 }, 2, 900],
    [{ cache: 1, slots: 1 }, 900, 1],
    [{ cache: 1_200 }, 1_080, 1],
    [{ slots: 1_200 }, 1_080, 1],
  ]) {
    const entries = many(count, () => entry(byteCount, OWN_STEP));
    const cache = filled(options, entries);
    equal([cache.pollCount(false), cache.pollCount(false, true), cache.pollCount(true) > 0], [0, 1, true]);
    cache.beginTask("0", cache.take("0"));
    equal([cache.pollCount(false), cache.pollCount(false, true)], [0, 1]);
    cache.endTask("0");
    ok(cache.pollCount(false) > 0);
  }
});

test("parents, steps in other queues and failed steps make no worker full", () => {
  for (const step of [undefined, FAR_STEP, OWN_STEP]) {
    const entries = many(9, () => entry(90, step));
    const cache = filled({ cacheBytes: 100 }, entries);
    if (step === OWN_STEP) for (const key in entries) cache.rest(key);
    equal(cache.pollCount(false), 50);
  }
});

test("each poll claims the size of the recent replays, and those hold all polls back", () => {
  const cache = new Cache({ cacheBytes: 100 });
  const counts = [..."abcde"].map((key) => {
    cache.beginTask(key, entry(10, undefined, { startedId: 0 }));
    return [cache.pollCount(true), cache.pollCount(false, true)].join();
  });
  equal(counts, ["4,4", "3,3", "2,2", "1,1", "0,0"]);
  for (const key of "abcde") cache.endTask(key);
  equal(cache.pollCount(false), 5);
  for (let count = 0; count < 20; count++) cache.tick(0, []);
  equal(cache.pollCount(false), 50);
});
