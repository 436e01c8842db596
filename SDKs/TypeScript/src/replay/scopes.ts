// The branches of `ctx.race`, sagas, clean-ups and updates. Each owns the operations of its context, so it can cancel them.

import { Cancelled } from "../errors";
import type { Context } from "../types";
import { Branch, type Operation } from "./operation";
import { checkTakesContext } from "./ownership";
import { type RunState, scopes as storage } from "./state";

export type ContextOf = (scope: Branch) => Context;

export class Scope extends Branch {
  declare readonly run: RunState;
  private readonly wasCancelledAbove = this.isCancelledAbove();

  enter<T>(block: () => T | Promise<T>): Promise<T> {
    return storage.run(this, async () => block());
  }

  /** The error with which its code learns of a cancellation. */
  cancellation(message: string, options?: { cause: unknown }): Cancelled {
    this.noteCancelled();
    this.run.noteTold(this);
    return new Cancelled(message, options);
  }

  operations(): Operation[] {
    return [...this.run.open.values()].filter((operation) => this.contains(operation.scope));
  }

  /** Whether its code has yet to learn the outcome of a call: from the history, or from a race that waits for its losers. */
  awaitsCall(): boolean {
    const isWithheld = [...this.run.racers].some((racer) => racer.hasCalled && this.contains(racer.parent));
    return isWithheld || this.operations().some((operation) => operation.isCall);
  }

  /** Cancels its operations, and waits for them, for what the code does to clean up, and for the sagas within it. */
  async stop(hasLost = false): Promise<void> {
    const { run } = this;
    const sagas = (): Branch[] => [...run.sagas.keys()].filter((saga) => this.contains(saga.parent));
    const isClean = (): boolean => ![...run.cleanUps].some((one) => this.contains(one.origin));
    await run.until(() => true);
    // A second cancellation would hit the steps that clean up after the first.
    const isFirst = this.wasCancelledAbove || !this.isCancelledAbove();
    if (isFirst) run.cancelAll(this.operations(), this);
    if (isFirst && hasLost && run.rules.checksBlocks) this.loss = "untold";
    this.isCancelled = true;
    await run.until(() => isClean() && !this.operations().some((operation) => operation.isWork) && !this.awaitsCall());
    this.hasStopped = true;
    run.cancelAll(this.operations(), this);
    for (const saga of sagas()) run.sagas.get(saga)?.();
    await run.until(() => isClean() && !sagas().length);
  }
}

export async function cleanUp<T>(run: RunState, block: (ctx: Context) => Promise<T>, contextOf: ContextOf): Promise<T> {
  checkTakesContext(run, block, "ctx.cleanUp(async (ctx) => …)");
  const origin = run.scope();
  const fields = { origin, updateId: origin?.updateId, isShielded: true, knowsCancellation: false };
  const scope = Object.assign(new Scope(run, undefined), fields);
  run.cleanUps.add(scope);
  try {
    return await scope.enter(() => block(contextOf(scope)));
  } finally {
    scope.hasEnded = true;
    run.cleanUps.delete(scope);
  }
}
