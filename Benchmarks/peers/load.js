// The load loop of the JavaScript workers.
let lastId = 1000 * Date.now();

/**
 * Returns the numbers that a worker prints after `end`. Each workflow must return the number of its steps.
 * @type {(run: (id: string) => Promise<unknown>, steps: number, atOnce: number, duration: number) => Promise<string>}
 */
exports.load = async function load(run, steps, atOnce, duration) {
  /** @type {number[]} */
  const times = [];
  const end = performance.now() + 1000 * duration;
  await Promise.all(Array.from({ length: atOnce }, async () => {
    for (let began = performance.now(); began < end; began = performance.now()) {
      const result = await run(`count-${++lastId}`);
      if (result !== steps) throw new Error(`the result is ${result}, not ${steps}`);
      times.push(performance.now() - began);
    }
  }));
  times.sort((one, other) => one - other);
  return [times.length, times[times.length >> 1], times[Math.floor(times.length * 0.99)], times[times.length - 1]].join(" ");
};

/**
 * Serves an app of Raftoral for each job that resident_workers.py describes. `prepare` returns the function that does one run.
 * @type {(app: any, prepare: (shape: string, steps: number) => (id: string) => Promise<unknown>) => Promise<void>}
 */
exports.serveJobs = async function serveJobs(app, prepare) {
  const lines = require("readline").createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  for await (const line of lines) {
    const [address, ...words] = line.split(" ");
    const shape = words.pop();
    const [steps, atOnce, seconds, warmUp] = words.map(Number);
    const run = prepare(shape, steps);
    const worker = await app.serve(address);
    await exports.load(run, steps, atOnce, warmUp);
    console.log("begin");
    await lines.next();
    console.log("end", await exports.load(run, steps, atOnce, seconds));
    await lines.next();
    await worker.close();
    console.log("idle");
  }
};
