// Functions use native promises. Each executes in a macrotask of its own, so whatever happens then is its doing.

import { ignore } from "../errors";
import { type Rejections, watchMacrotask } from "./runtime";
import { Variables } from "./variables";

let isOpen = false;

export function isIsolated(): boolean {
  return isOpen;
}

/** `work` must await only promises and ticks. All of those run between two immediates. */
export function isolated<T>(work: () => Promise<T>, variables = new Variables(), rejections?: Rejections): Promise<T> {
  return new Promise((resolve, reject) => {
    let outcome: Promise<T>;
    let unwatch: () => void;
    setImmediate(() => {
      isOpen = true;
      unwatch = watchMacrotask(rejections);
      outcome = variables.enter(work);
      outcome.catch(ignore);
    });
    setImmediate(() => {
      isOpen = false;
      unwatch();
      outcome.then(resolve, reject);
    });
  });
}
