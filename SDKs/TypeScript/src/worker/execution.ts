// One attempt: it runs the body, renews the lease, and reports the outcome.

import { setTimeout as sleep } from "node:timers/promises";
import { codeOf } from "../client/client";
import { Cancelled } from "../errors";
import type { Step } from "../replay/operations";
import { traced } from "../tracing";
import { lengthOf } from "../wire/durations";
import { ending, newFailure } from "../wire/failures";
import type { Init } from "../wire/protobuf";
import { type Failure, type Payloads, type PollActivityTaskQueueResponse, TimeoutType } from "../wire/schema";
import { pack, toJson } from "../wire/values";
import { StepAttempt } from "./attempt";
import { Emitter } from "./emitter";
import type { Worker } from "./worker";

const REASONS = {
  cancelled: "the step was cancelled",
  lost: "the attempt has lost its lease",
  timeout: "the attempt has timed out",
  shutdown: "the worker has shut down",
  late: "the worker could not begin the attempt within its timeout",
};
// The server does not count an attempt whose failure has this source.
const UNBEGUN_SOURCE = "raftoral/not-begun";
// An attempt that still waits this long before its timeout is given back, while the server still takes it.
const RETURN_MILLISECONDS = 1_000;
// A body cannot be stopped. Unless it was cancelled, one that ignores its signal for this long loses its slot.
const ABORT_MILLISECONDS = 1_000;

/** With neither, the attempt was cancelled. */
interface Outcome {
  result?: Payloads;
  failure?: Init<Failure>;
}

export class Execution {
  abortion?: keyof typeof REASONS;
  private readonly lease = lengthOf(this.task.heartbeatTimeout) || this.worker.app.lease;
  private readonly arrived = performance.now();
  private ownController?: AbortController;
  private emitter?: Emitter;
  /** Ends the wait for the body. */
  private abandon?: () => void;
  /** Its compensation waits for the body, for as long as the server knows the attempt. */
  private isBound = false;
  private abandonAt = Infinity;
  /** Ends the wait for a slot and for the step's closure. */
  private stopWaiting?: () => void;
  /** Whether the body or a middleware may have begun. */
  private hasBegun = false;
  private hasEnded = false;
  private isRenewing = false;

  /** The lease has begun no earlier than `confirmed`. */
  constructor(
    readonly worker: Worker,
    readonly task: PollActivityTaskQueueResponse,
    private confirmed: number,
  ) {}

  async perform(known?: Step, slot?: Promise<void>): Promise<void> {
    const { client, logger } = this.worker;
    const { taskToken } = this.task;
    let name: `RespondActivityTask${"Completed" | "Failed" | "Canceled"}`;
    let data: Buffer;
    try {
      const step = known && !slot ? known : await this.readyStep(known, slot);
      const { result, failure } = step ? await this.outcome(step) : this.aborted();
      if (this.emitter) await this.emitter.finish();
      name = result ? "RespondActivityTaskCompleted" : failure ? "RespondActivityTaskFailed" : "RespondActivityTaskCanceled";
      data = await client.seal(name, client.encode(name, { taskToken, result, failure }));
    } catch (error) {
      // Details and causes have not passed the codec. Another worker may have the code of a step that this one lacks.
      const { message, stackTrace, applicationFailureInfo: info } = newFailure(error);
      const applicationFailureInfo = { type: info?.type, nonRetryable: this.hasBegun && info?.nonRetryable };
      name = "RespondActivityTaskFailed";
      data = client.encode(name, { taskToken, failure: { message, stackTrace, source: this.source(), applicationFailureInfo } });
    }
    try {
      await client.channel.send(name, data);
    } catch (error) {
      if (!this.abortion) logger.warn(`the outcome of ${this} may not be recorded: ${error}`);
    }
  }

