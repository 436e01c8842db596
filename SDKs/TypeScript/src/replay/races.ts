// `ctx.race`. The first racer to end wins, unless a call of an object lets a loser complete: the caller has to learn that.

import { Cancelled, ignore, intended } from "../errors";
import type { Racer } from "../types";
import type { Branch, Operation } from "./operation";
import { checkTakesContext } from "./ownership";
import type { Run } from "./run";
import { type ContextOf, Scope } from "./scopes";

const BRANCH_REMEDY = "`async (ctx) => …` for a branch, or `(_ctx) => promise` for a promise that the race is not to cancel";

interface Entry {
  readonly number: number;
  readonly scope: Scope;
  readonly promise: Promise<unknown>;
  /** Unless it is a branch. */
  readonly operation?: Operation;
  hasResult?: boolean;
  error?: unknown;
}

function enter(run: Run, racers: readonly Racer[], contextOf: ContextOf): Entry[] {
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
  return racers.map((racer, index) => {
    const [number, scope] = [index + 1, new Scope(run, run.scope())];
    if (typeof racer !== "function") {
      Object.assign(open.get(racer) ?? {}, { scope });
      return { number, scope, promise: racer, operation: open.get(racer) };
    }
    // A branch that was written for release 0.5 may have a parameter with a default.
    const promise = scope.enter<unknown>(() => Reflect.apply(racer, undefined, racer.length ? [contextOf(scope)] : []));
    return { number, scope, promise };
  });
}

/** The first racer yields to a loser that a call has completed, as if that call had ended in time. */
function winnerOf(run: Run, entries: Entry[], first: Entry): Entry {
  const [late, other] = entries.filter((entry) => entry !== first && entry.hasResult && entry.scope.hasCalledLate);
  if (!late) return first;
  const rival = first.scope.hasEffect && !(intended(first.error) instanceof Cancelled) ? first : other;
  if (rival) {
    run.refuse(
      `the entries ${rival.number} and ${late.number} of ctx.race have both completed and acted, but it has only one result. ` +
        "Make each a saga that has ctx.undoCall after every call, and ends with ctx.throwIfCancelled(). " +
        "Or let each branch store its result in a variable before it calls ctx.throwIfCancelled()",
    );
  }
  if (!first.hasResult && !intended(first.error)) throw first.error;
  if (first.operation) run.signals.giveBack(first.operation);
  return late;
}

/** Passes the cancellations that have reached the race from outside on to the next wait. */
function oweCancellations(run: Run, scope: Branch, start: number): void {
  const requests = [run.request];
  for (let outer = scope.parent; outer; outer = outer.parent) requests.push(outer.request);
  for (const request of requests) {
    if (!request?.follows(start) || !request.covers(scope)) continue;
    request.withhold(scope.parent);
    if (request === run.request) {
      run.knowsCancellation = false;
      for (let outer = scope.parent; outer; outer = outer.parent) outer.knowsCancellation = false;
    }
    run.owe(request);
  }
}

export async function race(run: Run, racers: readonly Racer[], contextOf: ContextOf): Promise<unknown> {
  const start = run.moment;
  const entries = enter(run, racers, contextOf);
  const first = await Promise.race(entries.map((entry) => entry.promise.catch(ignore).then(() => entry)));
  first.scope.hasEnded = true;
  const wasCancelled = first.scope.isCancelledAbove();
  const errors: unknown[] = [];
  for (const entry of entries) {
    run.racers.add(entry.scope);
    entry.promise.then(
      () => {
        entry.hasResult = true;
      },
      (error) => {
        entry.error = error;
        if (!(intended(error) instanceof Cancelled)) errors.push(error);
      },
    );
  }
  await Promise.all(entries.filter((entry) => entry !== first).map((entry) => entry.scope.stop(true)));
  for (const { scope } of entries) run.racers.delete(scope);
  const winner = winnerOf(run, entries, first);
  // A loser's failure to clean up must not vanish, nor a cancellation that has reached only the losers.
  const failures = winner === first ? errors : errors.filter((error) => error !== first.error);
  if (failures.length) throw failures[0];
  if (winner.hasResult && winner.scope.hasCalled) oweCancellations(run, winner.scope, start);
  else if (!wasCancelled && winner.scope.isCancelledAbove())
    throw winner.scope.cancellation("it was cancelled while the losers of a race ended");
  return winner.promise;
}
