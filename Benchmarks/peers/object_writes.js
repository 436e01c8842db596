// The calls of object_writes.py.
const { App } = require("raftoral");
const { serveJobs } = require("./load.js");

const app = new App("counters");
const counters = app.object("Counter", () => ({ count: 0 }));
const add = counters.method("add", async (/** @type {any} */ ctx, /** @type {number} */ amount) => (ctx.state.count += amount));

serveJobs(app, (shape) => {
  const keys = Array.from({ length: Number(shape) }, () => ({ startedCount: 0, results: new Set() }));
  let callCount = 0;
  return async (id) => {
    const index = callCount++ % keys.length;
    const key = keys[index];
    key.startedCount++;
    const count = await add.of(String(index)).options({ id }).call(1);
    if (count > key.startedCount || key.results.has(count)) throw new Error(`the key ${index} has lost or repeated a write`);
    key.results.add(count);
    return 1;
  };
});
