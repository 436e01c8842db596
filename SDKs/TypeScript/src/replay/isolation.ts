// Functions use native promises. Each executes in a macrotask of its own, so whatever happens then is its doing.

import { blocked, collectRejections, type Rejections, reportsLate, watchMacrotasks } from "./runtime";
import { Variables } from "./variables";

const waiting: (() => void)[] = [];
const ended: (() => void)[] = [];
let unwatch: (() => void) | undefined;

export function isIsolated(): boolean {
  return unwatch !== undefined;
}

function close(): void {
  unwatch?.();
  unwatch = undefined;
  for (const settle of ended.splice(0)) reportsLate ? setImmediate(settle) : settle();
}

/** No macrotask of the application comes between these, so they share one watch. */
function schedule(): void {
  for (const job of waiting.splice(0)) setImmediate(job);
  setImmediate(close);
}

/** `work` must await only promises and ticks. All of those run between two immediates. */
export function isolated<T>(work: () => Promise<T>, variables = new Variables(), owner?: Rejections): Promise<T> {
  if (!waiting.length) blocked().then(schedule);
  return new Promise((resolve, reject) =>
    waiting.push(() => {
      unwatch ??= watchMacrotasks();
      collectRejections(owner);
      variables.enter(work).then(
        (value) => ended.push(() => resolve(value)),
        (error) => ended.push(() => reject(error)),
      );
    }),
  );
}
