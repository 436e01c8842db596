// Durable functions of the shapes in function_steps.py. resident_workers.py describes the input and the output.
const { App } = require("raftoral");
const { serveJobs } = require("./load.js");

// A result that fails the check of the load loop.
const WRONG = -1;

/** @type {Record<string, (ctx: any, count: number) => Promise<number>>} */
const shapes = {
  async sequence(ctx, count) {
    let number = 0;
    for (let step = 0; step < count; step++) number = await ctx.step("next", () => number + 1);
    return number;
  },
  async signals(ctx, count) {
    const number = await shapes.sequence(ctx, count);
    for (let note = 0; note < count; note++) if ((await ctx.receive("note")) !== note) return WRONG;
    return number;
  },
  async parallel(ctx, count) {
    const numbers = await Promise.all(Array.from({ length: count }, (_, index) => ctx.step("next", () => index + 1)));
    return numbers.every((number, index) => number === index + 1) ? count : WRONG;
  },
};
const app = new App("steps");
const functions = Object.fromEntries(Object.entries(shapes).map(([name, body]) => [name, app.function(name, body)]));

/** @type {(shape: string, steps: number, id: string) => Promise<number>} */
async function execute(shape, steps, id) {
  const handle = await functions[shape].options({ id }).start(steps);
  if (shape === "signals") for (let note = 0; note < steps; note++) await handle.signal("note", note);
  return handle.result();
}

serveJobs(app, (shape, steps) => (id) => execute(shape, steps, id));
