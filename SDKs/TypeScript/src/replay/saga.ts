// Compensations that run when a block fails or is cancelled.

import { Cancelled, Failed, intended, UsageError } from "../errors";
import type { StepOptions } from "../options";
import type { StepBody, Undo } from "../types";
import type { StepID } from "./ids";
import { Step } from "./operations";
import { currentScope, Scope } from "./scopes";

export interface Compensation {
  id: StepID;
  name: string;
  body: StepBody;
  options: StepOptions;
  serial: number;
  undone?: StepID;
}

export function unclearUndo(id: string): UsageError {
  return new UsageError(`it is not known which step ${id} undoes: put one undo directly before each ctx.step`);
}

export class Saga extends Scope {
  private readonly compensations: Compensation[] = [];

  async guard<T>(block: (undo: Undo) => Promise<T>): Promise<T> {
    const { run } = this;
    const start = run.moment;
    const undo: Undo = (name, body, options = {}) => {
      run.checkStep(name, body, options);
      if (this.isClosed()) return;
      if (!this.contains(currentScope(run)) || !run.sagas.has(this)) {
        run.refuse("undo works only within the block of its saga: give a handler or a later branch a saga of its own");
      }
      const compensation = { id: run.stepId(`undo ${name}`), name, body, options, serial: run.stepIds.count };
      if (!compensation.id.hasKey && /\bkey\b/.test(String(body))) {
        run.refuse(`${compensation.id.id} would have no safe key: give each undo in a branch a name of its own`);
      }
      this.compensations.push(compensation);
      run.undos.push(compensation);
    };
    try {
      const result = await new Promise<T>((resolve, reject) => {
        run.sagas.set(this, () => reject(new Cancelled("the saga was left behind")));
        this.enter(() => block(undo)).then(resolve, reject);
      });
      // If an enclosing saga fails later, it undoes this block, too.
      let outer = this.parent;
      while (outer && !(outer instanceof Saga)) outer = outer.parent;
      outer?.compensations.push(...this.compensations);
      return result;
    } catch (error) {
      const cause = intended(error);
      // Code that caught a bug would continue with the effects of half a block.
      if (!cause && this.compensations.length) run.mistake ??= error;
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
    for (const { id, name, body, options, undone } of [...this.compensations].sort((one, other) => other.serial - one.serial)) {
      const step = Object.assign(new Step(this.run, id, name, body, options, undone), { isCompensation: true });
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
