// As function_map.py.
async function measureMap() {
  const { App } = require("raftoral");
  const [count, limit] = process.argv.slice(3).map(Number);
  const app = new App("map", { lease: "60s" });
  const double = app.function("double", (/** @type {any} */ ctx, /** @type {number} */ number) => ctx.step("twice", () => 2 * number));
  const doubleAll = app.function("doubleAll", async (/** @type {any} */ ctx) => {
    /** @type {number[]} */
    const results = await ctx.map(double, Array(count).keys(), { limit });
    return results.length === count && results.every((result, index) => result === 2 * index);
  });
  await app.serve(process.argv[2]);
  const began = Date.now();
  if (!(await (await doubleAll.start()).result())) throw new Error("the results are wrong");
  console.log((Date.now() - began) / 1000);
}

measureMap();
