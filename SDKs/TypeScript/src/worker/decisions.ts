// The commands of one workflow task, real or assumed, and what follows once the server has stored them.

import type { Client } from "../client/client";
import { UsageError } from "../errors";
import { summarized } from "../replay/commands";
import { Forecast } from "../replay/forecast";
import type { Host } from "../replay/host";
import type { Variables } from "../replay/isolation";
import { Leftovers } from "../replay/leftovers";
import { Call, Read } from "../replay/objects/calls";
import type { Operation } from "../replay/operation";
import { Activity, Step, Wait } from "../replay/operations";
import { HISTORY_SHARE_MAX } from "../replay/room";
import type { Run } from "../replay/run";
import type { Init } from "../wire/protobuf";
import { INLINE_BYTE_COUNT_MAX } from "../wire/references";
import type * as api from "../wire/schema";
import type { Cache, Entry } from "./cache";
import type { Disturbances } from "./disturbances";
import type { LargeValues } from "./large";
import { needsRoom, sendsResults } from "./map-results";
import type { Points } from "./points";
import type { Spans } from "./spans";
import type { Stalls } from "./stalls";

// The steps, children and sent signals that a run has open. Further ones wait in the worker.
const OPEN_WORK_COUNT_MAX = 1_000;
// The inputs that one workflow task sends. Further ones follow in the next.
const INPUT_BYTE_COUNT_MAX = 1 << 20;
// The decisions of one `FinishStep`. Larger ones would gain little by sharing a call.
const FINISH_BYTE_COUNT_MAX = 64 << 10;
/** The answer to a completion brings tasks, so it must outlast the first slow commit. */
export const COMPLETION_MILLISECONDS = 30_000;
const REPEAT_MILLISECONDS_MIN = 2_000;
const EVENTS_OF_STEP = 6;
export type WorkflowTask = api.PollWorkflowTaskQueueResponse;
type Completion = Init<api.RespondWorkflowTaskCompletedRequest> & { commands: Init<api.Command>[] };

/** A worker, as its workflow tasks see it. */
export interface TurnHost extends Host {
  readonly client: Client;
  readonly isStopping: boolean;
  readonly options: { cache?: number; cacheBytes?: number; slots?: number };
  readonly stickyQueue: Init<api.TaskQueue>;
  readonly deploymentOptions?: Init<api.WorkerDeploymentOptions>;
  readonly steps: {
    reservedCount: number;
    mayPassSlot(): boolean;
    reserve(step: Step, hasSlot: boolean): boolean;
    take(task: api.PollActivityTaskQueueResponse, sent: number, step?: Step): unknown;
    withdraw(operations: Operation[]): void;
  };
  report(workflowId: string, error: unknown): void;
}

/** What the workflow tasks of a worker share. */
export interface Shared {
  readonly worker: TurnHost;
  readonly variables: Variables;
  readonly cache: Cache;
  readonly large: LargeValues;
  readonly points: Points;
  readonly stalls: Stalls;
  readonly spans?: Spans;
  readonly disturbances: Disturbances;
  readonly versionFields: Buffer;
  readonly plainFields: Buffer;
  readonly stickyFields: Buffer;
  freeCount(): number;
  entryOf(runId: string): Entry | undefined;
  noteProgress(runId: string, now: number): void;
  take(task: WorkflowTask, sent: number): void;
  release(runId: string, result?: api.Payloads): void;
}

/** Our server gives a repeated call the same tasks. So that call comes within their lease. */
export function repeatMilliseconds(lease: number): number {
  return Math.min(COMPLETION_MILLISECONDS, Math.max(lease / 2, REPEAT_MILLISECONDS_MIN));
}

/** The most that a value of this size adds to the history. */
function inHistory(run: Run, byteCount: number): number {
  return run.hasStore && run.rules.hasReferences ? Math.min(byteCount, INLINE_BYTE_COUNT_MAX) : byteCount;
}

export class Decisions {
  readonly completion: Completion = { commands: [] };
  /** Of the encoded completion. */
  byteCount = 0;
  /** The slots that it has claimed for eager attempts. */
  reservedCount = 0;
  /** A new step with the option `undo`, unless the server is known to offer that. */
  bound?: Activity;
  /** A new call or read of an object, unless the server is known to have objects. */
  calling?: Operation;
  closing?: Init<api.Command>;
  private readonly worker = this.runs.worker;
  private withdrawn: Operation[] = [];
  private leftovers?: Leftovers;

