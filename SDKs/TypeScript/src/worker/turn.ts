// One workflow task: its events go to the run, and the commands that the history lacks go back.

import { type CallError, ignore, quoting, UsageError } from "../errors";
import { Feed } from "../replay/feed";
import { isolated } from "../replay/isolation";
import { Run } from "../replay/run";
import { newFailure } from "../values/failures";
import { moveTexts, readableText } from "../wire/codec";
import { encode, type Init } from "../wire/protobuf";
import * as api from "../wire/schema";
import type { Table } from "../wire/tables";
import { type Entry, entryFor } from "./cache";
import { COMPLETION_MILLISECONDS, Decisions, repeatMilliseconds, type Shared, type WorkflowTask } from "./decisions";
import { expose, RECURRENCE_MILLISECONDS_MAX } from "./disturbances";
import { lackOfRoom, sendsResults } from "./map-results";
import { type Point, QUICK_MILLISECONDS } from "./points";

// A completion with eager attempts is repeated through an outage of this length, because they count even if nobody gets them.
const REPEAT_MILLISECONDS_MAX = 600_000;
const UNDO_REFUSAL =
  "has the option undo, but this server cannot let a compensation wait for its step: " +
  "use a Raftoral cluster, or call the saga's undo(…) before the step";
export const COMPLETE = "RespondWorkflowTaskCompleted";

/** It stands outside of `Turn`, so that the callback of a cached run does not keep a task in memory. */
function newEntry({ worker, disturbances, variables }: Shared, { workflowId, runId }: api.WorkflowExecution): Entry {
  const run = new Run(worker, workflowId);
  run.onDisturbed = (error) => variables.enter(() => disturbances.add(run, runId, error));
  return entryFor(run);
}

