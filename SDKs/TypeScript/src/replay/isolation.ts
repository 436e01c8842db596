// Functions use native promises. Each executes in a macrotask of its own, so whatever happens then is its doing.

import { AsyncResource } from "node:async_hooks";
import { blocked, collectRejections, type Rejections, reportsLate, watchMacrotasks } from "./runtime";

function inNewResource<T>(work: () => T): T {
  return new AsyncResource("raftoral").runInAsyncScope(work);
}

/** The stores of all `AsyncLocalStorage` objects when it was made. A step sees its function's, and that those around `serve`. */
export class Variables {
  private readonly resource = new AsyncResource("raftoral");

  /** Each call has a resource of its own, because `enterWith` changes the current one. */
  enter<T>(work: () => T): T {
    return this.resource.runInAsyncScope(inNewResource<T>, undefined, work);
  }
}

/** Gives each call of a handler the stores of the code that has registered it. */
export function attached<A extends unknown[], R>(handler: (...args: A) => R): (...args: A) => R {
  const variables = new Variables();
  return (...args) => variables.enter(() => handler(...args));
}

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
