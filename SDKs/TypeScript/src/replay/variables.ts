// The stores of all `AsyncLocalStorage` objects. A step sees those of its function, and a function those around `serve`.

import { AsyncResource } from "node:async_hooks";

function inNewResource<T>(work: () => T): T {
  return new AsyncResource("raftoral").runInAsyncScope(work);
}

/** The stores as they were when it was made. */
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
