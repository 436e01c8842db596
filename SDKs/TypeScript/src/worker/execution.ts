// One attempt: it runs the body within its timeout and its lease, and reports the outcome.

import { setTimeout as sleep } from "node:timers/promises";
import type { Client } from "../client/client";
import { Cancelled, ignore, UsageError } from "../errors";
import type { ServeOptions } from "../options";
import type { Step } from "../replay/operations";
import type { StepBody } from "../types";
import { lengthOf } from "../wire/durations";
import { ending, newFailure } from "../wire/failures";
import { OWN_TIMEOUT_ENTRY, PAUSE_SOURCE, UNBEGUN_SOURCE } from "../wire/names";
import { type PollActivityTaskQueueResponse, TimeoutType } from "../wire/schema";
import type { Place } from "../wire/tables";
import { toJson } from "../wire/values";
import { StepAttempt } from "./attempt";
import { Emitter } from "./emitter";
import type { Lease } from "./lease";
import { deliver, type Finisher, type Outcome, pause, unstorable } from "./reports";
import { traced } from "./tracing";

const REASONS = {
  cancelled: "the step was cancelled",
  lost: "the attempt has lost its lease",
  timeout: "the attempt has timed out",
  shutdown: "the worker has shut down",
  late: "the worker could not begin the attempt in time",
};
const LOSS_REMEDY =
  "If the run has ended, as by a termination, nothing follows. " +
  "Otherwise the attempt counts as lost, and its step is retried, fails or pauses. " +
  "Check the run with 'raftoral workflow describe', and answer a paused step with 'raftoral step'";
// Any other attempt that still waits this long before its timeout is given back, while the server still takes it.
const RETURN_MILLISECONDS = 1_000;
/** A body cannot be stopped. Unless it was cancelled, one that ignores its signal for this long loses its slot. */
export const ABORT_MILLISECONDS = 1_000;

/** What an attempt needs of its worker. */
export interface Executor {
  readonly client: Client;
  readonly options: ServeOptions;
  readonly runs: { readonly finishes: Finisher; findStep(task: PollActivityTaskQueueResponse): Promise<Step> };
  readonly steps: { readonly late: Set<Execution> };
  bodyOf(step: Step): StepBody;
  report(workflowId: string, error: unknown): void;
}

export class Execution {
  readonly task = this.lease.task;
  readonly arrived = performance.now();
  place: Place | undefined = undefined;
  abortion?: keyof typeof REASONS;
  /** Why the step pauses, if it has read a key that nobody knows. */
  unknownKey?: Error;
  /** When the body or a middleware began. */
  began?: number;
  /** Its outcome is known. */
  hasEnded = false;
  /** What only this worker can tell the server. An abortion is no news, because the end of the lease has the same effect. */
  news?: "result" | "failure" | "unused hand-out";
  private isGivenUp = false;
  private step?: Step;
  private ownController?: AbortController;
  /** The body has taken its signal, so a late result may be that of half the work. */
  private mayKnowAbortion = false;
  private emitter?: Emitter;
  /** The body has emitted a value after the end of its attempt. */
  private hasDroppedValue = false;
  /** Until it has returned within its attempt. */
  private body?: Promise<unknown>;
  /** Ends the wait for the body. */
  private abandon?: () => void;
  private abandonAt = Infinity;
  /** Ends the wait for a slot and for the step's closure. */
  private stopWaiting?: () => void;

  constructor(
    private readonly worker: Executor,
    readonly lease: Lease,
  ) {}

  /** Then only the body counts, and neither a wait before it nor the upload after it. */
  hasOwnTimeout(): boolean {
    return this.task.retryPolicy.nonRetryableErrorTypes.includes(OWN_TIMEOUT_ENTRY);
  }

