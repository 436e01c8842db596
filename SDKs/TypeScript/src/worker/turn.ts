// One workflow task: its events go to the run, and the commands that the history lacks go back.

import type { Client } from "../client/client";
import { type CallError, ignore, Mismatch, UsageError } from "../errors";
import { Feed } from "../replay/feed";
import { flagsOf } from "../replay/formats";
import type { Host } from "../replay/host";
import { isolated } from "../replay/isolation";
import { summarized } from "../replay/markers";
import type { Operation } from "../replay/operation";
import { Activity, Step, Wait } from "../replay/operations";
import { HISTORY_SHARE_MAX } from "../replay/room";
import { Run } from "../replay/run";
import type { Variables } from "../replay/variables";
import { newFailure } from "../wire/failures";
import type { Init } from "../wire/protobuf";
import { INLINE_BYTE_COUNT_MAX } from "../wire/references";
import * as api from "../wire/schema";
import type { Table } from "../wire/tables";
import type { Cache, Entry } from "./cache";
import { type Disturbances, expose, RECURRENCE_MILLISECONDS_MAX } from "./disturbances";
import type { LargeValues } from "./large";
import { lackOfRoom, sendsResults } from "./map-results";

// The steps, children and sent signals that a run has open. Further ones wait in the worker.
const OPEN_WORK_COUNT_MAX = 1_000;
// The inputs that one workflow task sends. Further ones follow in the next.
const INPUT_BYTE_COUNT_MAX = 1 << 20;
// The answer to a completion brings tasks, so it must outlast the first slow commit.
const COMPLETION_MILLISECONDS = 30_000;
// Our server gives a repeated call the same attempts. So that call comes within their lease, and also after an outage.
const REPEAT_MILLISECONDS_MIN = 2_000;
const REPEAT_MILLISECONDS_MAX = 600_000;
const EVENTS_OF_STEP = 6;
export const COMPLETE = "RespondWorkflowTaskCompleted";
export type WorkflowTask = api.PollWorkflowTaskQueueResponse;
type Completion = Init<api.RespondWorkflowTaskCompletedRequest> & { commands: Init<api.Command>[] };

/** A worker, as its workflow tasks see it. */
export interface TurnHost extends Host {
  readonly client: Client;
  readonly isStopping: boolean;
  readonly steps: {
    reservedCount: number;
    reserve(step: Step): boolean;
    take(task: api.PollActivityTaskQueueResponse, sent: number, step: Step): unknown;
    withdraw(operations: Operation[]): void;
  };
  report(workflowId: string, error: unknown): void;
}

/** What the workflow tasks of a worker share. */
interface Shared {
  readonly worker: TurnHost;
  readonly variables: Variables;
  readonly cache: Cache;
  readonly large: LargeValues;
  readonly turns: Table<string, Turn>;
  readonly disturbances: Disturbances;
  readonly plainFields: Buffer;
  readonly stickyFields: Buffer;
  take(task: WorkflowTask, sent: number): void;
  release(runId: string, result?: api.Payloads): void;
}

/** It stands outside of `Turn`, so that the callback of a cached run does not keep a task in memory. */
function newEntry({ worker, disturbances, variables }: Shared, { workflowId, runId }: api.WorkflowExecution): Entry {
  const run = new Run(worker, workflowId);
  run.onDisturbed = (error) => variables.enter(() => disturbances.add(run, runId, error));
  run.hasStore = worker.client.settings.store !== undefined;
  return { run, byteCount: 0, largeByteCount: 0, startedId: 0 };
}

/** A function can throw a value whose properties throw in turn. That must not end the worker. */
function readable(thrown: unknown): unknown {
  try {
    newFailure(thrown);
    return thrown;
  } catch {
    return new UsageError("the function has thrown a value that cannot be read: throw an Error whose message is a string");
  }
}

/** The most that a value of this size adds to the history. */
function inHistory(run: Run, byteCount: number): number {
  return run.hasStore && run.rules.format > 1 ? Math.min(byteCount, INLINE_BYTE_COUNT_MAX) : byteCount;
}

export function queryResult(run: Run, query: api.WorkflowQuery, error?: unknown): Init<api.WorkflowQueryResult> {
  try {
    if (error) throw error;
    return { resultType: api.QueryResultType.ANSWERED, answer: run.answer(query) };
  } catch (thrown) {
    return { resultType: api.QueryResultType.FAILED, errorMessage: newFailure(readable(thrown)).message };
  }
}

export class Turn {
  readonly entry: Entry;
  next?: { task: WorkflowTask; sent: number };
  private readonly worker = this.runs.worker;
  private readonly runId = this.task.workflowExecution.runId;
  private readonly firstId = this.task.history.events[0]?.eventId ?? 1;
  private withdrawn: Operation[] = [];
  private eagerCount = 0;
  /** A new step that chooses to pause or has the option `undo`, unless the server is known to offer these. */
  private pausing?: Activity;
  private closing?: Init<api.Command>;

