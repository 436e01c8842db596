// Turns the batches in a history into chunks. docs/internals/formats.md has the form of a batch.
//
// The chunks of a run follow from its history alone, so a reader that resumes at a cursor gets the same ones. After a
// restore or a promotion, other events get the ids of the lost ones. So a cursor also has the time of its event.

import { CallError, Unfit, UsageError } from "../errors";
import type { Chunk } from "../types";
import { LENIENT } from "../values/rules";
import { lengthOf } from "../wire/durations";
import { BATCH_COUNT_MARK, REWOUND_REASON, STREAM_SIGNAL, SWIFT_QUEUE } from "../wire/names";
import { EventType, type HistoryEvent, type Payload, WorkflowTaskFailedCause } from "../wire/schema";
import type { Client } from "./client";
import { endOfStep, nextRunId, successor } from "./runs";

// How often one reader starts again because the cluster has lost what it had read. Then it gets the error.
const REWIND_COUNT_MAX = 10;
const BATCH_COUNT = new RegExp(`${BATCH_COUNT_MARK}(\\d{1,9})$`);

/** `index` counts within its event. */
type Part = Omit<Chunk, "cursor"> & { index: number };

interface Batch {
  step: string;
  /** The beginning and the number of its attempt, and its own number. */
  position: number[];
  values?: unknown[];
  /** A Swift step has no event before its end, so the node has checked the batch. */
  isChecked: boolean;
}

