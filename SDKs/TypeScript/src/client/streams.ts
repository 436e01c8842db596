// Turns the batches in a history into chunks. docs/internals/formats.md has the form of a batch.
//
// The chunks of a run follow from its history alone, so a reader that resumes at a cursor gets the same ones.

import { Unfit, UsageError } from "../errors";
import type { Chunk } from "../types";
import { STREAM_SIGNAL } from "../wire/names";
import { FORMAT_2 } from "../wire/rules";
import { EventType, type HistoryEvent, type Payload, WorkflowTaskFailedCause } from "../wire/schema";
import type { Client } from "./client";
import { nextRunId, successor } from "./runs";

/** `index` counts within its event. */
type Part = Omit<Chunk, "cursor"> & { index: number };

interface Batch {
  step: string;
  /** The beginning and the number of its attempt, and its own number. */
  position: number[];
  values?: unknown[];
}

function parse([label, content]: Payload[]): Batch | undefined {
  try {
    const { step, began, attempt, sequence } = JSON.parse(label.data.toString());
    const batch = {
      step: String(step),
      position: [began, attempt, sequence],
      values: content && [...(FORMAT_2.take(content) as unknown[])],
    };
    return batch.position.every(Number.isInteger) ? batch : undefined;
  } catch (error) {
    // Anyone who may signal the run can use this name, so only a missing codec is reported.
    if (error instanceof UsageError && !(error instanceof Unfit)) throw error;
  }
}

function isAfter(one: number[], other: number[]): boolean {
  const index = one.findIndex((part, index) => part !== other[index]);
  return one[index] > other[index];
}

/** The event that has scheduled the step which this one ends, or 0. */
function endedStep(event: HistoryEvent): number {
  return (
    event.activityTaskCompletedEventAttributes.scheduledEventId ||
    event.activityTaskFailedEventAttributes.scheduledEventId ||
    event.activityTaskTimedOutEventAttributes.scheduledEventId ||
    event.activityTaskCanceledEventAttributes.scheduledEventId
  );
}

/** Reads the history of one run. */
class Reader {
  /** By the events that have scheduled them. */
  readonly steps = new Map<number, string>();
  /** The steps that have no outcome yet. */
  readonly open = new Set<string>();
  /** The steps whose values the caller has. */
  readonly shown = new Set<string>();
  /** The run that a reset has made, until its first workflow task. Before that, a repair adds the outcomes that it keeps. */
  resetting = "";
  private readonly positions = new Map<string, number[]>();

  restart(steps: string[]): Part[] {
    // In the order of their code points, as in Python, so that a cursor fits both languages.
    const dropped = steps.filter((step) => this.shown.delete(step)).sort((a, b) => Buffer.from(a).compare(Buffer.from(b)));
    for (const step of dropped) this.positions.get(step)?.fill(Infinity, 2);
    return dropped.map((step, index) => ({ index, kind: "restart", step, value: undefined }));
  }

  read(event: HistoryEvent): Part[] {
    const signal = event.workflowExecutionSignaledEventAttributes;
    if (signal.signalName === STREAM_SIGNAL) return this.readBatch(parse(signal.input.payloads));
    if (event.eventType === EventType.ACTIVITY_TASK_SCHEDULED) {
      this.steps.set(event.eventId, event.activityTaskScheduledEventAttributes.activityId);
      this.open.add(event.activityTaskScheduledEventAttributes.activityId);
    } else if (event.eventType === EventType.ACTIVITY_TASK_STARTED) {
      // Only a step's last attempt has this event, and that may have emitted nothing.
      const { scheduledEventId, attempt } = event.activityTaskStartedEventAttributes;
      const step = this.steps.get(scheduledEventId) ?? "";
      if (this.positions.get(step)?.[1] !== attempt) return this.restart([step]);
    } else if (endedStep(event)) {
      this.open.delete(this.steps.get(endedStep(event)) ?? "");
    } else if (event.workflowTaskFailedEventAttributes.cause === WorkflowTaskFailedCause.RESET_WORKFLOW) {
      this.resetting = event.workflowTaskFailedEventAttributes.newRunId;
    } else if (this.resetting && event.eventType === EventType.WORKFLOW_TASK_SCHEDULED) {
      this.resetting = "";
      return this.restart([...this.open]);
    }
    return [];
  }

  private readBatch(batch?: Batch): Part[] {
    // Temporal's server also stores the batches of an attempt that has ended, and repeats them after a reset.
    if (!batch || !this.open.has(batch.step)) return [];
    const [{ step, position, values }, former] = [batch, this.positions.get(batch.step)];
    if (former && !isAfter(position, former)) return [];
    const parts = former && isAfter(position.slice(0, 2), former) ? this.restart([step]) : [];
    this.positions.set(step, position);
    this.shown.add(step);
    const kind = values ? "value" : "truncated";
    return parts.concat((values ?? [undefined]).map((value, index) => ({ index: index + 1, kind, step, value })));
  }
}

/** The steps whose outcomes a reset has kept, and the event with which the new run's own part begins. */
async function inherited(pages: AsyncIterable<HistoryEvent[]>, runId: string): Promise<[Set<string>, number]> {
  const reader = new Reader();
  for await (const page of pages) {
    for (const event of page) {
      if (reader.resetting === runId && event.eventType === EventType.WORKFLOW_TASK_SCHEDULED) {
        return [new Set([...reader.steps.values()].filter((step) => !reader.open.has(step))), event.eventId];
      }
      reader.read(event);
    }
  }
  return [new Set(), 0];
}

/** The ids of steps repeat after continue-as-new, so they end with `@2` in the second run that a reader sees, and so on. */
export async function* readStream(
  client: Client,
  workflowId: string,
  cursor: string,
  signal?: AbortSignal,
): AsyncGenerator<Chunk, void> {
  const found = /^([\w-]*):(\d+):(\d+)(?:@(\d+))?$/.exec(cursor);
  if (!found) throw new UsageError(`'${cursor}' is no cursor: give that of a chunk`);
  let runId = found[1] || (await client.describe(workflowId, "", signal)).workflowExecutionInfo.execution.runId;
  let after = [+found[2], +found[3]];
  let runNumber = Number(found[4] ?? 1);
  const pages = (id: string) => client.pages({ execution: { workflowId, runId: id }, waitNewEvent: true }, signal);

  function* chunks({ eventId }: HistoryEvent, parts: Part[]): Generator<Chunk> {
    const suffix = runNumber > 1 ? `@${runNumber}` : "";
    for (const { index, kind, step, value } of parts) {
      const cursor = `${runId}:${eventId}:${index}${suffix}`;
      if (isAfter([eventId, index], after)) yield { kind, step: step + suffix, value, cursor };
    }
  }

  for (;;) {
    const reader = new Reader();
    let last: HistoryEvent | undefined;
    for await (const page of pages(runId)) for (last of page) yield* chunks(last, reader.read(last));
    const following = last && (await successor(client, workflowId, runId, last));
    if (!last || !following) return;
    if (nextRunId(last)) {
      runNumber++;
      after = [0, 0];
    } else {
      const [kept, readId] = await inherited(pages(following), following);
      yield* chunks(last, reader.restart([...reader.shown].filter((step) => !kept.has(step))));
      after = [readId, Infinity];
    }
    runId = following;
  }
}