  constructor(
    private readonly runs: Shared,
    private readonly task: WorkflowTask,
  ) {
    // A whole history may be another one than the cache has seen, after a restore or a deletion.
    const entry = runs.cache.take(this.runId);
    const continues =
      entry?.startedId === task.previousStartedEventId && this.firstId > 1 && this.firstId <= entry.run.readId + 3;
    this.entry = continues ? entry : newEntry(runs, task.workflowExecution);
  }

  async perform(): Promise<void> {
    const { runs, runId, task, worker } = this;
    const { client } = worker;
    let sent = 0;
    runs.turns.set(runId, this);
    try {
      const isWhole = !task.nextPageToken.length && !client.settings.codec && (this.entry.startedId || this.firstId === 1);
      const events = isWhole ? task.history.events : await this.load();
      if (client.channel.hasSeenReference) await runs.large.loadTask(task, events, this.entry);
      const feed = this.feedOf(events);
      const completion = (await isolated(() => this.decide(feed), runs.variables)) ?? (await this.resume(feed));
      if (this.pausing) await client.requirePauses(`the step ${this.pausing.id}`, worker.app.lease, this.pausing.isBound);
      const common = runs.cache.countMax && !worker.isStopping ? runs.stickyFields : runs.plainFields;
      const { run } = this.entry;
      const whole = client.encode(COMPLETE, completion, common);
      const isLarge = run.hasStore && client.channel.transfers.isLarge(whole);
      let data = await (isLarge ? runs.large.sealCompletion(run, whole) : client.seal(COMPLETE, whole));
      if (run.parent && sendsResults(run, this.closing)) data = await this.fitResults(whole, data);
      sent = performance.now();
      const options = { timeout: COMPLETION_MILLISECONDS, patience: worker.app.lease };
      if (this.eagerCount && client.limits.pausesSteps) {
        options.timeout = Math.min(options.timeout, Math.max(worker.app.lease / 2, REPEAT_MILLISECONDS_MIN));
        options.patience = REPEAT_MILLISECONDS_MAX;
      }
      this.accept(await client.channel.send(COMPLETE, data, options), sent);
    } catch (error) {
      // The server repeats the task, and a new replay takes the place of this one.
      this.entry.run.onDisturbed = undefined;
      if (sent) this.refused(error as CallError);
      else this.fail(readable(error));
      runs.release(runId);
    }
    worker.steps.reservedCount -= this.eagerCount;
    runs.turns.delete(runId);
    if (this.next) runs.take(this.next.task, this.next.sent);
  }

  private async fitResults(whole: Buffer, sealed: Buffer): Promise<Buffer> {
    const { run } = this.entry;
    let data = sealed;
    let error = await lackOfRoom(this.worker.client, run, data.length);
    if (error && run.hasStore) {
      data = await this.runs.large.sealCompletion(run, whole, true);
      error = await lackOfRoom(this.worker.client, run, data.length);
    }
    if (error) throw error;
    return data;
  }

  private async load(): Promise<api.HistoryEvent[]> {
    const { client } = this.worker;
    const { workflowExecution: execution, nextPageToken, history, startedEventId } = this.task;
    await client.unseal("PollWorkflowTaskQueueResponse", this.task);
    const later = nextPageToken.length ? await client.history({ execution, nextPageToken }) : [];
    // The task's own events may not be stored yet.
    const earlier =
      !this.entry.startedId && this.firstId > 1 ? (await client.history({ execution })).slice(0, this.firstId - 1) : [];
    return [...earlier, ...history.events, ...later].filter((event) => event.eventId <= startedEventId);
  }

  private feedOf(events: api.HistoryEvent[]): Feed {
    const { task, entry } = this;
    const last = events.at(-1);
    if (last?.eventId !== task.startedEventId || events.length !== last.eventId - (entry.startedId ? this.firstId : 1) + 1) {
      throw new Error("the history has a gap, as it can after a restore; the next attempt reads it again");
    }
    entry.byteCount = last.workflowTaskStartedEventAttributes.historySizeBytes;
    this.runs.disturbances.check(this.runId);
    return new Feed(entry.run, events);
  }

  private async resume(feed: Feed): Promise<Completion> {
    const { runs, entry } = this;
    const isSuspect = feed.showsDisturbance() || (!entry.startedId && runs.disturbances.has(this.runId));
    let span = isSuspect ? Math.min(RECURRENCE_MILLISECONDS_MAX, this.worker.app.lease / 2) : 0;
    for (;;) {
      // Each pause leaves half of the time to the later ones.
      span /= 2;
      await expose(entry.run, performance.now() + span);
      const completion = await isolated(() => this.decide(feed), runs.variables);
      if (completion) return completion;
    }
  }

  /** None if the feed has paused. */
  private async decide(feed: Feed): Promise<Completion | undefined> {
    const { task } = this;
    const { run } = this.entry;
    if (!(await feed.advance())) return undefined;
    const completion: Completion = { taskToken: task.taskToken, commands: [] };
    if (!run.hasRecordedRules) completion.sdkMetadata = { sdkName: "raftoral-typescript", langUsedFlags: flagsOf(run.rules) };
    if (task.messages.length || run.updates)
      completion.messages = await run.ownUpdates().deliver(task.messages, completion.commands);
    if (run.notes.length) completion.commands.push(...run.notes.splice(0));
    this.closing = run.closingCommand();
    if (this.closing) {
      completion.commands.push(...run.markers(), this.closing);
      this.withdrawn = [...run.open.values()];
    } else {
      this.addOperations(run, completion);
      completion.commands.push(...run.markers());
    }
    for (const id in task.queries)
      completion.queryResults = { ...completion.queryResults, [id]: queryResult(run, task.queries[id]) };
    return completion;
  }

