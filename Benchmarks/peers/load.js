// The load loop of the JavaScript workers.
let lastId = 1000 * Date.now();

/**
 * Each caller does the operation at least once. Returns the numbers that a worker prints after `end`.
 * @type {(operation: () => Promise<unknown>, atOnce: number, duration: number) => Promise<string>}
 */
exports.repeat = async function repeat(operation, atOnce, duration) {
  /** @type {number[]} */
  const times = [];
  const end = performance.now() + 1000 * duration;
  await Promise.all(Array.from({ length: atOnce }, async () => {
    do {
      const began = performance.now();
      await operation();
      times.push(performance.now() - began);
    } while (performance.now() < end);
  }));
  times.sort((one, other) => one - other);
  return [times.length, times[times.length >> 1], times[Math.floor(times.length * 0.99)], times[times.length - 1]].join(" ");
};

/**
 * Each workflow must return the number of its steps.
 * @type {(run: (id: string) => Promise<unknown>, steps: number, atOnce: number, duration: number) => Promise<string>}
 */
exports.load = (run, steps, atOnce, duration) => exports.repeat(async () => {
  const result = await run(`count-${++lastId}`);
  if (result !== steps) throw new Error(`the result is ${result}, not ${steps}`);
}, atOnce, duration);
