// Holds the log lines of code that runs on an assumption. Functions execute one at a time, so each line meanwhile is that code's.

import { AsyncResource } from "node:async_hooks";

/** Code that logs more between two steps runs in a workflow task. */
export const HELD_LINE_COUNT_MAX = 100;

let held: (() => void)[] | undefined;

/** Collects the writers of lines, until the next call. One more than the limit shows that some are missing. */
export function holdLines(lines: typeof held): void {
  held = lines;
}

export function isHolding(): boolean {
  return held !== undefined;
}

/** Returns false if the caller has to write the line itself. */
export function hold(write: () => void): boolean {
  if (held && held.length <= HELD_LINE_COUNT_MAX) held.push(AsyncResource.bind(write));
  return isHolding();
}
