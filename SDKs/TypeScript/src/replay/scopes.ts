// The branches of `ctx.race`, sagas and updates. Each owns the operations that its code begins, so it can cancel them.

import { Cancelled, ignore, intended } from "../errors";
import type { Racer } from "../types";
import type { Branch, Operation } from "./operation";
import { type RunState, scopes as storage } from "./state";

export class Scope implements Branch {
  readonly parent = this.run.scope();
  updateId: string | undefined = this.parent?.updateId;
  isCancelled = false;
  private hasStopped = false;
  private readonly wasCancelledAbove = this.isCancelledAbove();

  constructor(readonly run: RunState) {}

  enter<T>(block: () => T | Promise<T>): Promise<T> {
    return storage.run(this, async () => block());
  }

  /** Then it cancels whatever its code still begins. */
  isClosed(): boolean {
    return this.hasStopped || (this.parent?.isClosed() ?? false);
  }

  /** Whether a cancellation of the run or of an enclosing scope has arrived. */
  isCancelledAbove(): boolean {
    return this.parent ? this.parent.isCancelled || this.parent.isCancelledAbove() : this.run.isCancelRequested;
  }

  contains(other: Branch | undefined): boolean {
    return other !== undefined && (other === this || this.contains(other.parent));
  }

  operations(): Operation[] {
    return [...this.run.open.values()].filter((operation) => this.contains(operation.scope));
  }

  /** Cancels its operations, and waits for them, for what the code does to clean up, and for the sagas within it. */
  async stop(): Promise<void> {
    const { run } = this;
    const sagas = (): Branch[] => [...run.sagas.keys()].filter((saga) => this.contains(saga.parent));
    await run.until(() => true);
    // A second cancellation would hit the steps that clean up after the first.
    if (this.wasCancelledAbove || !this.isCancelledAbove()) run.cancelAll(this.operations());
    this.isCancelled = true;
    await run.until(() => !this.operations().some((operation) => operation.isWork));
    this.hasStopped = true;
    run.cancelAll(this.operations());
    for (const saga of sagas()) run.sagas.get(saga)?.();
    await run.until(() => !sagas().length);
  }
}

export async function race(run: RunState, racers: readonly Racer[]): Promise<unknown> {
  const start = run.moment;
  const open = new Map<unknown, Operation>([...run.open.values()].map((operation) => [operation.promise, operation]));
  if (!racers.length || racers.some((racer) => typeof racer !== "function" && !open.has(racer))) {
    run.refuse("ctx.race takes new steps, waits and children: write `async () => …` for a branch or a saga, or `() => promise`");
  }
  const scopes = racers.map(() => new Scope(run));
  const promises = racers.map((racer, index) => {
    if (typeof racer === "function") return scopes[index].enter(racer);
    Object.assign(open.get(racer) ?? {}, { scope: scopes[index] });
    return racer;
  });
  const winner = await Promise.race(promises.map((promise, index) => promise.catch(ignore).then(() => index)));
  const wasCancelled = scopes[winner].isCancelledAbove();
  const errors: unknown[] = [];
  for (const promise of promises) promise.catch((error) => intended(error) instanceof Cancelled || errors.push(error));
  await Promise.all(scopes.filter((_, index) => index !== winner).map((scope) => scope.stop()));
  run.join(start);
  // A loser's failure to clean up must not vanish, nor a cancellation that has reached only the losers.
  if (errors.length) throw errors[0];
  if (!wasCancelled && scopes[winner].isCancelledAbove())
    throw new Cancelled("it was cancelled while the losers of a race ended");
  return promises[winner];
}