  toString(): string {
    return `attempt ${this.task.attempt} of ${this.task.activityId} in ${JSON.stringify(this.task.workflowExecution.workflowId)}`;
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

  private source(): string | undefined {
    return this.hasBegun ? undefined : UNBEGUN_SOURCE;
  }

  private aborted(): Outcome {
    if (!this.abortion || this.abortion === "cancelled") return {};
    if (this.abortion === "timeout" && this.hasBegun && this.isBound) {
      // The server has left this timeout to the worker.
      return { failure: { message: REASONS.timeout, timeoutFailureInfo: { timeoutType: TimeoutType.START_TO_CLOSE } } };
    }
    return { failure: { ...ending("Aborted", REASONS[this.abortion]), source: this.source() } };
  }

  private async outcome(step: Step): Promise<Outcome> {
    this.isBound = step.isBound;
    // A task that has been under way for long may belong to another worker by now.
    while (!this.abortion && performance.now() - this.confirmed > (this.lease * 2) / 3) await sleep(20);
    try {
      const value = await new Promise((resolve, reject) => {
        this.abandon = reject;
        if (this.abortion) reject();
        else this.callBody(step).then(resolve, reject);
      });
      // Nobody reads the result of a compensation.
      return { result: this.worker.checked(pack(step.isCompensation ? undefined : value), "the result") };
    } catch (error) {
      if (this.abortion) return this.aborted();
      this.worker.logger.warn(`${this} has failed:`, error);
      return { failure: newFailure(error) };
    } finally {
      this.hasEnded = true;
    }
  }

  private callBody(step: Step): Promise<unknown> {
    this.hasBegun = true;
    const { worker } = this;
    const { tracing } = worker.client.settings;
    const attempt = new StepAttempt(this, step);
    const call = async (index: number): Promise<unknown> => {
      const wrapper = worker.options.middleware?.[index];
      return wrapper ? wrapper(attempt, () => call(index + 1)) : worker.bodyOf(step)(attempt);
    };
    return tracing ? traced(tracing, this.task.header, attempt, () => call(0)) : call(0);
  }

  controller(): AbortController {
    this.ownController ??= new AbortController();
    return this.ownController;
  }

  emit(value: unknown): void {
    if (this.hasEnded) return;
    this.emitter ??= new Emitter(this);
    this.emitter.add(toJson(value));
  }

  abort(reason: keyof typeof REASONS): void {
    // A cancelled body may still act, so compensation has to wait for its end, its timeout or its lease.
    const mustWait = this.isBound || reason === "cancelled" || (reason === "shutdown" && this.abortion === "cancelled");
    if (!mustWait) this.abandonAt = Math.min(this.abandonAt, performance.now() + ABORT_MILLISECONDS);
    if (this.abortion) return;
    this.abortion = reason;
    this.stopWaiting?.();
    if (!this.hasEnded) this.controller().abort(new Cancelled(REASONS[reason]));
  }

  tick(now: number): void {
    const timeout = lengthOf(this.task.startToCloseTimeout) || Infinity;
    if (now - this.arrived > timeout + 100) this.abort("timeout");
    const isLate = !this.hasBegun && now - this.arrived > Math.max(timeout - RETURN_MILLISECONDS, timeout / 2);
    if (isLate && this.worker.client.limits.pausesSteps) this.abort("late");
    if (now - Math.max(this.confirmed, this.abandon ? 0 : this.arrived) > this.lease) this.abort("lost");
    if (now > this.abandonAt) this.abandon?.();
    if (now - this.confirmed >= this.lease / 3 && !this.isRenewing) this.renew(now);
  }

  private async renew(now: number): Promise<void> {
    this.isRenewing = true;
    try {
      const options = { timeout: this.lease / 3, patience: 0 };
      const answer = await this.worker.client.ask("RecordActivityTaskHeartbeat", { taskToken: this.task.taskToken }, options);
      this.confirmed = now;
      if (answer.cancelRequested) this.abort("cancelled");
      if (answer.activityReset) this.abort("lost");
    } catch (error) {
      if (["NOT_FOUND", "INVALID_ARGUMENT"].includes(codeOf(error))) {
        this.isBound = false;
        return this.abort("lost");
      }
    }
    this.isRenewing = false;
  }
}