  async perform(known?: Step, slot?: Promise<void>): Promise<void> {
    let outcome: Outcome;
    try {
      this.step = (known && !slot) || this.abortion ? known : await this.readyStep(known, slot);
      outcome = this.step
        ? await (this.step.run.holder ? this.watchedOutcome(this.step) : this.outcome(this.step))
        : this.aborted();
    } catch (error) {
      // Another worker, or this one after a rollback, may have the right code.
      const { message, stackTrace, applicationFailureInfo: info } = newFailure(error);
      outcome = { failure: { message, stackTrace, applicationFailureInfo: { type: info?.type } } };
    }
    this.hasEnded = true;
    if (this.unknownKey) {
      outcome = pause("UnknownKey", this.unknownKey.message);
      this.news = "failure";
    }
    if (outcome.failure && this.began === undefined) {
      outcome.failure.source = UNBEGUN_SOURCE;
      this.news = "unused hand-out";
    }
    const reported = this.report(outcome);
    if (this.step && this.body && this.lease.isLast()) this.reportLate(this.step, this.body, reported).catch(ignore);
    await reported;
  }

  private async report(outcome: Outcome, droppedCount = 0): Promise<void> {
    try {
      if (this.emitter) await this.emitter.finish();
      const batchCount = (this.emitter?.sequence ?? 0) + droppedCount;
      const finisher = this.abortion || batchCount ? undefined : this.worker.runs.finishes;
      const { failure } = await deliver(this.lease, outcome, this.step, batchCount, finisher);
      if (failure?.source === PAUSE_SOURCE) {
        const { workflowExecution, activityId } = this.task;
        this.worker.report(workflowExecution.workflowId, new UsageError(`${activityId} pauses: ${failure.message}`));
      }
    } catch (error) {
      if (this.isGivenUp || (this.abortion && !outcome.result) || this.abortion === "cancelled") return;
      this.worker.client.settings.logger.warn(`the outcome of ${this.lease} may not be recorded: ${error}. ${LOSS_REMEDY}`);
    }
  }

  /** The first report may have paused the step, and a late result answers that pause. */
  private async reportLate(step: Step, body: Promise<unknown>, first: Promise<void>): Promise<void> {
    const outcome = await this.packed(step, await body);
    if (!outcome.result || this.unknownKey || this.mayKnowAbortion) return;
    const { late } = this.worker.steps;
    this.news = "result";
    late.add(this);
    await first.then(() => this.report(outcome, Number(this.hasDroppedValue))).finally(() => late.delete(this));
  }

  giveUp(): void {
    const { logger } = this.worker.client.settings;
    this.isGivenUp = true;
    logger.error(`the worker has stopped before the cluster confirmed the ${this.news} of ${this.lease}. ${LOSS_REMEDY}`);
  }

  /** None after an abortion, because the slot or the history may come only after the worker has gone. */
  private readyStep(known?: Step, slot?: Promise<void>): Promise<Step | undefined> {
    return new Promise((resolve, reject) => {
      this.stopWaiting = () => resolve(undefined);
      Promise.resolve(slot)
        .then(() => known ?? this.worker.runs.findStep(this.task))
        .then(resolve, reject);
    });
  }

  private aborted(): Outcome {
    if (!this.abortion || this.abortion === "cancelled") return {};
    if (this.abortion === "timeout" && this.hasOwnTimeout()) {
      return { failure: { message: REASONS.timeout, timeoutFailureInfo: { timeoutType: TimeoutType.START_TO_CLOSE } } };
    }
    return { failure: ending("Aborted", REASONS[this.abortion]) };
  }

  /** A step that has changed its object's state may have acted, so it neither fails nor is retried. */
  private async watchedOutcome(step: Step): Promise<Outcome> {
    const { holder } = step.run;
    holder?.beginReading();
    const outcome = await this.outcome(step);
    const intrusion = holder?.endReading();
    return intrusion ? pause("ChangedState", intrusion.message) : outcome;
  }

  private async outcome(step: Step): Promise<Outcome> {
    const { lease } = this;
    const { logger } = lease.client.settings;
    let value: unknown;
    // A task that has been under way for long may belong to another worker by now.
    while (!this.abortion && performance.now() - lease.confirmed > (lease.milliseconds * 2) / 3) await sleep(20);
    if (this.abortion) return this.aborted();
    try {
      value = await new Promise((resolve, reject) => {
        this.abandon = reject;
        this.body = step.enter(() => this.callBody(step));
        this.body.then(resolve, reject);
      });
    } catch (error) {
      if (this.abortion) return this.aborted();
      this.news = "failure";
      logger.warn(`${lease} has failed:`, error);
      return { failure: newFailure(error, step.run.rules, 0, step.run.hasStore) };
    }
    this.body = undefined;
    this.news = "result";
    return this.packed(step, value);
  }