function parse([label, content]: Payload[]): Batch | undefined {
  try {
    const { step, began, attempt, sequence, swift } = JSON.parse(label.data.toString());
    const batch = {
      step: String(step),
      position: [began, attempt, sequence],
      values: content && [...(LENIENT.take(content) as unknown[])],
      isChecked: swift !== undefined,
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

/** Reads the history of one run. */
class Reader {
  /** By the events that have scheduled them. */
  readonly steps = new Map<number, string>();
  /** The steps that have no outcome yet. */
  readonly open = new Set<string>();
  /** The steps whose values the caller has. */
  readonly shown = new Set<string>();
  /** Those of them that are truncated, and whether a lost batch is the reason. */
  readonly truncated = new Map<string, boolean>();
  /** The run that a reset has made, until its first workflow task. Before that, a repair adds the outcomes that it keeps. */
  resetting = "";
  private readonly positions = new Map<string, number[]>();

  restart(steps: string[]): Part[] {
    // In the order of their code points, as in Python, so that a cursor fits both languages.
    const dropped = steps.filter((step) => this.shown.delete(step)).sort((a, b) => Buffer.from(a).compare(Buffer.from(b)));
    for (const step of dropped) {
      this.positions.get(step)?.fill(Infinity, 2);
      this.truncated.delete(step);
    }
    return dropped.map((step, index) => ({ index, kind: "restart", step, value: undefined }));
  }

  private truncate(step: string, isLost: boolean): Part[] {
    if (this.truncated.has(step)) return [];
    this.truncated.set(step, isLost);
    return [{ index: 1, kind: "truncated", step, value: undefined }];
  }

  private checkEnd(step: string, identity: string): Part[] {
    const count = Number(BATCH_COUNT.exec(identity)?.[1]);
    if (!count || this.resetting || (this.shown.has(step) && Number(this.positions.get(step)?.[2]) >= count)) return [];
    this.shown.add(step);
    return this.truncate(step, true);
  }

  read(event: HistoryEvent): Part[] {
    const signal = event.workflowExecutionSignaledEventAttributes;
    if (signal.signalName === STREAM_SIGNAL) return this.readBatch(parse(signal.input.payloads));
    const [end] = endOfStep(event) ?? [];
    if (event.eventType === EventType.ACTIVITY_TASK_SCHEDULED) {
      this.steps.set(event.eventId, event.activityTaskScheduledEventAttributes.activityId);
      this.open.add(event.activityTaskScheduledEventAttributes.activityId);
    } else if (event.eventType === EventType.ACTIVITY_TASK_STARTED) {
      // Only a step's last attempt has this event, and that may have emitted nothing.
      const { scheduledEventId, attempt } = event.activityTaskStartedEventAttributes;
      const step = this.steps.get(scheduledEventId) ?? "";
      if (this.positions.get(step)?.[1] !== attempt) return this.restart([step]);
    } else if (end) {
      const step = this.steps.get(event[end].scheduledEventId) ?? "";
      this.open.delete(step);
      return this.checkEnd(step, event.activityTaskCompletedEventAttributes.identity);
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
    if (!batch || !(batch.isChecked || this.open.has(batch.step))) return [];
    const [{ step, position, values }, former] = [batch, this.positions.get(batch.step)];
    if (former && !isAfter(position, former)) return [];
    const continues = former && !isAfter(position.slice(0, 2), former);
    const hasHole = position[2] > (continues ? former[2] : 0) + 1;
    const parts = former && !continues ? this.restart([step]) : [];
    this.positions.set(step, position);
    this.shown.add(step);
    if (!values || hasHole || this.truncated.has(step)) return parts.concat(this.truncate(step, Boolean(values)));
    return parts.concat(values.map((value, index) => ({ index: index + 1, kind: "value", step, value })));
  }
}

/** The steps whose outcomes a reset has kept, and the event with which the new run's own part begins. */
async function inherited(pages: AsyncIterable<HistoryEvent[]>, runId: string): Promise<[Set<string>, number]> {
  const reader = new Reader();
  for await (const page of pages) {
    for (const event of page) {
      // No event says where the reset of a Swift run begins, so it is read anew.
      if (event.workflowExecutionStartedEventAttributes.taskQueue.name === SWIFT_QUEUE) return [new Set(), 0];
      if (reader.resetting === runId && event.eventType === EventType.WORKFLOW_TASK_SCHEDULED) {
        return [new Set([...reader.steps.values()].filter((step) => !reader.open.has(step))), event.eventId];
      }
      reader.read(event);
    }
  }
  return [new Set(), 0];
}

/** How far the caller has read. */
class Position {
  runId: string;
  runNumber: number;
  eventId = 0;
  private index = 0;
  private time?: number;

  constructor(cursor: string) {
    const found = /^([\w-]*):(\d+):(\d+)(?::(\d+))?(?:@(\d+))?$/.exec(cursor);
    if (!found) throw new UsageError(`'${cursor}' is not a valid cursor: pass the cursor of a chunk from this stream`);
    [this.runId, this.runNumber] = [found[1], Number(found[5] ?? 1)];
    this.move(+found[2], +found[3], found[4] ? +found[4] : undefined);
  }

  move(eventId: number, index = Infinity, time?: number): void {
    [this.eventId, this.index, this.time] = [eventId, index, time];
  }

  /** The ids of steps repeat after continue-as-new, so they end with `@2` in the second run that a reader sees, and so on. */
  private chunk({ kind, step, value }: Part, place: string): Chunk {
    const suffix = this.runNumber > 1 ? `@${this.runNumber}` : "";
    return { kind, step: step + suffix, value, cursor: `${this.runId}:${place}${suffix}` };
  }

  chunks({ eventId, eventTime }: HistoryEvent, parts: Part[]): Chunk[] {
    const time = lengthOf(eventTime);
    if (eventId === this.eventId && time !== (this.time ?? time)) throw this.lost();
    const unread = parts.filter(({ index }) => isAfter([eventId, index], [this.eventId, this.index]));
    return unread.map((part) => this.chunk(part, `${eventId}:${part.index}:${time}`));
  }

  /** No history tells which of these chunks are still to come, so all cursors but the last fit no event. */
  rewind(restarts: Part[]): Chunk[] {
    this.move(0);
    return restarts.map((part) => this.chunk(part, part === restarts.at(-1) ? "0:0" : "1:0:0"));
  }

  lost(): CallError {
    const problem = `a restore or a promotion has lost the cursor's part of the run ${this.runId}`;
    return new CallError("DATA_LOSS", `${problem}: drop all values, and read the stream without \`after\``);
  }
}

export async function* readStream(
  client: Client,
  workflowId: string,
  cursor: string,
  signal?: AbortSignal,
): AsyncGenerator<Chunk, void, undefined> {
  const position = new Position(cursor);
  const pages = (runId: string) => client.pages({ execution: { workflowId, runId }, waitNewEvent: true }, signal);
  if (position.eventId || !position.runId) {
    const info = (await client.describe(workflowId, position.runId, signal)).workflowExecutionInfo;
    position.runId = info.execution.runId;
    if (info.historyLength < position.eventId) throw position.lost();
  }
  let incomplete: string | undefined;
  for (let rewindCount = 0; position.runId; ) {
    const reader = new Reader();
    let last: HistoryEvent | undefined;
    try {
      for await (const page of pages(position.runId)) for (last of page) yield* position.chunks(last, reader.read(last));
    } catch (error) {
      const isRewind = error instanceof CallError && error.reason === REWOUND_REASON;
      if (!isRewind || ++rewindCount > REWIND_COUNT_MAX) throw error;
      if (last && last.eventId >= position.eventId) yield* position.rewind(reader.restart([...reader.shown]));
      continue;
    }
    if (!last || last.eventId < position.eventId) throw position.lost();
    const following = await successor(client, workflowId, position.runId, last);
    if (following && !nextRunId(last)) {
      const [kept, readId] = await inherited(pages(following), following);
      yield* position.chunks(last, reader.restart([...reader.shown].filter((step) => !kept.has(step))));
      position.move(readId);
    } else {
      position.runNumber++;
      position.move(0);
      incomplete ??= [...reader.truncated].find(([, isLost]) => isLost)?.[0];
    }
    position.runId = following;
  }
  // Only now, because a retry may replace the attempt, and the values of other steps must stay readable.
  if (incomplete) {
    const problem = `the history of ${JSON.stringify(workflowId)} lacks values that ${incomplete} has emitted`;
    throw new CallError("DATA_LOSS", `${problem}: use the run's result`);
  }
}
