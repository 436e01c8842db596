// Runs whose code has continued without an event: after I/O, or when another run has released a limiter that they share.
//
// No workflow task is under way then, so nothing would show that the run is stuck. The worker asks for a task, and fails it.

import { randomUUID } from "node:crypto";
import { setImmediate as nextImmediate, setTimeout as sleep } from "node:timers/promises";
import type { Client } from "../client/client";
import { ignore } from "../errors";
import type { Run } from "../replay/run";
import { WAKE_SIGNAL } from "../wire/names";

// The disturbed runs that a worker remembers. It forgets the oldest first.
const DISTURBED_RUN_COUNT_MAX = 10_000;
// A replay may find the limiter free. After so many disturbances, a worker fails each task of the run.
const DISTURBANCE_COUNT_MAX = 3;
// A pause of a workflow task lasts for so many immediates, by which libraries of promises continue.
const IMMEDIATE_COUNT = 4;
// After a disturbance, the pauses of a task wait this long for it to recur, but at most for half a lease.
export const RECURRENCE_MILLISECONDS_MAX = 5_000;

/** Gives callbacks from outside the time to reach the run, which stalls it. */
export async function expose(run: Run, until: number): Promise<void> {
  for (let count = 0; count < IMMEDIATE_COUNT; count++) await nextImmediate();
  while (!run.mistake && performance.now() < until) await sleep(20);
}

export class Disturbances {
  private readonly runs = new Map<string, { error: Error; count: number; isShown: boolean }>();

  constructor(private readonly worker: { client: Client; report(workflowId: string, error: unknown): void }) {}

  add({ workflowId, rules }: Run, runId: string, error: Error): void {
    const former = this.runs.get(runId);
    if (former && !former.isShown) return;
    this.runs.set(runId, { error, count: (former?.count ?? 0) + 1, isShown: false });
    if (this.runs.size > DISTURBED_RUN_COUNT_MAX) this.runs.delete(this.runs.keys().next().value as string);
    // Another function may be executing now.
    setImmediate(() => {
      this.worker.report(workflowId, error);
      // Without the role application, or in format 1, the run's next event brings the task.
      if (!rules.recordsSeen) return;
      const request = { workflowExecution: { workflowId, runId }, signalName: WAKE_SIGNAL, requestId: randomUUID() };
      this.worker.client.ask("SignalWorkflowExecution", request).catch(ignore);
    });
  }

  has(runId: string): boolean {
    return this.runs.has(runId);
  }

  /** Throws if this workflow task has to fail. */
  check(runId: string): void {
    const known = this.runs.get(runId);
    if (!known || (known.isShown && known.count < DISTURBANCE_COUNT_MAX)) return;
    known.isShown = true;
    throw known.error;
  }
}
