// One attempt: it turns what happens into the events of phases.ts, and performs their actions.

import type { Client } from "../client/client";
import { Cancelled, UsageError } from "../errors";
import type { ServeOptions } from "../options";
import type { Step } from "../replay/operations";
import type { StepBody } from "../types";
import { lengthOf } from "../wire/durations";
import { PAUSE_SOURCE, UNBEGUN_SOURCE } from "../wire/names";
import type { PollActivityTaskQueueResponse } from "../wire/schema";
import type { Place } from "../wire/tables";
import { traced } from "../wire/traces";
import { toJson } from "../wire/values";
import { StepAttempt } from "./attempt";
import { Emitter } from "./emitter";
import type { Lease } from "./lease";
import { type Abortion, type Event, type Phase, patience, transition } from "./phases";
import { deliver, type Finisher, type Outcome, ofAbortion, ofError, ofRefusal, ofResult, pause, REASONS, told } from "./reports";

const LOSS_REMEDY =
  "If the run has ended, or a call whose response was lost has recorded the outcome, nothing follows. " +
  "Otherwise the attempt counts as lost, and its step is retried, fails or pauses. " +
  "Check the run with 'raftoral workflow describe', and answer a paused step with 'raftoral step'";
// Any other attempt that still waits this long before its timeout is given back, while the server still takes it.
const RETURN_MILLISECONDS = 1_000;

/** What an attempt needs of its worker. */
export interface Executor {
  readonly client: Client;
  readonly options: ServeOptions;
  readonly runs: {
    readonly finishes: Finisher;
    readonly cache: { rest(runId: string): void };
    findStep(task: PollActivityTaskQueueResponse): Promise<Step>;
  };
  readonly steps: { readonly late: Set<Execution>; forget(execution: Execution): void };
  bodyOf(step: Step): StepBody;
  report(workflowId: string, error: unknown): void;
  /** A step is about to pause, because its last attempt has failed. Only tests listen. */
  reportPause?(workflowId: string, stepId: string, error: unknown): void;
}

export class Execution {
  readonly task = this.lease.task;
  readonly arrived = performance.now();
  place: Place | undefined = undefined;
  /** When the body or a middleware began. */
  began?: number;
  /** Why the step pauses, if it has read a key that nobody knows. */
  unknownKey?: Error;
  /** What only this worker can tell the server. An abortion is no news, because the end of the lease has the same effect. */
  news?: "result" | "failure" | "unused hand-out";
  private phase: Phase = "waiting";
  /** The first reason to stop, and when the report no longer waits for the body. */
  private abortion?: Abortion;
  private abandonAt = Infinity;
  private ownController?: AbortController;
  /** The body has taken its signal, so after an abortion its result may be incomplete. */
  private mayKnowAbortion = false;
  /** How the body has ended, or why it cannot begin. */
  private outcome: Outcome = {};
  private thrown?: unknown;
  private emitter?: Emitter;
  /** The values that the body has emitted after the end of its attempt count as one lost batch. */
  private lostBatchCount = 0;

  constructor(
    private readonly worker: Executor,
    readonly lease: Lease,
    public step?: Step,
  ) {}

  private advance(event: Event): void {
    const [phase, action] = transition(this.phase, event);
    this.phase = phase;
    const { worker, step } = this;
    if (action === "check lease") this.checkLease();
    else if (action === "begin body") this.beginBody(step as Step);
    else if (action === "report outcome") this.send(this.outcome);
    else if (action === "report abortion") this.reportAbortion();
    else if (action === "stop body") this.stopBody(step as Step);
    else if (action === "release slot" || action === "forget") worker.steps.forget(this);
    else if (action === "warn") {
      const message = `the worker has stopped before the cluster confirmed the ${this.news} of ${this.lease}. ${LOSS_REMEDY}`;
      worker.client.settings.logger.error(message);
    }
  }

  /** It has got a slot. */
  admit(): void {
    if (this.step) this.advance("admit");
    if (this.phase !== "waiting") return;
    this.worker.runs.findStep(this.task).then(
      (step) => {
        this.step = step;
        this.advance("admit");
      },
      // Another worker, or this one after a rollback, may have the right code.
      (error) => {
        this.outcome = ofRefusal(this.lease, error);
        this.advance("refuse");
      },
    );
  }

  private checkLease(): void {
    if (this.lease.isFresh()) this.advance("confirm");
  }

  private beginBody(step: Step): void {
    this.began = performance.now();
    step.run.holder?.beginReading();
    const { tracing } = this.worker.client.settings;
    const attempt = new StepAttempt(this, step);
    const call = (): Promise<unknown> => this.call(step, attempt);
    step.enter(tracing ? () => traced(tracing, this.task.header, attempt, call) : call).then(
      (value) => this.bodyEnded(step, "return", value),
      (error) => this.bodyEnded(step, "throw", error),
    );
  }

  /** Calls the middleware from this index on, and then the body. */
  private async call(step: Step, attempt: StepAttempt, index = 0): Promise<unknown> {
    const { worker, task } = this;
    const wrapper = worker.options.middleware?.[index];
    if (wrapper) return wrapper(attempt, () => this.call(step, attempt, index + 1));
    const body = worker.bodyOf(step);
    return step.isClock && body === step.body ? new Date(lengthOf(task.startedTime)).toISOString() : body(attempt);
  }

