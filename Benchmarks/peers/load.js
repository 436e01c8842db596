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