  /** With `hasSlot` they go with the result of an attempt, whose slot becomes free with the same response. */
  constructor(
    private readonly runs: Shared,
    private readonly runId: string,
    private readonly entry: Entry,
    private readonly startedId: number,
    private hasSlot = false,
  ) {}

  /** Takes the commands that the history lacks. Throws the function's bug. */
  collect(): void {
    const { completion } = this;
    const { run } = this.entry;
    if (!run.hasEnded()) run.views.record();
    if (run.notes.length) completion.commands.push(...run.notes.splice(0));
    this.closing = run.closingCommand();
    if (this.closing) {
      this.leftovers = new Leftovers(run, this.closing);
      completion.commands.push(...run.markers(), ...this.leftovers.markers(), this.closing);
      this.withdrawn = [...run.open.values()];
    } else {
      this.addOperations(run, completion);
      completion.commands.push(...run.markers());
    }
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
    const { pausesSteps: canPause, hasObjects } = this.worker.client.limits;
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
      if (operation instanceof Step) this.reserve(operation);
      if (!hasObjects && (operation instanceof Call || operation instanceof Read)) this.calling = operation;
      if (!canPause && operation instanceof Activity && operation.isBound) this.bound = operation;
      const isShown = operation instanceof Wait && run.rules.recordsSeen;
      completion.commands.push(isShown ? summarized(operation.command, operation.describe()) : operation.command);
      run.unsent.delete(operation);
    }
  }

  /** Throws unless open work is left, which usually needs less room than is set aside for it. */
  private hasRoom(openCount: number, addedByteCount: number): boolean {
    const { client } = this.worker;
    const eventShare = (this.startedId + EVENTS_OF_STEP * (openCount + 1)) / client.limits.historyEvents;
    const byteCount = this.entry.run.room.byteCount + addedByteCount;
    const fits = Math.max(eventShare, byteCount / client.limits.historyBytes) <= HISTORY_SHARE_MAX;
    if (fits || openCount) return fits;
    client.learnLimits();
    throw new UsageError(
      `the history has ${this.startedId} events and ${this.entry.byteCount} bytes, which is near its limit: raise the limit ` +
        "with 'raftoral namespace update --max-history-events' or '--max-history-bytes', and use ctx.continueAsNew",
    );
  }

  private reserve(step: Step): void {
    const { steps } = this.worker;
    const inherits = this.hasSlot && steps.mayPassSlot();
    if (!steps.reserve(step, inherits)) return;
    if (inherits) this.hasSlot = false;
    else this.reservedCount++;
  }

  /** Frees what the task has claimed, whether or not the server has stored it. */
  release(): void {
    this.worker.steps.reservedCount -= this.reservedCount;
    this.runs.cache.endTask(this.runId);
  }

  /** Whether `FinishStep` can carry them, without a call or an upload for which the result would wait. */
  canJoinResult(): boolean {
    const { byteCount } = this;
    const { client } = this.worker;
    if (this.bound || this.calling || byteCount > Math.min(FINISH_BYTE_COUNT_MAX, client.channel.transfers.inlineByteCountMax))
      return false;
    return !(needsRoom(client, byteCount) && sendsResults(this.entry.run, this.closing));
  }

  /** `startedId` is that of the former task if the server has discarded this one. */
  accept(attempts: api.PollActivityTaskQueueResponse[], sent: number, startedId = this.startedId): void {
    const { runs, entry, worker } = this;
    const { run } = entry;
    for (const task of attempts) {
      const step = run.open.get(task.activityId) as Step | undefined;
      if (step) step.attemptCount++;
      worker.steps.take(task, sent, step);
    }
    if (this.withdrawn.length) worker.steps.withdraw(this.withdrawn);
    entry.startedId = startedId;
    runs.spans?.noteStored(this.runId, entry, this.closing);
    if (this.closing) {
      this.leftovers?.report();
      runs.points.forget(this.runId);
      runs.release(this.runId, this.closing.completeWorkflowExecutionCommandAttributes?.result as api.Payloads);
    } else {
      entry.commandByteCount = this.byteCount;
      entry.forecast = worker.client.limits.finishesSteps ? Forecast.after(run, this.completion.commands, startedId) : undefined;
      runs.cache.put(this.runId, entry);
    }
  }
}
