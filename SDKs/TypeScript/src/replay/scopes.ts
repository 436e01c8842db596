// The branches of `ctx.race`, sagas, clean-ups and updates. Each owns the operations of its context, so it can cancel them.

import { Cancelled, ignore, intended } from "../errors";
import type { Context, Racer } from "../types";
import type { Branch, Operation } from "./operation";
import { checkTakesContext } from "./ownership";
import { type RunState, scopes as storage } from "./state";

export type ContextOf = (scope: Branch) => Context;

export class Scope implements Branch {
  origin = this.parent;
  updateId: string | undefined = this.parent?.updateId;
  isShielded: boolean = this.parent?.isShielded ?? false;
  isCancelled = false;
  hasEnded = false;
  private hasStopped = false;
  /** Only the losers of strict races have one. */
  private loss?: "untold" | "told";
  private readonly wasCancelledAbove = this.isCancelledAbove();

  constructor(
    readonly run: RunState,
    readonly parent: Branch | undefined,
  ) {}

  enter<T>(block: () => T | Promise<T>): Promise<T> {
    return storage.run(this, async () => block());
  }

  /** Then it cancels whatever its code still begins. */
  isClosed(): boolean {
    return this.hasStopped || this.loss !== undefined || (this.parent?.isClosed() ?? false);
  }

  knowsItsLoss(): boolean {
    return this.loss === "told" || (this.parent?.knowsItsLoss() ?? false);
  }

  noteCancelled(): void {
    this.loss &&= "told";
    this.parent?.noteCancelled();
  }

  /** The error with which its code learns of a cancellation. */
  cancellation(message: string, options?: { cause: unknown }): Cancelled {
    this.noteCancelled();
    this.run.noteTold(this);
    return new Cancelled(message, options);
  }

  /** Whether a cancellation of the run or of an enclosing scope has arrived. */
  isCancelledAbove(): boolean {
    if (this.parent) return this.parent.isCancelled || this.parent.isCancelledAbove();
    return this.run.isCancelRequested && !this.isShielded;
  }

  contains(other: Branch | undefined): boolean {
    return other !== undefined && (other === this || this.contains(other.parent));
  }

  operations(): Operation[] {
    return [...this.run.open.values()].filter((operation) => this.contains(operation.scope));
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
    if (isFirst && hasLost && run.rules.isStrict) this.loss = "untold";
    this.isCancelled = true;
    await run.until(() => isClean() && !this.operations().some((operation) => operation.isWork));
    this.hasStopped = true;
    run.cancelAll(this.operations(), this);
    for (const saga of sagas()) run.sagas.get(saga)?.();
    await run.until(() => isClean() && !sagas().length);
  }
}

export async function cleanUp<T>(run: RunState, block: (ctx: Context) => Promise<T>, contextOf: ContextOf): Promise<T> {
  checkTakesContext(run, block, "ctx.cleanUp(async (ctx) => …)");
  const origin = run.scope();
  const scope = Object.assign(new Scope(run, undefined), { origin, updateId: origin?.updateId, isShielded: true });
  run.cleanUps.add(scope);
  try {
    return await scope.enter(() => block(contextOf(scope)));
  } finally {
    scope.hasEnded = true;
    run.cleanUps.delete(scope);
  }
}

const BRANCH_REMEDY = "`async (ctx) => …` for a branch, or `(_ctx) => promise` for a promise that the race is not to cancel";

export async function race(run: RunState, racers: readonly Racer[], contextOf: ContextOf): Promise<unknown> {
  const start = run.moment;
  const open = new Map<unknown, Operation>([...run.open.values()].map((operation) => [operation.promise, operation]));
  if (!racers.length) run.refuse("ctx.race has got an empty list, and would never end: give it an operation or a branch");
  for (const [index, racer] of racers.entries()) {
    checkTakesContext(run, racer, BRANCH_REMEDY);
    if (typeof racer === "function" || open.has(racer)) continue;
    run.refuse(
      `ctx.race cannot cancel its entry ${index + 1}. That has already ended, or is not the very promise of a step, a wait or a ` +
        `child: .then(), .catch(), a saga and an async function each make another promise. Write ${BRANCH_REMEDY}`,
    );
  }
  const scopes = racers.map(() => new Scope(run, run.scope()));
  const promises = racers.map((racer, index) => {
    if (typeof racer === "function") {
      // A branch that was written for release 0.5 may have a parameter with a default.
      return scopes[index].enter<unknown>(() => Reflect.apply(racer, undefined, racer.length ? [contextOf(scopes[index])] : []));
    }
    Object.assign(open.get(racer) ?? {}, { scope: scopes[index] });
    return racer;
  });
  const winner = await Promise.race(promises.map((promise, index) => promise.catch(ignore).then(() => index)));
  scopes[winner].hasEnded = true;
  const wasCancelled = scopes[winner].isCancelledAbove();
  const errors: unknown[] = [];
  for (const promise of promises) promise.catch((error) => intended(error) instanceof Cancelled || errors.push(error));
  await Promise.all(scopes.filter((_, index) => index !== winner).map((scope) => scope.stop(true)));
  run.join(start);
  // A loser's failure to clean up must not vanish, nor a cancellation that has reached only the losers.
  if (errors.length) throw errors[0];
  if (!wasCancelled && scopes[winner].isCancelledAbove())
    throw scopes[winner].cancellation("it was cancelled while the losers of a race ended");
  return promises[winner];
}
