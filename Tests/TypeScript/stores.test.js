// The examples of docs/functions/large-values.md, and the bounds of transfers. test_stores.py runs it.

const assert = require("node:assert/strict");
const { once } = require("node:events");
const { readFileSync, writeFileSync } = require("node:fs");
const { createServer } = require("node:http");
const { resolve } = require("node:path");
const { buffer } = require("node:stream/consumers");
const { test } = require("node:test");
const { setImmediate: nextIteration } = require("node:timers/promises");
const { transpile } = require("/usr/share/nodejs/typescript");
const { Budget } = require("../../SDKs/TypeScript/dist/wire/budget");
const { newName } = require("../../SDKs/TypeScript/dist/wire/references");
const { openStore } = require("../../SDKs/TypeScript/dist/wire/stores");
const { Cache } = require("../../SDKs/TypeScript/dist/worker/cache");
const { LargeValues } = require("../../SDKs/TypeScript/dist/worker/large");

test("the example works with its store", async (t) => {
  const source = readFileSync(`${__dirname}/../../Examples/Functions/guide/large-values.ts`, "utf8");
  writeFileSync("example.js", transpile(source, { module: "commonjs", target: "es2022" }));
  const { main, httpStore } = require(resolve("example.js"));
  const objects = new Map();
  const server = createServer(async (request, response) => {
    if (request.method === "PUT") objects.set(request.url, await buffer(request));
    response.writeHead(objects.has(request.url) ? 200 : 404, { connection: "close" });
    response.end(request.method === "GET" ? objects.get(request.url) : undefined);
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const store = httpStore(`http://127.0.0.1:${server.address().port}`);
  const log = t.mock.method(console, "log", () => {});
  await main(store);
  assert.deepEqual(log.mock.calls[0].arguments, [3_000_000]);
  assert.equal(await store.get(newName()), undefined);
});

test("a wrong store is refused, and a folder never overwrites", async () => {
  for (const wrong of ["", "unmounted", "http://127.0.0.1/values", {}, null]) assert.throws(() => openStore(wrong), /store/);
  const [store, name] = [openStore("."), newName()];
  await store.put(name, Buffer.from("first"));
  await assert.rejects(store.put(name, Buffer.from("second")), /EEXIST/);
  assert.equal(String(await store.get(name)), "first");
});

test("large runs evict only each other", () => {
  const cache = new Cache();
  const left = Object.entries({ a: 0, b: 300, c: 200, d: 100, e: 600, f: 0 }).map(([name, size]) => {
    cache.put(name, { byteCount: 0, largeByteCount: size << 20 });
    return [...cache.entries.keys()].join("");
  });
  assert.deepEqual(left, ["a", "ab", "abc", "acd", "ae", "aef"]);
});

test("a worker bounds its downloads and what it keeps", async () => {
  const [budget, large, sizes] = [new Budget(256), new LargeValues(), [100, 100, 400, 100]];
  const used = await Promise.all(sizes.map((size) => budget.spend(size, () => nextIteration(budget.used))));
  assert.deepEqual(used, [200, 200, 400, 100]);
  for (const [index, size] of sizes.entries()) large.keep(index, { byteCount: size << 20 });
  assert.deepEqual([...large.kept.keys()], [2, 3]);
  large.expire(performance.now() + 600_001);
  assert.equal(large.kept.size, 0);
});
