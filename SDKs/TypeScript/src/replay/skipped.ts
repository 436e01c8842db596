// The operations that code calls although it has got `Cancelled`. Their context does not begin them. A `finally` that cleans up
// looks like a `catch` that swallows, or like a limiter that continues its queue, so somebody has to learn of each.

import { printable } from "../text";
import { SKIPPED_PREFIX } from "../wire/names";
import { marker } from "./commands";
import { cut, storable } from "./ids";
import type { Branch } from "./operation";
import type { RunState } from "./state";

// The skipped operations of a run after which it stalls as an endless loop.
const SKIPPED_COUNT_MAX = 10_000;
// The different operations that a run reports, and the text of each.
const [NAME_COUNT_MAX, NAME_BYTE_COUNT_MAX] = [10, 80];
const REMEDY =
  "If it must still run, put it into ctx.cleanUp(async (ctx) => …). " +
  "If not, as in a limiter's callback or after a `catch`, first call ctx.throwIfCancelled()";
const ALLOWED_CALLS = ["cleanUp", "throwIfCancelled", "undoCall"];

/** `subject` is the first argument of the call. */
export function callText(method: string, subject: unknown): string {
  const name = typeof subject === "string" ? subject : (subject as { name?: unknown } | undefined)?.name;
  return `ctx.${method}(${name && typeof name === "string" ? JSON.stringify(name) : "…"})`;
}

export function checkAfterCancellation(run: RunState, called: Branch | undefined, method: string, subject: unknown): void {
  const hasLost = called?.knowsItsLoss() && !run.isSpared();
  if (!(hasLost || (called ?? run).knowsCancellation) || ALLOWED_CALLS.includes(method)) return;
  if (!run.rules.skipsAfterCancellation) {
    if (hasLost) run.refuse(`${callText(method, subject)} is called in a branch that has lost its race. ${REMEDY}`);
    return;
  }
  // A block is judged by its own operations, and only a loser drops a compensation.
  if (method === "saga" || method === "race" || (method === "undo" && !hasLost)) return;
  // The status groups runs by this text, so it has no id of a workflow.
  const call = callText(method, method === "send" || method === "cancel" ? undefined : subject);
  report(run, call, `${call} is called ${hasLost ? "in a branch that has lost its race" : "after the run was cancelled"}`);
}

function report(run: RunState, call: string, problem: string): void {
  const isNew = !run.isReplaying && !run.isCopy;
  if (isNew && run.host.findsMistakes) run.refuse(`${problem}, so it would not begin. ${REMEDY}`);
  run.skipped ??= { count: 0, names: new Set() };
  const { names } = run.skipped;
  if (++run.skipped.count > SKIPPED_COUNT_MAX)
    run.refuse(`${problem}, and the function has ignored ${SKIPPED_COUNT_MAX} such cancellations, as a loop does. ${REMEDY}`);
  if (names.has(call) || names.size >= NAME_COUNT_MAX) return;
  names.add(call);
  if (!isNew) return;
  // The command line shows it as JSON, which would escape double quotes.
  run.notes.push(marker(SKIPPED_PREFIX + cut(storable(call.replaceAll('"', "'")), NAME_BYTE_COUNT_MAX)));
  run.logger.warn(`in the run ${JSON.stringify(run.workflowId)}, ${printable(problem)}, so it does not begin. ${REMEDY}`);
}
