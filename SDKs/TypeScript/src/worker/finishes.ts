// Reports a result by `FinishStep`, whose response brings the next workflow task, or confirms the decisions that went with it.
// docs/internals/formats.md, "Finishing a step", has the server's rules.

import { UsageError } from "../errors";
import type { Step } from "../replay/operations";
import type { Run } from "../replay/run";
import { decode, encode, type SharedFields } from "../wire/protobuf";
import type { FinishStepRequest, FinishStepResponse, Payloads } from "../wire/schema";
import { Table } from "../wire/tables";
import { repeatMilliseconds, type Shared } from "./decisions";
import type { Lease } from "./lease";
import { type Finisher, insist, isOver } from "./reports";
import { Speculation } from "./speculation";

// For this long after a refusal, the worker uses Temporal's calls.
const REFUSED_MILLISECONDS = 60_000;
// A larger result goes alone, because with its decisions it could exceed the limit of a request.
const RESULT_BYTE_COUNT_MAX = 2 << 20;

function chosenCalls(): string {
  const choice = process.env.RAFTORAL_STEP_CALLS?.trim() ?? "";
  if (["", "task", "separate"].includes(choice)) return choice;
  throw new UsageError(`RAFTORAL_STEP_CALLS is ${JSON.stringify(choice)}: set it to "separate" or "task", or unset it`);
}

/** A task that began with the first of several results would leave the others to a second one. */
function hasOtherStep(run: Run, step: Step): boolean {
  for (const other of run.open.values()) if (other.isStep && other.id !== step.id) return true;
  return false;
}

export class Finishes implements Finisher {
  /** By run id. Each has an attempt, so the slots bound them. */
  readonly speculations = new Table<string, Speculation>();
  private readonly calls = chosenCalls();
  private resumeAt = 0;
  private readonly shared: SharedFields<FinishStepRequest> = {
    fields: { stickyQueue: this.runs.worker.stickyQueue.name, keepsResult: true },
  };

  constructor(private readonly runs: Shared) {}

  private takes({ client, task }: Lease, step: Step, request: Buffer): boolean {
    const { runs } = this;
    if (!client.limits.finishesSteps || this.calls === "separate" || request.length > RESULT_BYTE_COUNT_MAX) return false;
    if (runs.worker.isStopping || !runs.cache.countMax || runs.freeCount() <= 0) return false;
    const entry = runs.entryOf(task.workflowExecution.runId);
    return entry !== undefined && !hasOtherStep(entry.run, step) && (!this.resumeAt || performance.now() >= this.resumeAt);
  }

  async finish(lease: Lease, step: Step, request: Buffer, stored?: Payloads): Promise<boolean> {
    if (!this.takes(lease, step, request)) return false;
    const { runs } = this;
    const { runId } = lease.task.workflowExecution;
    const speculation = stored && this.speculate(lease, step);
    let decisions = speculation && (await speculation.decide(stored));
    if (speculation?.entry.run.hidesFailure()) decisions = undefined;
    const lastEventId = decisions && speculation?.forecast.lastId;
    const fields = { shared: this.shared, decisions, lastEventId };
    const data = encode("FinishStepRequest", fields, request);
    const sent = performance.now();
    // A repetition gets a task only while that is valid, so the task's age counts from the last try.
    let tried = sent;
    const onTry = (now: number): void => {
      tried = now;
    };
    let response: FinishStepResponse | undefined;
    runs.noteProgress(runId, sent);
    try {
      response = await insist(lease, "FinishStep", data, { timeout: repeatMilliseconds(runs.worker.app.lease), onTry });
    } catch (error) {
      if (isOver(lease, error)) throw error;
      this.resumeAt = performance.now() + REFUSED_MILLISECONDS;
      return false;
    } finally {
      if (speculation) this.speculations.delete(runId);
      speculation?.end(response, sent);
    }
    const { keptEventId } = response;
    const kept = keptEventId && response.workflowTask.history.events.find((event) => event.eventId === keptEventId);
    if (kept) kept.activityTaskCompletedEventAttributes.result = decode("RespondActivityTaskCompletedRequest", request).result;
    if (response.workflowTask.taskToken.length) runs.take(response.workflowTask, tried);
    return true;
  }

  /** Takes the run out of the cache, if its code may continue before the result is stored. */
  private speculate(lease: Lease, step: Step): Speculation | undefined {
    const { cache, points, disturbances } = this.runs;
    const { runId } = lease.task.workflowExecution;
    const entry = cache.entries.get(runId);
    // If that code ends the process, the step needs a further attempt, whose result is then stored first.
    if (this.calls === "task" || lease.task.attempt > 1 || lease.isLast() || entry?.forecast?.step !== step) return undefined;
    // The body of a second attempt would see the variables that the code changes.
    if (step.attemptCount > 1) return undefined;
    const point = points.after(step);
    if (!point.isOpen() || !points.isCalm(runId, entry.startedId) || entry.run.mistake || disturbances.has(runId))
      return undefined;
    const speculation = new Speculation(this.runs, runId, entry, entry.forecast, point);
    cache.take(runId);
    cache.beginTask(runId, entry);
    this.speculations.set(runId, speculation);
    return speculation;
  }
}
