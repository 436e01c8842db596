// Compensations that run when a block fails or is cancelled.

import { Cancelled, Failed, ignore, intended, UsageError } from "../errors";
import type { Schema, StepOptions } from "../options";
import type { Attempt, StepBody, Undo } from "../types";
import type { StepID } from "./ids";
import type { Branch } from "./operation";
import { checkStep, Step } from "./operations";
import { Scope } from "./scopes";
import { type RunState, scopes } from "./state";
import { Variables } from "./variables";

export interface Compensation {
  id: StepID;
  name: string;
  body: StepBody;
  options: StepOptions;
  serial: number;
  variables: Variables;
  undone?: StepID;
  /** The step that has it as its option `undo`. */
  bound?: Step;
}

export type BoundUndo = (attempt: Attempt, result: never) => unknown;

export function unclearUndo(id: string): UsageError {
  return new UsageError(`it is not known which step ${id} undoes: put one undo directly before each ctx.step`);
}

/** The innermost saga from this scope on that has not ended. */
function openSaga(scope: Branch | undefined): Saga | undefined {
  return scope && (scope instanceof Saga && scope.run.sagas.has(scope) ? scope : openSaga(scope.parent));
}

// By the arguments of their blocks.
const namedSagas = new WeakMap<Undo, Saga>();

export function withinSaga<T>(run: RunState, name: Undo, begin: () => T): T {
  const saga = namedSagas.get(name);
  if (saga?.run !== run) run.refuse("the option saga takes the argument of a saga's block: ctx.saga(async (saga) => …)");
  // A branch of `ctx.race` within the saga keeps its step.
  return openSaga(run.scope()) === saga ? begin() : scopes.run(saga, begin);
}

/** A limiter or an emitter runs a callback in its caller's async context. So that context cannot choose between sagas. */
export function checkOnlySaga(run: RunState, stepName: string): void {
  const saga = openSaga(run.scope());
  if (!saga || !(saga.hasOverlapped || saga.rivals().length)) return;
  run.refuse(
    `${stepName} has the option undo, and sagas run side by side, so name its saga: ` +
      "ctx.saga(async (saga) => ctx.step(name, body, { saga, undo }))",
  );
}

/** Begins a step that has the option `undo`. */
export function boundStep(
  run: RunState,
  name: string,
  body: StepBody,
  given: StepOptions & { schema?: Schema<unknown> },
  undo: BoundUndo,
): Step {
  checkStep(run, name, body, given);
  if (typeof undo !== "function") run.refuse("the option undo takes a function, as in { undo: (attempt, result) => … }");
  const saga = openSaga(run.scope());
  if (!saga) run.refuse("the option undo works only within ctx.saga: give a handler a saga of its own");
  const [undone, id] = [run.stepId(name), run.stepId(`undo ${name}`)];
  if (run.undos.length === 1) run.undos[0].undone = undone;
  const choice = run.host.app.onMaxAttempts ?? "pause";
  const step = new Step(run, undone, name, body, { ...given, onMaxAttempts: given.onMaxAttempts ?? choice });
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
  const options = { ...given, attempts: undefined, onMaxAttempts: choice };
  saga.compensations.push({
    id,
    name: `undo ${name}`,
    body: withResult,
    options,
    serial: run.stepIds.count,
    variables: step.variables,
    undone,
    bound: step,
  });
  return step;
}

export class Saga extends Scope {
  readonly compensations: Compensation[] = [];
  /** Whether another saga has run beside it, whose callbacks may still be queued. */
  hasOverlapped = false;

  /** The open sagas that do not enclose this one. */
  rivals(): Saga[] {
    return [...this.run.sagas.keys()].filter((other): other is Saga => other instanceof Saga && !other.contains(this));
  }

  async guard<T>(block: (undo: Undo) => Promise<T>): Promise<T> {
    const { run } = this;
    const start = run.moment;
    const undo: Undo = (name, body, options = {}) => {
      checkStep(run, name, body, options);
      if (this.isClosed()) return;
      if (!this.contains(run.scope()) || !run.sagas.has(this)) {
        run.refuse("undo works only within the block of its saga: give a handler or a later branch a saga of its own");
      }
      const id = run.stepId(`undo ${name}`);
      const compensation: Compensation = { id, name, body, options, serial: run.stepIds.count, variables: new Variables() };
      this.compensations.push(compensation);
      run.undos.push(compensation);
    };
    namedSagas.set(undo, this);
    for (const rival of this.rivals()) {
      rival.hasOverlapped = true;
      this.hasOverlapped = true;
    }
    try {
      const result = await new Promise<T>((resolve, reject) => {
        run.sagas.set(this, () => reject(new Cancelled("the saga was left behind")));
        this.enter(() => block(undo)).then(resolve, reject);
      });
      // If an enclosing saga fails later, it undoes this block, too.
      let outer = this.parent;
      while (outer && !(outer instanceof Saga)) outer = outer.parent;
      outer?.compensations.push(...this.compensations);
      // This block may be in a branch that has outlived the enclosing one.
      if (outer && !run.sagas.has(outer)) openSaga(outer)?.compensations.push(...this.compensations.filter((one) => one.bound));
      return result;
    } catch (error) {
      const cause = intended(error);
      // Code that caught a bug would continue with the effects of half a block.
      if (!cause && this.compensations.length) run.stall(error);
      if (cause) await this.compensate(cause);
      run.join(start);
      throw error;
    } finally {
      run.sagas.delete(this);
    }
  }

  private async compensate(cause: Error): Promise<void> {
    const [failures, wasCancelled] = [new Map<string, Failed>(), this.isCancelledAbove()];
    // `Promise.all` leaves the other branches running, and none of them may act after its compensation.
    await this.stop();
    const newestFirst = [...this.compensations].sort((one, other) => other.serial - one.serial);
    for (const { id, name, body, options, variables, undone, bound } of newestFirst) {
      // A step that was never scheduled cannot have acted.
      if (bound && !bound.eventId) continue;
      const step = Object.assign(new Step(this.run, id, name, body, options, undone), { isCompensation: true, variables });
      await step.promise.catch((error: Failed) => failures.set(`${step.id}: ${error.type}: ${error.message}`, error));
    }
    if (failures.size) {
      const message = `${cause.message}; these compensations have failed: ${[...failures.keys()].join("; ")}`;
      // A repair retries the cause, so that must not be the step which has failed the block.
      throw new Failed(message, { type: "CompensationFailed", cause: [...failures.values()][0] });
    }
    if (!wasCancelled && this.isCancelledAbove()) throw new Cancelled("it was cancelled during its compensations", { cause });
  }
}
