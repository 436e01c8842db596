// A workflow task that the worker assumes: the cached run reads a step's result before the server has it.
// Nothing of that shows until the server has stored the decisions. Otherwise the run is discarded, and a real task replays it.

import { Feed } from "../replay/feed";
import type { Forecast } from "../replay/forecast";
import { isolated } from "../replay/isolation";
import { blocked } from "../replay/runtime";
import { encode } from "../wire/protobuf";
import type { FinishStepResponse, Payloads } from "../wire/schema";
import { sizeOf } from "../wire/values";
import type { Entry } from "./cache";
import { Decisions, type Shared, type WorkflowTask } from "./decisions";
import { type Point, QUICK_MILLISECONDS } from "./points";

// The queries that wait for one speculation. Further ones replay the run.
const HELD_QUERY_COUNT_MAX = 100;
// What the events of a step and its workflow task add to their commands and the result, at most.
const EVENTS_BYTE_COUNT = 1 << 10;

export class Speculation {
  /** A task that has overtaken the response. */
  next?: { task: WorkflowTask; sent: number };
  private readonly decisions = new Decisions(this.runs, this.runId, this.entry, this.forecast.startedId, true);
  private readonly lines: (() => void)[] = [];
  private readonly queries: ((confirmed?: Entry) => void)[] = [];
  private readonly onDisturbed = this.entry.run.onDisturbed;
  private disturbance?: Error;
  private isQuick = false;

  constructor(
    private readonly runs: Shared,
    private readonly runId: string,
    readonly entry: Entry,
    readonly forecast: Forecast,
    private readonly point: Point,
  ) {}

  /** The encoded decisions. None if a real task has to make them, or has to report a bug. */
  decide(result: Payloads): Promise<Buffer | undefined> {
    const { run, commandByteCount } = this.entry;
    run.room.byteCount += commandByteCount + sizeOf(result) + EVENTS_BYTE_COUNT;
    run.needsRealTask = false;
    run.onDisturbed = (error) => {
      this.disturbance = error;
    };
    return isolated(() => this.execute(result), this.runs.variables, run);
  }

  private async execute(result: Payloads): Promise<Buffer | undefined> {
    const { decisions } = this;
    const { run } = this.entry;
    const began = performance.now();
    run.heldLines = this.lines;
    try {
      await new Feed(run, this.forecast.events(result), 0).advance();
      decisions.collect();
      const data = encode("RespondWorkflowTaskCompletedRequest", decisions.completion, this.runs.versionFields);
      decisions.byteCount = data.length;
      return !run.needsRealTask && decisions.canJoinResult() ? data : undefined;
    } catch {
      // The code may not be blocked yet.
      await blocked();
      return undefined;
    } finally {
      run.heldLines = undefined;
      this.isQuick = performance.now() - began < QUICK_MILLISECONDS;
    }
  }

  /** Calls `answer` at the end, before the run can assume anything else. Returns false if too many wait. */
  holdQuery(answer: (confirmed?: Entry) => void): boolean {
    if (this.queries.length >= HELD_QUERY_COUNT_MAX) return false;
    this.queries.push(answer);
    return true;
  }

  /** Without a response, the call has failed. */
  end(response: FinishStepResponse | undefined, sent: number): void {
    if (response?.isDecided) this.confirm(response, sent);
    else this.discard();
    this.decisions.release();
    for (const answer of this.queries) answer(response?.isDecided ? this.entry : undefined);
    if (this.next) this.runs.take(this.next.task, this.next.sent);
  }

  private confirm(response: FinishStepResponse, sent: number): void {
    const { entry } = this;
    const { run } = entry;
    if (this.isQuick) this.point.hit();
    else this.point.miss();
    run.isLong = response.suggestContinueAsNew;
    run.room.byteCount = entry.byteCount = response.historySizeBytes;
    for (const write of this.lines) write();
    if (this.disturbance) this.onDisturbed?.(this.disturbance);
    else run.onDisturbed = this.onDisturbed;
    this.decisions.accept(response.activityTasks, sent);
  }

  private discard(): void {
    if (this.entry.run.needsRealTask) this.point.bar();
    else this.point.miss();
    this.runs.points.surprise(this.runId, this.forecast.startedId);
  }
}