/** The event that tells the size of a history is on its last page. Until that is read, the first one stands for all. */
function expectedByteCount({ history, nextPageToken, startedEventId }: WorkflowTask): number {
  if (!nextPageToken.length) return history.events.at(-1)?.workflowTaskStartedEventAttributes.historySizeBytes ?? 0;
  return Math.ceil((encode("History", history).length * startedEventId) / Math.max(1, history.events.length));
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

export function unawaited(run: Run): UsageError {
  const [cause] = run.unhandled?.values() ?? [];
  const problem = "the function has returned, but nothing awaits a step or a branch that has failed";
  const remedy = "await it, or catch its error";
  return quoting(new UsageError(`${problem} (${newFailure(cause).message}): ${remedy}`, { cause }), `${problem}: ${remedy}`);
}

export function queryResult(run: Run, query: api.WorkflowQuery, error?: unknown): Init<api.WorkflowQueryResult> {
  try {
    if (error) throw error;
    return { resultType: api.QueryResultType.ANSWERED, answer: run.answer(query) };
  } catch (thrown) {
    const { message } = newFailure(readable(thrown));
    const failure = run.host.client?.settings.codec && moveTexts({ message }, readableText(thrown));
    return { resultType: api.QueryResultType.FAILED, errorMessage: failure?.message ?? message, failure };
  }
}

export class Turn {
  readonly entry: Entry;
  next?: { task: WorkflowTask; sent: number };
  private readonly worker = this.runs.worker;
  private readonly runId = this.task.workflowExecution.runId;
  private readonly firstId = this.task.history.events[0]?.eventId ?? 1;
  private readonly decisions: Decisions;
  /** Where a speculation could have taken the place of this task. */
  private point?: Point;
  private isQuick = false;

  constructor(
    private readonly runs: Shared & { readonly turns: Table<string, Turn> },
    readonly task: WorkflowTask,
  ) {
    // A whole history may be another one than the cache has seen, after a restore or a deletion.
    const entry = runs.cache.take(this.runId);
    const continues =
      entry?.startedId === task.previousStartedEventId && this.firstId > 1 && this.firstId <= entry.run.readId + 3;
    this.entry = continues ? entry : newEntry(runs, task.workflowExecution);
    if (!continues) this.entry.byteCount = expectedByteCount(task);
    runs.cache.beginTask(this.runId, this.entry);
    this.decisions = new Decisions(runs, this.runId, this.entry, task.startedEventId);
  }

  async perform(): Promise<void> {
    const { runs, runId, task, worker, decisions } = this;
    const { client } = worker;
    const { run } = this.entry;
    let sent = 0;
    runs.turns.set(runId, this);
    try {
      const isWhole = !task.nextPageToken.length && !client.settings.codec && (this.entry.startedId || this.firstId === 1);
      const events = isWhole ? task.history.events : await this.load();
      if (client.channel.hasSeenReference) await runs.large.loadTask(task, events, this.entry);
      const feed = this.feedOf(events);
      if (client.limits.finishesSteps) this.observe(events);
      if (!(await isolated(() => this.decide(feed), runs.variables, run))) await this.resume(feed);
      if (run.hidesFailure()) throw unawaited(run);
      const { completion, bound, calling, closing } = decisions;
      if (calling) await client.requireObjects(calling.id, worker.app.lease);
      if (bound) await client.require("pausesSteps", `the step ${bound.id} ${UNDO_REFUSAL}`, worker.app.lease);
      const common = runs.cache.countMax && !worker.isStopping ? runs.stickyFields : runs.plainFields;
      const whole = client.encode(COMPLETE, completion, common);
      decisions.byteCount = whole.length;
      const isLarge = run.hasStore && client.channel.transfers.isLarge(whole);
      const sealed = isLarge
        ? runs.large.sealCompletion(run, whole)
        : client.seal(COMPLETE, whole, false, undefined, run.rules.hasFullCodec);
      let data = sealed === whole ? whole : await sealed;
      if (run.parent && sendsResults(run, closing)) data = await this.fitResults(whole, data);
      sent = performance.now();
      const options = { timeout: COMPLETION_MILLISECONDS, patience: worker.app.lease };
      if (decisions.reservedCount && client.limits.pausesSteps) {
        options.timeout = repeatMilliseconds(worker.app.lease);
        options.patience = REPEAT_MILLISECONDS_MAX;
      }
      this.accept(await client.channel.send(COMPLETE, data, options), sent);
    } catch (error) {
      // The server repeats the task, and a new replay takes the place of this one.
      run.onDisturbed = undefined;
      this.point?.miss();
      if (sent) this.refused(error as CallError);
      else this.fail(readable(error));
      runs.release(runId);
    }
    runs.turns.delete(runId);
    decisions.release();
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
    this.runs.spans?.enter(this.runId, entry, events);
    return new Feed(entry.run, events);
  }

  private observe(events: api.HistoryEvent[]): void {
    const { points } = this.runs;
    const { forecast, run } = this.entry;
    run.needsRealTask = false;
    if (this.task.messages.length) points.surprise(this.runId, this.task.startedEventId);
    else if (forecast?.matches(events)) this.point = points.after(forecast.step);
    else points.observe(this.runId, events);
  }

  private async resume(feed: Feed): Promise<void> {
    const { runs, entry } = this;
    const isSuspect = feed.showsDisturbance() || (!entry.startedId && runs.disturbances.has(this.runId));
    let span = isSuspect ? Math.min(RECURRENCE_MILLISECONDS_MAX, this.worker.app.lease / 2) : 0;
    do {
      // Each pause leaves half of the time to the later ones.
      span /= 2;
      await expose(entry.run, performance.now() + span);
    } while (!(await isolated(() => this.decide(feed), runs.variables, entry.run)));
  }

  /** False if the feed has paused. */
  private async decide(feed: Feed): Promise<boolean> {
    const { task } = this;
    const { run } = this.entry;
    const { completion } = this.decisions;
    const began = performance.now();
    if (!(await feed.advance())) return false;
    completion.taskToken = task.taskToken;
    if (!run.hasRecordedRules) completion.sdkMetadata = { sdkName: "raftoral-typescript", langUsedFlags: run.rules.flags };
    if (task.messages.length || run.updates)
      completion.messages = await run.ownUpdates().deliver(task.messages, completion.commands);
    this.decisions.collect();
    this.isQuick = performance.now() - began < QUICK_MILLISECONDS;
    for (const id in task.queries)
      completion.queryResults = { ...completion.queryResults, [id]: queryResult(run, task.queries[id]) };
    return true;
  }

  private accept(answer: api.RespondWorkflowTaskCompletedResponse, sent: number): void {
    this.runs.large.kept.delete(this.entry.run.workflowId);
    if (this.entry.run.needsRealTask) this.point?.bar();
    else if (this.point && this.isQuick && this.decisions.canJoinResult()) this.point.pass();
    else this.point?.miss();
    if (answer.workflowTask.taskToken.length) this.next ??= { task: answer.workflowTask, sent };
    this.decisions.accept(answer.activityTasks, sent, answer.resetHistoryEventId || undefined);
  }

  private async refused(error: CallError): Promise<void> {
    const { worker, task } = this;
    const { workflowId, runId } = task.workflowExecution;
    if (error.code === "PERMISSION_DENIED") return this.fail(error);
    if (error.code !== "INVALID_ARGUMENT") return;
    // A server refuses the end of a run for which new events have come, and then begins with the first attempt again.
    // Any other refusal returns in the next attempt.
    if (this.decisions.closing) {
      if (task.attempt <= 1) return;
      const described = await worker.client.describe(workflowId, runId).catch(ignore);
      if (described && described.pendingWorkflowTask.attempt <= 1) return;
    }
    worker.report(workflowId, error);
  }

  private fail(error: unknown): void {
    this.runs.stalls.report(this.task, error);
    this.worker.report(this.entry.run.workflowId, error);
  }
}
