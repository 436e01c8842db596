// The stores of all `AsyncLocalStorage` objects. A step sees those of its function, and a function sees those of no caller.

import { AsyncResource } from "node:async_hooks";
import { bareResource, laterBareResource } from "./runtime";

/** The stores as they were when it was made. */
export class Variables {
  constructor(private readonly resource = new AsyncResource("raftoral")) {}

  /** Each call has a resource of its own, because `enterWith` changes the current one. */
  enter<T>(work: () => T): T {
    return this.resource.runInAsyncScope(() => new AsyncResource("raftoral").runInAsyncScope(work));
  }
}

let root = new Variables(bareResource());

/** Drops what is left of the stores within which this package was loaded. It precedes the first function. */
export async function leaveStores(): Promise<void> {
  root = new Variables(await detached(laterBareResource));
}

/** Calls `work` without the stores of the caller. */
export function detached<T>(work: () => T): T {
  return root.enter(work);
}

/** Gives each call of a handler the stores of the code that has registered it. */
export function attached<A extends unknown[], R>(handler: (...args: A) => R): (...args: A) => R {
  const variables = new Variables();
  return (...args) => variables.enter(() => handler(...args));
}
