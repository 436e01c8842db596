// Functions use native promises. They execute one at a time in a macrotask of their own, so whatever happens then is their doing.

import { absorbRejections, blocked, releaseRejections, watchTicks } from "./runtime";
import { Variables } from "./variables";

interface Job {
  variables: Variables;
  work(): Promise<unknown>;
  resolve(value: unknown): void;
  reject(error: unknown): void;
  /** The value or the error of `work`. */
  outcome: unknown;
  hasFailed: boolean;
}

const waiting: Job[] = [];
const ended: Job[] = [];
let isOpen = false;

export function isIsolated(): boolean {
  return isOpen;
}

async function open(): Promise<void> {
  isOpen = true;
  absorbRejections();
  const unwatch = watchTicks();
  for (const job of waiting.splice(0)) {
    try {
      job.outcome = await job.variables.enter(job.work);
      ended.push(job);
    } catch (error) {
      ended.push({ ...job, outcome: error, hasFailed: true });
      // Its code may not be blocked yet.
      await blocked();
    }
  }
  unwatch();
}

function close(): void {
  isOpen = false;
  releaseRejections();
  for (const { hasFailed, resolve, reject, outcome } of ended.splice(0)) (hasFailed ? reject : resolve)(outcome);
}

function schedule(): void {
  setImmediate(open);
  setImmediate(close);
}

/** `work` must await only promises and ticks. All of those run between two immediates. */
export function isolated<T>(work: () => Promise<T>, variables = new Variables()): Promise<T> {
  if (!waiting.length) schedule();
  return new Promise((resolve, reject) =>
    waiting.push({ variables, work, resolve, reject, outcome: undefined, hasFailed: false }),
  );
}
