// Sends what an attempt emits in batches. docs/internals/formats.md has their form.

import { setTimeout as sleep } from "node:timers/promises";
import { codeOf } from "../client/client";
import { ignore, UsageError } from "../errors";
import { PASSING_CODES } from "../wire/channel";
import { lengthOf } from "../wire/durations";
import { STREAM_SIGNAL } from "../wire/names";
import { labelled } from "../wire/values";
import type { Lease } from "./lease";
import { isOver, REFUSAL_COUNT_MAX, RESEND_MILLISECONDS } from "./reports";

const BATCH_MILLISECONDS = 100;
// One batch, and so one value.
const BATCH_BYTE_COUNT_MAX = 256 << 10;
// The batches of an attempt that wait to be sent. Beyond that, its stream is truncated.
const UNSENT_BATCH_COUNT_MAX = 64;
// Temporal's server does not bound a stream, so the worker ends it at this part of the history's limits.
const FOREIGN_SHARE_MAX = 0.5;
const [LABEL, CONTENT] = [STREAM_SIGNAL, "json/plain"].map(labelled);

export class Emitter {
  private readonly batches: { values: string[]; byteCount: number }[] = [];
  sequence = 0;
  private isTruncated = false;
  private isFinished = false;
  private hurry = ignore;
  private readonly sending = this.sendAll();

  constructor(
    private readonly lease: Lease,
    private readonly isAborted: () => boolean,
  ) {}

  add(value: string): void {
    const byteCount = Buffer.byteLength(value) + 1;
    const last = this.batches.at(-1);
    if (byteCount > BATCH_BYTE_COUNT_MAX) {
      throw new UsageError(`an emitted value has ${byteCount} bytes, and may have ${BATCH_BYTE_COUNT_MAX}: emit it in parts`);
    }
    this.isTruncated ||= this.batches.length > UNSENT_BATCH_COUNT_MAX;
    if (this.isTruncated) return;
    if (last && last.byteCount + byteCount <= BATCH_BYTE_COUNT_MAX) {
      last.values.push(value);
      last.byteCount += byteCount;
    } else {
      this.batches.push({ values: [value], byteCount });
    }
  }

  finish(): Promise<void> {
    this.isFinished = true;
    this.hurry();
    return this.sending;
  }

  /** A stream that fails never fails its step. */
  private async sendAll(): Promise<void> {
    let reason: unknown = `more than ${UNSENT_BATCH_COUNT_MAX} batches have waited to be sent`;
    try {
      while (this.batches.length || !(this.isFinished || this.isTruncated)) {
        if (this.batches.length < 2 && !this.isFinished) {
          await new Promise<void>((resolve) => {
            this.hurry = resolve;
            setTimeout(resolve, BATCH_MILLISECONDS).unref();
          });
        }
        if (this.batches.length) await this.send(`[${this.batches.shift()?.values}]`);
      }
    } catch (error) {
      this.isTruncated = true;
      reason = error;
    }
    if (!this.isTruncated) return;
    const { client, task } = this.lease;
    const step = `${task.activityId} in ${JSON.stringify(task.workflowExecution.workflowId)}`;
    const text = `the stream of ${step} is truncated, so the step continues without sending its values: ${reason}`;
    if (!this.isAborted()) client.settings.logger.warn(text);
    await this.send().catch(ignore);
  }

  /** Outlasts an outage, as the attempt's result does. It gives up a batch that fails while heartbeats succeed. */
  private async send(content?: string): Promise<unknown> {
    const { lease } = this;
    this.sequence++;
    for (let refusalCount = 0, heard = lease.answered; ; ) {
      try {
        return await this.sendOnce(content);
      } catch (error) {
        refusalCount += Number(lease.answered > heard);
        heard = lease.answered;
        const isPassing = PASSING_CODES.includes(codeOf(error)) || codeOf(error) === "UNAUTHENTICATED";
        const isOverdue = performance.now() > lease.uploadUntil;
        if (!isPassing || refusalCount >= REFUSAL_COUNT_MAX || isOver(lease, error) || isOverdue) throw error;
        await sleep(RESEND_MILLISECONDS);
      }
    }
  }

  private async sendOnce(content?: string): Promise<unknown> {
    const { client, task } = this.lease;
    const { activityId: step, startedTime, attempt, taskToken, workflowExecution } = task;
    const label = JSON.stringify({ step, began: lengthOf(startedTime), attempt, sequence: this.sequence });
    const batch = { payloads: [LABEL(Buffer.from(label)), ...(content ? [CONTENT(Buffer.from(content))] : [])] };
    if (!client.limits.takesStreams && this.sequence === 1) await client.learnLimits();
    if (client.limits.takesStreams) return client.ask("RecordActivityTaskHeartbeat", { taskToken, details: batch });
    if (content && this.sequence % 10 === 1) {
      const info = (await client.ask("DescribeWorkflowExecution", { execution: workflowExecution })).workflowExecutionInfo;
      const share = Math.max(
        info.historyLength / client.limits.historyEvents,
        info.historySizeBytes / client.limits.historyBytes,
      );
      if (share > FOREIGN_SHARE_MAX) {
        throw new UsageError(
          "this server stores streams as signals, and the run's history has passed half of its limit. " +
            "Emit fewer values, or continue as new earlier",
        );
      }
    }
    return client.ask("SignalWorkflowExecution", { workflowExecution, signalName: STREAM_SIGNAL, input: batch });
  }
}