  private packed(step: Step, value: unknown): Outcome | Promise<Outcome> {
    const { logger } = this.lease.client.settings;
    try {
      // Nobody reads the result of a compensation.
      const result = step.run.rules.pack([step.isCompensation ? undefined : value], `the result of ${step.name}`, logger);
      return { result };
    } catch (error) {
      return unstorable(error);
    }
  }

  private callBody(step: Step): Promise<unknown> {
    this.began = performance.now();
    const { worker, task } = this;
    const { tracing } = worker.client.settings;
    const attempt = new StepAttempt(this, step);
    return tracing ? traced(tracing, task.header, attempt, () => this.call(step, attempt)) : this.call(step, attempt);
  }

  /** Calls the middleware from this index on, and then the body. */
  private async call(step: Step, attempt: StepAttempt, index = 0): Promise<unknown> {
    const { worker, task } = this;
    const wrapper = worker.options.middleware?.[index];
    if (wrapper) return wrapper(attempt, () => this.call(step, attempt, index + 1));
    const body = worker.bodyOf(step);
    return step.isClock && body === step.body ? new Date(lengthOf(task.startedTime)).toISOString() : body(attempt);
  }

  controller(): AbortController {
    this.mayKnowAbortion = true;
    this.ownController ??= new AbortController();
    return this.ownController;
  }

  emit(value: unknown): void {
    this.hasDroppedValue ||= this.hasEnded;
    if (this.hasEnded) return;
    this.emitter ??= new Emitter(this.lease, () => this.abortion !== undefined);
    this.emitter.add(toJson(value));
  }

  abort(reason: keyof typeof REASONS, awaitsBody = false): void {
    if (reason === "shutdown") this.lease.limitUpload();
    // A cancelled or bound body may still act, so a compensation has to wait for its end or for its lease.
    const isBound = this.step?.isInSaga && !this.lease.isVoid;
    const mustWait = awaitsBody || isBound || reason === "cancelled" || (reason === "shutdown" && this.abortion === "cancelled");
    if (!mustWait) this.abandonAt = Math.min(this.abandonAt, performance.now() + ABORT_MILLISECONDS);
    if (this.abortion) return;
    this.abortion = reason;
    this.stopWaiting?.();
    if (this.hasEnded) return;
    // The body's listeners see its own stores, and not those of whoever has closed the worker.
    this.ownController ??= new AbortController();
    this.step?.enter(() => this.ownController?.abort(new Cancelled(REASONS[reason])));
  }

  tick(now: number): void {
    const { lease } = this;
    if (!this.hasEnded) {
      this.checkTimeout(now);
      const silence = now - Math.max(lease.confirmed, this.abandon ? 0 : this.arrived);
      // No report gets through now. Once one does, the result of a last attempt is worth more than its abortion.
      if (silence > lease.milliseconds && !lease.outlastsSilence(now)) this.abort("lost", lease.isLast());
      if (now > this.abandonAt) this.abandon?.();
    }
    if (lease.tick(now)) lease.renew(now, (reason) => this.abort(reason));
  }

  private checkTimeout(now: number): void {
    const timeout = lengthOf(this.task.startToCloseTimeout) || Infinity;
    const waited = now - this.arrived;
    if (waited <= Math.max(timeout - RETURN_MILLISECONDS, timeout / 2)) return;
    if (this.hasOwnTimeout()) {
      if (now - (this.began ?? now) <= timeout) return;
      this.abort("timeout");
      if (!this.step?.isInSaga) this.abandon?.();
    } else if (waited > timeout + 100) {
      this.abort("timeout");
    } else if (this.began === undefined && this.worker.client.limits.pausesSteps) {
      this.abort("late");
    }
  }
}