  private addOperations(run: Run, completion: Completion): void {
    for (const operation of run.unwanted) {
      const withdrawal = operation.withdrawal();
      if (!withdrawal) continue;
      completion.commands.push(withdrawal);
      this.withdrawn.push(operation);
      run.unwanted.delete(operation);
    }
    let openCount = 0;
    let byteCount = 0;
    let isFull = false;
    let resultByteCount = 0;
    for (const operation of run.recorded.values()) {
      openCount += Number(operation.isWork);
      resultByteCount += inHistory(run, run.room.expected(operation));
    }
    const canPause = this.worker.client.limits.pausesSteps;
    for (const operation of run.unsent) {
      if (!operation.command || (operation.isWork && openCount >= OPEN_WORK_COUNT_MAX)) continue;
      if (byteCount > INPUT_BYTE_COUNT_MAX) {
        completion.forceCreateNewWorkflowTask = true;
        break;
      }
      const expected = inHistory(run, run.room.expected(operation));
      const inputByteCount = operation instanceof Activity ? operation.inputByteCount : inHistory(run, operation.inputByteCount);
      const reserved = openCount && expected && resultByteCount + expected;
      // A deadline must begin, also while the work that it limits waits for room.
      if (operation.isWork) isFull ||= !this.hasRoom(openCount, reserved + byteCount + inputByteCount);
      if (operation.isWork ? isFull : !this.hasRoom(openCount, byteCount)) continue;
      openCount += Number(operation.isWork);
      resultByteCount += expected;
      byteCount += operation.inputByteCount;
      if (operation instanceof Step && this.worker.steps.reserve(operation)) this.eagerCount++;
      if (!canPause && operation instanceof Activity && (operation.isBound || operation.choosesPause)) this.pausing = operation;
      const isShown = operation instanceof Wait && run.rules.format > 1;
      completion.commands.push(isShown ? summarized(operation.command, operation.describe()) : operation.command);
      run.unsent.delete(operation);
    }
  }

  /** Throws unless open work is left, which usually needs less room than is set aside for it. */
  private hasRoom(openCount: number, addedByteCount: number): boolean {
    const { client } = this.worker;
    const eventShare = (this.task.startedEventId + EVENTS_OF_STEP * (openCount + 1)) / client.limits.historyEvents;
    const byteCount = this.entry.run.room.byteCount + addedByteCount;
    const fits = Math.max(eventShare, byteCount / client.limits.historyBytes) <= HISTORY_SHARE_MAX;
    if (fits || openCount) return fits;
    client.learnLimits();
    throw new UsageError(
      `the history has ${this.task.startedEventId} events and ${this.entry.byteCount} bytes, which is near its limit: raise that ` +
        "with 'raftoral namespace update --max-history-events' or '--max-history-bytes', and use ctx.continueAsNew",
    );
  }

  private accept(answer: api.RespondWorkflowTaskCompletedResponse, sent: number): void {
    this.runs.large.kept.delete(this.entry.run.workflowId);
    for (const task of answer.activityTasks) this.worker.steps.take(task, sent, this.entry.run.open.get(task.activityId) as Step);
    if (this.withdrawn.length) this.worker.steps.withdraw(this.withdrawn);
    if (answer.workflowTask.taskToken.length) this.next ??= { task: answer.workflowTask, sent };
    this.entry.startedId = answer.resetHistoryEventId || this.task.startedEventId;
    if (this.closing)
      this.runs.release(this.runId, this.closing.completeWorkflowExecutionCommandAttributes?.result as api.Payloads);
    else this.runs.cache.put(this.runId, this.entry);
  }

  private refused(error: CallError): void {
    if (
      (error.code === "INVALID_ARGUMENT" && !error.message.includes("UnhandledCommand")) ||
      error.code === "PERMISSION_DENIED"
    ) {
      this.worker.report(this.entry.run.workflowId, error);
    }
  }

  private fail(error: unknown): void {
    const { NON_DETERMINISTIC_ERROR, WORKFLOW_WORKER_UNHANDLED_FAILURE } = api.WorkflowTaskFailedCause;
    const cause = error instanceof Mismatch ? NON_DETERMINISTIC_ERROR : WORKFLOW_WORKER_UNHANDLED_FAILURE;
    const request = { taskToken: this.task.taskToken, cause, failure: newFailure(error) };
    // The server repeats a failed task at once. Later attempts are left to time out, which paces them.
    if (this.task.attempt <= 1) this.worker.client.ask("RespondWorkflowTaskFailed", request).catch(ignore);
    this.worker.report(this.entry.run.workflowId, error);
  }
}
