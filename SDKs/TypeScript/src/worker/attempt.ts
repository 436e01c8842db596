// What the body of a step knows about itself. Each member is made on demand.

import { UsageError } from "../errors";
import { type StepID, uuid5 } from "../replay/ids";
import type { Step } from "../replay/operations";
import { unclearUndo } from "../replay/saga";
import type { Attempt } from "../types";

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

  #keyOf({ id, hasKey }: StepID): string {
    if (hasKey) return uuid5(this.#step.run.originalId, id);
    const error = new UsageError(
      `${id} has no safe key, because its number depends on which of several results came first: ` +
        `name each such step, as in ctx.step(\`${this.name}-\${item.id}\`, …)`,
    );
    return this.#lackKey(error);
  }

  /** A bug must neither start a compensation nor skip one. So the step pauses, even if it catches the error. */
  #lackKey(error: Error): never {
    this.#execution.unknownKey = error;
    throw error;
  }

  get key(): string {
    return this.#keyOf(this.#step);
  }

  get undoneKey(): string {
    if (this.#step.undone) return this.#keyOf(this.#step.undone);
    return this.#lackKey(unclearUndo(this.#step.id));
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

  get signal(): AbortSignal {
    return this.#execution.controller().signal;
  }

  get emit(): (value: unknown) => void {
    return (value) => this.#execution.emit(value);
  }
}
