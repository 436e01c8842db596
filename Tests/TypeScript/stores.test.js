// The examples of docs/functions/large-values.md, and the bounds of transfers. test_stores.py runs it.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { lookup } = require("node:dns/promises");
const { once } = require("node:events");
const { closeSync, existsSync, mkdirSync, openSync, readFileSync, rmSync, statSync, writeFileSync } = require("node:fs");
const { open } = require("node:fs/promises");
const { createServer } = require("node:http");
const { dirname, resolve } = require("node:path");
const { buffer } = require("node:stream/consumers");
const { test } = require("node:test");
const { setImmediate: nextIteration } = require("node:timers/promises");
const { transpile } = require("/usr/share/nodejs/typescript");
const { Budget } = require("../../SDKs/TypeScript/dist/wire/budget");
const { newName } = require("../../SDKs/TypeScript/dist/wire/references");
const { openStore } = require("../../SDKs/TypeScript/dist/wire/stores");
const { Transfers } = require("../../SDKs/TypeScript/dist/wire/transfers");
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

test("a folder syncs each object with its day, and each new day with the store", async (t) => {
  const handle = await open(".");
  await handle.close();
  const synced = [];
  t.mock.method(Object.getPrototypeOf(handle), "sync", async function () {
    synced.push((await this.stat()).ino);
  });
  mkdirSync("syncs");
  const store = openStore("syncs");
  const put = async (name, ...paths) => {
    await store.put(name, Buffer.of(1));
    assert.deepEqual(
      synced.splice(0),
      [...paths, name, dirname(name)].map((path) => statSync(`syncs/${path}`).ino),
    );
  };
  await put("monday/a", "monday", ".");
  await put("monday/b");
  rmSync("syncs/monday", { recursive: true });
  await put("monday/c", "monday", ".");
  mkdirSync("syncs/tuesday");
  await put("tuesday/d", "tuesday", ".");
});

test("only a folder may be unable to sync", async (t) => {
  const handle = await open(".");
  await handle.close();
  const sync = t.mock.method(Object.getPrototypeOf(handle), "sync");
  const put = (isFolder, code) => {
    sync.mock.mockImplementation(async function () {
      if ((await this.stat()).isDirectory() === isFolder) throw Object.assign(new Error("no sync"), { code });
    });
    return openStore(".").put(newName(), Buffer.of(1));
  };
  await put(true, "EINVAL");
  await assert.rejects(put(true, "EIO"), /no sync/);
  await assert.rejects(put(false, "EINVAL"), /no sync/);
});

test("a folder that hangs leaves threads free, and transfers that are given up do not pile up", { timeout: 60_000 }, async () => {
  // To open a named pipe blocks, as on a network file system that does not answer.
  const [pipe, late] = [newName(), newName()];
  mkdirSync(dirname(pipe), { recursive: true });
  execFileSync("mkfifo", [pipe]);
  const giveUp = async (work) => {
    const transfers = new Transfers({ store: openStore(".") });
    const ended = Promise.allSettled(Array.from({ length: 8 }, () => work(transfers)));
    await nextIteration();
    transfers.isClosed = true;
    for (const { reason } of await ended) assert.equal(reason.code, "CANCELLED");
  };
  const effort = { patience: 0 };
  await giveUp((own) => own.download({ name: pipe, size: 1 }, effort));
  await giveUp((own) => own.retry("upload", 1, effort, (signal) => own.settings.store.put(late, Buffer.of(1), signal)));
  assert.equal((await lookup("localhost", 4)).address, "127.0.0.1");
  const writer = openSync(pipe, "r+");
  rmSync(pipe);
  closeSync(writer);
  await openStore(".").put(newName(), Buffer.of(1));
  assert.ok(!existsSync(late));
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
