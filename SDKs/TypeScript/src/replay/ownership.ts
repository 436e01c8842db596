// An operation belongs to the block on whose context it is called. Limiters and emitters swap the async context, so that only
// serves code which uses an outer context within a block: a run refuses such code, unless its rules give the block the operation.

import type { Branch } from "./operation";
import { callText, checkAfterCancellation } from "./skipped";
import type { RunState } from "./state";

/** Whether the code of `inner` can have closed over the context of `outer`. The function's own context has no scope. */
function isWrittenIn(inner: Branch | undefined, outer: Branch | undefined): boolean {
  return inner === outer || (inner !== undefined && isWrittenIn(inner.origin, outer));
}

/** The scope of the async context if that is within the called one, or else the called one. */
export function innermost(run: RunState, called: Branch | undefined): Branch | undefined {
  const ambient = run.scope();
  return isWrittenIn(ambient, called) ? ambient : called;
}

export function refuseOuterContext(run: RunState, call: string): never {
  run.refuse(
    `${call} is called on an outer context within a saga, a branch, a clean-up or an update handler. If it is a part of that ` +
      "block, use the block's own context: ctx.saga(async (ctx) => …), or ctx.onUpdate(name, (ctx, …) => …, { context: true }). " +
      "If a limiter or an emitter only calls it from there, bind the callback: limit(AsyncResource.bind(() => …))",
  );
}

/** The scope to which a call belongs. `subject` is its first argument. */
export function ownerOf(run: RunState, called: Branch | undefined, method: string, subject: unknown): Branch | undefined {
  const inner = innermost(run, called);
  if (!run.rules.checksBlocks) return inner;
  for (let scope = inner; scope && scope !== called; scope = scope.origin) {
    // A block that has ended without a cancellation no longer makes a difference.
    if (!scope.hasEnded || scope.isCancelled) refuseOuterContext(run, callText(method, subject));
  }
  checkAfterCancellation(run, called, method, subject);
  return called;
}

export function checkTakesContext(run: RunState, block: unknown, remedy: string): void {
  if (run.rules.checksBlocks && typeof block === "function" && !block.length)
    run.refuse(`each block takes its own context as a parameter without a default: write ${remedy}`);
}
