// Compensations that run when a block fails or is cancelled.

import { Failed, ignore, intended } from "../errors";
import type { Schema, StepOptions } from "../options";
import type { Attempt, StepBody, Undo } from "../types";
import { Variables } from "./isolation";
import type { Branch, Operation } from "./operation";
import { checkStep, Step } from "./operations";
import { refuseOuterContext } from "./ownership";
import { Scope } from "./scopes";
import type { RunState } from "./state";

interface Compensation {
  serial: number;
  /** It is bound to its step or call, so a later saga may take it over. */
  isBound?: boolean;
  begin(): Operation | undefined;
}

function compensating(step: Step, variables: Variables): Step {
  return Object.assign(step, { isCompensation: true, variables });
}

export type BoundUndo = (attempt: Attempt, result: never) => unknown;

/** The innermost saga from this scope on that has not ended. */
export function openSaga(scope: Branch | undefined): Saga | undefined {
  return scope && (scope instanceof Saga && scope.run.sagas.has(scope) ? scope : openSaga(scope.parent));
}

/** The saga that takes a compensation. In no app does the async context choose it. */
export function sagaFor(run: RunState, called: Branch | undefined, what: string): Saga {
  const saga = openSaga(run.scope());
  if (!saga) run.refuse(`${what} works only within ctx.saga, on the context of its block: give a handler a saga of its own`);
  if (saga !== openSaga(called)) refuseOuterContext(run, what);
  return saga;
}

/** Begins a step that has the option `undo`. */
export function boundStep(
  run: RunState,
  called: Branch | undefined,
  name: string,
  body: StepBody,
  given: StepOptions & { schema?: Schema<unknown> },
  undo: BoundUndo,
): Step {
  checkStep(run, name, body, given);
  if (typeof undo !== "function") run.refuse("the option undo takes a function, as in { undo: (attempt, result) => … }");
  if (given.readOnly)
    run.refuse(`${name} has the options readOnly and undo, but a step that only reads has nothing to undo: remove one`);
  const keptName = run.recordedName(name, given);
  // The step is cancelled before it is scheduled, and its saga may have ended.
  if (called?.isClosed() && run.scope()?.isClosed()) return new Step(run, run.identify(keptName, given.id), name, body, given);
  const saga = sagaFor(run, called, `the step ${name} with the option undo`);
  const [undone, identity] = [run.identify(keptName, given.id), run.identify(`undo ${keptName}`, given.id, true)];
  run.offerKey(undone);
  const step = new Step(run, undone, name, body, given);
  step.schema = given.schema;
  step.bind();
  const withResult: StepBody = async (attempt) => {
    const { storedResult, schema } = step;
    const stored = storedResult && run.rules.unpack(storedResult);
    if (!storedResult || !schema) return undo(attempt, stored as never);
    // The run has read the result before, and an attempt can record nothing.
    const pins = { isReplaying: true, pinned: (key: string) => run.pinned(key), pin: ignore };
    return undo(attempt, (await run.rules.validated(stored, schema, `the value of ${step.id}`, { pins, key: step.id })) as never);
  };
  // A single attempt or a fallback of the step does not suit its compensation.
  const options = { ...given, attempts: undefined, onMaxAttempts: undefined };
  const begin = (): Step => compensating(new Step(run, identity, `undo ${name}`, withResult, options, undone), step.variables);
  // A step that was never scheduled cannot have acted.
  saga.compensations.push({ serial: run.places.count, isBound: true, begin: () => (step.eventId ? begin() : undefined) });
  return step;
}

export class Saga extends Scope {
  readonly compensations: Compensation[] = [];
  /** The last call of each object in its block, until an `undoCall` is bound to it. */
  readonly lastCalls = new Map<string, Operation>();

  addCall(objectId: string, call: { begin(undone?: Operation): Operation }): void {
    const undone = this.lastCalls.get(objectId);
    this.lastCalls.delete(objectId);
    this.compensations.push({ serial: ++this.run.places.count, isBound: true, begin: () => call.begin(undone) });
  }

  add(name: string, body: StepBody, options: StepOptions): void {
    const { run } = this;
    const identity = run.identify(`undo ${run.recordedName(name, options, "undo ")}`, options.id, true);
    const variables = new Variables();
    const next: RunState["undos"][0] = { saga: run.rules.checksBlocks ? this : undefined };
    const begin = (): Step => compensating(new Step(run, identity, name, body, options, next.undone), variables);
    this.compensations.push({ serial: run.places.count, begin });
    run.undos.push(next);
  }

  async guard<T>(block: (undo: Undo) => Promise<T>): Promise<T> {
    const { run } = this;
    const undo: Undo = (name, body, options = {}) => {
      checkStep(run, name, body, options);
      if (this.isClosed() && !run.isSpared()) return;
      if (!this.contains(run.scope()) || !run.sagas.has(this)) {
        run.refuse(
          "undo works only within the block of its saga: give a handler or a later branch a saga of its own. " +
            "Behind a limiter, use the block's context: ctx.saga(async (ctx) => … ctx.undo(…))",
        );
      }
      this.add(name, body, options);
    };
    try {
      const result = await new Promise<T>((resolve, reject) => {
        const abandon = (): void => reject(this.cancellation("the saga was left behind"));
        run.sagas.set(this, () => (this.awaitsCall() ? this.stopCalls().then(abandon) : abandon()));
        this.enter(() => block(undo)).then(resolve, reject);
      });
      // If an enclosing saga fails later, it undoes this block, too.
      let outer = this.parent;
      while (outer && !(outer instanceof Saga)) outer = outer.parent;
      outer?.compensations.push(...this.compensations);
      // This block may be in a branch that has outlived the enclosing one.
      if (outer && !run.sagas.has(outer)) openSaga(outer)?.compensations.push(...this.compensations.filter((one) => one.isBound));
      return result;
    } catch (error) {
      const cause = intended(error);
      // Code that caught a bug would continue with the effects of half a block.
      if (!cause && this.compensations.length) run.stall(error);
      // Under former rules, a library's aggregate leaves a saga without compensations as a bug does, and the run continues.
      const passes =
        !run.rules.knowsAggregates && !this.compensations.length && cause !== error && !(error instanceof AggregateError);
      if (cause && !passes) await this.compensate(cause);
      throw error;
    } finally {
      if (this.compensations.length) this.noteEffect();
      this.hasEnded = true;
      run.sagas.delete(this);
    }
  }

  /** The block's last call may complete all the same. Then the block has succeeded, and nothing must be undone. */
  private stopCalls(): Promise<void> {
    if (!this.isCancelled) this.run.cancelAll(this.operations(), this);
    return this.run.until(() => !this.awaitsCall());
  }

  private async compensate(cause: Error): Promise<void> {
    const [failures, wasCancelled] = [new Map<string, Failed>(), this.isCancelledAbove()];
    // `Promise.all` leaves the other branches running, and none of them may act after its compensation.
    await this.stop();
    const newestFirst = [...this.compensations].sort((one, other) => other.serial - one.serial);
    for (const one of newestFirst) {
      const work = one.begin();
      if (work) await work.promise.catch((error: Failed) => failures.set(`${work.id}: ${error.type}: ${error.message}`, error));
    }
    if (failures.size) {
      const message = `${cause.message}; these compensations have failed: ${[...failures.keys()].join("; ")}`;
      // A repair retries the cause, so that must not be the step which has failed the block.
      throw new Failed(message, { type: "CompensationFailed", cause: [...failures.values()][0] });
    }
    if (!wasCancelled && this.isCancelledAbove()) throw this.cancellation("it was cancelled during its compensations", { cause });
  }
}
