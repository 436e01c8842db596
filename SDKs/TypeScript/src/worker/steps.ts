// The attempts of a worker, and their slots.

import type { Operation } from "../replay/operation";
import { Step, ticketOf } from "../replay/operations";
import type { PollActivityTaskQueueResponse } from "../wire/schema";
import { Execution } from "./execution";
import type { Worker } from "./worker";

export class Steps {
  /** Each until its outcome is reported. */
  readonly attempts = new Set<Execution>();
  reservedCount = 0;
  /** Open polls can bring more than there are slots. These keep their leases while they wait. */
  private readonly waiting = new Map<Execution, () => void>();

  constructor(
    private readonly worker: Worker,
    private readonly slotCount: number,
  ) {}

  freeCount(): number {
    return this.slotCount - this.attempts.size - this.reservedCount;
  }

  /** Decides whether the step is to come back with the answer to its workflow task. */
  reserve(step: Step): boolean {
    const isEager = !step.options.queue && !this.worker.isStopping && this.freeCount() > 0;
    step.attributes.requestEagerExecution = isEager;
    this.reservedCount += Number(isEager);
    return isEager;
  }

  async take(task: PollActivityTaskQueueResponse, sent: number, step?: Step): Promise<void> {
    const execution = new Execution(this.worker, task, sent);
    const mustWait = this.attempts.add(execution).size > this.slotCount;
    await execution.perform(step, mustWait ? new Promise((resolve) => this.waiting.set(execution, resolve)) : undefined);
    this.attempts.delete(execution);
    // One that was aborted while it waited has no slot to pass on.
    if (!this.waiting.delete(execution)) this.passSlot();
    if (this.freeCount() === 1) this.worker.poll();
  }

  private passSlot(): void {
    const [next] = this.waiting.keys();
    this.waiting.get(next)?.();
    this.waiting.delete(next);
  }

  /** Other workers learn of a cancellation by their next heartbeat. */
  withdraw(operations: Operation[]): void {
    const tickets = new Set(operations.flatMap((operation) => (operation instanceof Step ? [operation.ticket] : [])));
    for (const execution of tickets.size ? this.attempts : []) {
      if (tickets.has(ticketOf(execution.task.input))) execution.abort("cancelled");
    }
  }
}