  private bodyEnded(step: Step, end: "return" | "throw", value: unknown): void {
    const mistake = this.pauseForMistake(this.isAwaitingBody() ? step.run.holder?.endReading() : undefined);
    const isInDoubt = mistake || (end === "return" && this.abortion && (this.mayKnowAbortion || !this.lease.isLast()));
    const event = isInDoubt ? "doubt" : end;
    const [next, action] = transition(this.phase, event);
    if (action === "report outcome" || next === "holding") {
      this.outcome = mistake ?? (end === "return" ? ofResult(this.lease, step, value) : this.failureOf(step, value));
      this.news = end === "return" && !mistake ? "result" : "failure";
      if (this.phase === "orphaned") this.worker.steps.late.add(this);
    }
    this.advance(event);
  }

  /** A body that has made a mistake may have acted, so its step neither fails nor is retried. */
  private pauseForMistake(intrusion?: Error): Outcome | undefined {
    if (this.unknownKey) return pause("UnknownKey", this.unknownKey.message);
    return intrusion && pause("ChangedState", told(this.lease, intrusion));
  }

  private failureOf(step: Step, error: unknown): Outcome {
    this.thrown = error;
    try {
      this.worker.client.settings.logger.warn(`${this.lease} has failed:`, error);
      return ofError(this.lease, step, error);
    } catch (problem) {
      // A body can throw a value whose properties throw in turn. That must not end the worker.
      return ofRefusal(this.lease, problem);
    }
  }

  private stopBody(step: Step): void {
    const { logger } = this.worker.client.settings;
    if (this.abortion === "timeout" && step.isInSaga)
      logger.warn(`${this.lease} has timed out, and its saga waits until its body ends: let a long body obey its signal`);
    this.ownController ??= new AbortController();
    // The body's listeners see its own stores, and not those of whoever has closed the worker.
    step.enter(() => this.ownController?.abort(new Cancelled(REASONS[this.abortion as Abortion])));
  }

  private reportAbortion(): void {
    const mistake = this.phase === "abandoned" ? this.pauseForMistake(this.step?.run.holder?.endReading()) : undefined;
    if (mistake) this.news = "failure";
    this.send(mistake ?? ofAbortion(this.abortion as Abortion, this.lease.hasOwnTimeout()));
  }

  private async send(outcome: Outcome): Promise<void> {
    const { worker, lease, task } = this;
    if (outcome.failure) worker.runs.cache.rest(task.workflowExecution.runId);
    if (outcome.failure && this.began === undefined) {
      outcome.failure.source = UNBEGUN_SOURCE;
      this.news = "unused hand-out";
    } else if (outcome.failure && !outcome.failure.applicationFailureInfo?.nonRetryable && lease.pausesAfterFailure()) {
      const error = this.thrown ?? new Error(outcome.failure.message);
      if (!this.abortion || this.abortion === "timeout")
        worker.reportPause?.(task.workflowExecution.workflowId, task.activityId, error);
    }
    try {
      if (this.emitter) await this.emitter.finish();
      const batchCount = (this.emitter?.sequence ?? 0) + this.lostBatchCount;
      const finisher = this.abortion || batchCount ? undefined : worker.runs.finishes;
      const { failure } = await deliver(lease, outcome, this.step, batchCount, finisher);
      if (failure?.source === PAUSE_SOURCE)
        worker.report(task.workflowExecution.workflowId, new UsageError(`${task.activityId} pauses: ${failure.message}`));
    } catch (error) {
      if (this.phase !== "done" && (!this.abortion || (outcome.result && this.abortion !== "cancelled")))
        worker.client.settings.logger.warn(`the outcome of ${lease} may not be recorded: ${error}. ${LOSS_REMEDY}`);
    }
    this.advance("deliver");
  }

  giveUp(): void {
    this.advance("give up");
  }

  private isAwaitingBody(): boolean {
    return this.phase === "running" || this.phase === "stopping";
  }

  isDelivering(): boolean {
    return this.phase === "abandoned" || this.phase === "holding" || this.phase === "reporting";
  }

  controller(): AbortController {
    this.mayKnowAbortion = true;
    this.ownController ??= new AbortController();
    return this.ownController;
  }

  emit(value: unknown): void {
    if (this.isAwaitingBody()) {
      this.emitter ??= new Emitter(this.lease, () => this.abortion !== undefined);
      this.emitter.add(toJson(value));
    } else if (this.abortion) this.lostBatchCount = 1;
  }

  abort(reason: Abortion): void {
    if (reason === "shutdown") this.lease.limitUpload();
    this.abortion ??= reason;
    this.advance("abort");
    if (this.phase !== "stopping") return;
    const isAwaited = (this.step?.isInSaga && !this.lease.isVoid) || (reason === "shutdown" && this.abortion === "cancelled");
    this.abandonAt = Math.min(this.abandonAt, performance.now() + patience(reason, isAwaited));
  }

  tick(now: number, wasKept: boolean): void {
    const { lease } = this;
    if (this.phase === "done") return;
    if (!this.isDelivering()) {
      this.checkTimeout(now);
      const silence = now - Math.max(lease.confirmed, this.began === undefined ? this.arrived : 0);
      if (silence > lease.milliseconds && !wasKept && !lease.outlastsSilence(now)) this.abort("silent");
      if (performance.now() >= this.abandonAt) this.advance("abandon");
    }
    if (lease.tick(now)) lease.renew(now, (reason) => this.abort(reason)).then(() => this.checkLease());
  }

  private checkTimeout(now: number): void {
    const timeout = lengthOf(this.task.startToCloseTimeout) || Infinity;
    const waited = now - this.arrived;
    if (waited <= Math.max(timeout - RETURN_MILLISECONDS, timeout / 2)) return;
    if (this.lease.hasOwnTimeout()) {
      if (now - (this.began ?? now) > timeout) this.abort("timeout");
    } else if (waited > timeout + 100) {
      this.abort("timeout");
    } else if (this.began === undefined && this.worker.client.limits.pausesSteps) {
      this.abort("late");
    }
  }
}
