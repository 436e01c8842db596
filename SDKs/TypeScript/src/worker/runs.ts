// Finds the run for a workflow task, a query or an attempt: in the cache, or by a replay.

import { ignore } from "../errors";
import { isolated, Variables } from "../replay/isolation";
import { Step, ticketOf } from "../replay/operations";
import type { Run } from "../replay/run";
import { duration } from "../wire/durations";
import { decode, encode, has } from "../wire/protobuf";
import * as api from "../wire/schema";
import { Table } from "../wire/tables";
import { Cache, type Entry } from "./cache";
import { Copies } from "./copies";
import type { TurnHost, WorkflowTask } from "./decisions";
import { Disturbances } from "./disturbances";
import { Finishes } from "./finishes";
import { LargeValues } from "./large";
import { Points } from "./points";
import { Spans } from "./spans";
import { Stalls, tell } from "./stalls";
import { COMPLETE, queryResult, Turn } from "./turn";

// Workflow tasks that a worker has at a time.
export const TURN_COUNT_MAX = 500;
// A caller in this process asks the cluster for a result once its run has been quiet for this long.
const SHORTCUT_MILLISECONDS = 200;

export class Runs {
  /** The stores around `serve`, with which each function begins. */
  readonly variables = new Variables();
  readonly cache = new Cache(this.worker.options);
  readonly large = new LargeValues(this.worker.client);
  readonly turns = new Table<string, Turn>();
  readonly disturbances = new Disturbances(this.worker);
  readonly points = new Points();
  readonly stalls = new Stalls(this.worker.client);
  readonly spans?: Spans;
  readonly finishes: Finishes = new Finishes(this);
  /** The encoded fields that all decisions have, and all completions without and with the cache. */
  readonly versionFields: Buffer;
  readonly plainFields: Buffer;
  readonly stickyFields: Buffer;
  private readonly copies: Copies = new Copies(this);
  private readonly shortcuts = new Table<string, { runId: string; resolve: (result?: api.Payloads) => void; seen: number }>();

  constructor(readonly worker: TurnHost) {
    const { client, deploymentOptions, stickyQueue } = worker;
    const stickyAttributes = { workerTaskQueue: stickyQueue, scheduleToStartTimeout: duration("1s") };
    const version = { deploymentOptions, versioningBehavior: deploymentOptions && api.VersioningBehavior.PINNED };
    if (client.settings.tracing) this.spans = new Spans(client.settings.tracing, client.settings.logger);
    this.versionFields = encode(`${COMPLETE}Request`, version);
    this.plainFields = client.encode(COMPLETE, version);
    this.stickyFields = client.encode(COMPLETE, { stickyAttributes, returnNewWorkflowTask: true }, this.plainFields);
  }

  freeCount(): number {
    return TURN_COUNT_MAX - this.turns.size - this.copies.replays.size;
  }

  /** The run may be ahead of its history. */
  entryOf(runId: string): Entry | undefined {
    return this.cache.entries.get(runId) ?? (this.turns.get(runId) ?? this.finishes.speculations.get(runId))?.entry;
  }

  noteProgress(runId: string, now: number): void {
    const shortcut = this.shortcuts.get(runId);
    if (shortcut) shortcut.seen = now;
  }

  takeStart(task: WorkflowTask, sent: number): Promise<api.Payloads | undefined> {
    const { runId } = task.workflowExecution;
    return new Promise((resolve) => {
      this.release(runId);
      this.shortcuts.set(runId, { runId, resolve, seen: sent });
      this.variables.enter(() => this.take(task, sent));
    });
  }

  release(runId: string, result?: api.Payloads): void {
    this.shortcuts.get(runId)?.resolve(result);
    this.shortcuts.delete(runId);
  }

  releaseQuiet(now: number): void {
    this.large.expire(now);
    this.spans?.expire(now);
    for (const { runId, seen } of this.shortcuts.values()) if (now - seen > SHORTCUT_MILLISECONDS) this.release(runId);
  }

  /** `sent` is no later than the beginning of the task's lease. */
  take(task: WorkflowTask, sent: number): void {
    const { runId } = task.workflowExecution;
    const now = performance.now();
    // The pace may have halved since the call began.
    const ageMax = this.worker.app.taskLease + 2 * this.worker.client.channel.pace.milliseconds(now);
    if (has(task, "query")) {
      this.takeQuery(task).catch(ignore);
    } else if (now - sent <= ageMax) {
      const turn = this.turns.get(runId) ?? this.finishes.speculations.get(runId);
      this.noteProgress(runId, now);
      // The next task can overtake the answer to a completion.
      if (turn) turn.next = { task, sent };
      else new Turn(this, task).perform();
    }
  }

  /** A retry may reach any worker. One that lacks the step's closure gets it from a copy. */
  async findStep(task: api.PollActivityTaskQueueResponse): Promise<Step> {
    const { runId } = task.workflowExecution;
    const search = (run?: Run): Step | undefined => {
      // Code that does not fit may have given the body other values.
      if (run?.awaitsVerdict || (run?.mistake && run.rules.recordsSeen)) return undefined;
      const step = run?.open.get(task.activityId);
      if (!(step instanceof Step) || step.ticket !== ticketOf(task.input)) return undefined;
      if (step === this.finishes.speculations.get(runId)?.forecast.step) return undefined;
      step.attemptCount++;
      return step;
    };
    // The ticket of an assumed step proves that the server has stored it.
    const cached = search(this.entryOf(runId)?.run);
    if (cached) this.cache.hold(runId);
    return cached ?? this.copies.findStep(task, search);
  }

  private async takeQuery(task: WorkflowTask): Promise<void> {
    const { workflowId, runId } = task.workflowExecution;
    const known = this.entryOf(runId);
    const knownId = known?.startedId;
    const error = await this.worker.client.unseal("WorkflowQuery", task.query).catch((thrown: unknown) => thrown);
    await this.large.loadRequest(workflowId, "WorkflowQuery", task.query);
    const answer = (latest?: Entry): void => {
      const entry = task.history.events.length ? undefined : latest;
      // A restore can leave a cache ahead of the history, but then the server would have stored no further task of it.
      const isNewer = entry && entry === known && entry.startedId !== knownId && entry.startedId > task.previousStartedEventId;
      const isCurrent = isNewer || entry?.startedId === task.previousStartedEventId;
      this.answerQuery(task, error, isCurrent ? entry?.run : undefined).catch(ignore);
    };
    if (!this.finishes.speculations.get(runId)?.holdQuery(answer)) answer(this.cache.entries.get(runId));
  }

  private async answerQuery(task: WorkflowTask, error: unknown, cached?: Run): Promise<void> {
    const { workflowId, runId } = task.workflowExecution;
    const run = cached && !cached.mistake ? cached : await this.copies.replay(workflowId, runId);
    let result = await isolated(async () => queryResult(run, task.query, error ?? run.mistake), this.variables);
    if (this.worker.client.settings.store) {
      result = await this.large.offload(workflowId, "WorkflowQueryResult", encode("WorkflowQueryResult", result)).then(
        (data) => decode("WorkflowQueryResult", data),
        (problem) => queryResult(run, task.query, problem),
      );
    }
    const { resultType, answer, errorMessage } = result;
    await tell(this.worker.client, "RespondQueryTaskCompleted", {
      taskToken: task.taskToken,
      completedType: resultType,
      queryResult: answer,
      errorMessage,
      failure: Object.hasOwn(result, "failure") ? result.failure : undefined,
    });
  }
}
