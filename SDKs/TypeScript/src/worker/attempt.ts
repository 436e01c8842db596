// What the body of a step knows about itself. Each member is made on demand.

import { UsageError } from "../errors";
import { keyOf, type StepIdentity } from "../replay/ids";
import type { Step } from "../replay/operations";
import type { Attempt } from "../types";

const OTHER_REMEDY = "see to the effect yourself, and run 'raftoral step complete'";

interface Execution {
  readonly task: { readonly attempt: number };
  unknownKey?: Error;
  controller(): AbortController;
  emit(value: unknown): void;
}

export class StepAttempt implements Attempt {
  readonly #execution: Execution;
  readonly #step: Step;

  constructor(execution: Execution, step: Step) {
    this.#execution = execution;
    this.#step = step;
  }

  #keyOf(identity: StepIdentity): string {
    return (
      keyOf(this.#step.run.originalId, identity) ??
      this.#lackKey(
        `${identity.place} has no key: only the first step of a name has one without an id. ` +
          "Give each such step the option { id: item.id }, deploy that, and run 'raftoral step retry'",
      )
    );
  }

  /** A bug must neither start a compensation nor skip one. So the step pauses, even if it catches the error. */
  #lackKey(message: string): never {
    this.#execution.unknownKey = new UsageError(`${message}. Or ${OTHER_REMEDY}`);
    throw this.#execution.unknownKey;
  }

  get key(): string {
    return this.#keyOf(this.#step.identity);
  }

  get undoneKey(): string {
    if (this.#step.undone) return this.#keyOf(this.#step.undone);
    return this.#lackKey(
      `it is not known which step ${this.#step.id} undoes: put one undo directly before each ctx.step. ` +
        "For this run, deploy a body that finds the effect without undoneKey, and run 'raftoral step retry'",
    );
  }

  get number(): number {
    return this.#execution.task.attempt;
  }

  get name(): string {
    return this.#step.name;
  }

  get workflowId(): string {
    return this.#step.run.workflowId;
  }

  get scheduledTime(): Date | undefined {
    const time = this.#step.run.scheduledMilliseconds;
    return time === undefined ? undefined : new Date(time);
  }

  get signal(): AbortSignal {
    return this.#execution.controller().signal;
  }

  get emit(): (value: unknown) => void {
    return (value) => this.#execution.emit(value);
  }
}
