// The lease of one attempt, which heartbeats renew. One that gets no answer is sent again through the next node, and any
// answer counts.

import { type Client, codeOf } from "../client/client";
import { OWN_TIMEOUT_ENTRY, PAUSE_ENTRY, WORKER_WAIT_ENCODING } from "../wire/names";
import type { PollActivityTaskQueueResponse } from "../wire/schema";

// A node has a sixth of the lease for its answer, and at least this time.
const ANSWER_MILLISECONDS_MIN = 500;
// A longer tick counts as this, because a blocked event loop says nothing about the node.
const TICK_MILLISECONDS_MAX = 200;
// For this long, attempts continue without a lease after a cluster has announced a planned switch.
const SWITCH_MILLISECONDS_MAX = 600_000;
const HEARTBEAT = "RecordActivityTaskHeartbeat";
// Heartbeats do not mention a shorter wait of the worker.
const WAIT_MILLISECONDS_MIN = 1_000;
// After such a wait the run is stuck: if nothing has failed, and after an error.
const [WAIT_MILLISECONDS_MAX, FAILING_MILLISECONDS_MAX] = [60_000, 5_000];

/** What the worker itself waits for, while it keeps an attempt. `advice` is for the operator, and passes no codec. */
interface WorkerWait {
  subject: string;
  advice: string;
  since: number;
  isFailing: boolean;
}

export class Lease {
  /** The server has said that it no longer knows the attempt. */
  isVoid = false;
  /** As `confirmed`, but it also counts the heartbeats that found the lease void. */
  answered = this.confirmed;
  /** When the upload of its outcome is given up. */
  uploadUntil = Infinity;
  wait?: WorkerWait;
  /** What heartbeats say of that wait. */
  private said?: { subject: string; advice: string; isStuck: boolean };
  /** The next heartbeat is due at once. */
  private hasNews = false;
  /** The newest heartbeat, while it is open. */
  private open?: { turn: number; ticked: number; waited: number };

  /** The lease has begun no earlier than `confirmed`. */
  constructor(
    readonly client: Client,
    readonly task: PollActivityTaskQueueResponse,
    readonly milliseconds: number,
    public confirmed: number,
  ) {}

  toString(): string {
    return `attempt ${this.task.attempt} of ${this.task.activityId} in ${JSON.stringify(this.task.workflowExecution.workflowId)}`;
  }

  isFresh(): boolean {
    return performance.now() - this.confirmed <= (this.milliseconds * 2) / 3;
  }

  /** Then only the body counts, and neither a wait before it nor the upload after it. */
  hasOwnTimeout(): boolean {
    return this.task.retryPolicy.nonRetryableErrorTypes.includes(OWN_TIMEOUT_ENTRY);
  }

  /** An operator's retry grants all attempts again, and their numbers continue. */
  isLast(): boolean {
    const count = this.task.retryPolicy.maximumAttempts;
    return count > 0 && this.task.attempt % count === 0;
  }

  pausesAfterFailure(): boolean {
    return this.isLast() && this.task.retryPolicy.nonRetryableErrorTypes.includes(PAUSE_ENTRY) && this.client.limits.pausesSteps;
  }

  /** Whether the attempt may continue without answers, because neither a retry nor a compensation takes its place. */
  outlastsSilence(now: number): boolean {
    const { channel } = this.client;
    if (this.pausesAfterFailure()) return true;
    // The groups stop one after the other, so this attempt's group may have answered after the announcement.
    return channel.switchAnnounced > this.confirmed - this.milliseconds && now - this.confirmed < SWITCH_MILLISECONDS_MAX;
  }

  /** A stopping worker waits for `timeout`. The second half is for the pause, without which the body would run again. */
  limitUpload(): void {
    this.uploadUntil = Math.min(this.uploadUntil, performance.now() + this.client.settings.timeout / 2);
  }

  heartbeat(): Buffer {
    const { taskToken } = this.task;
    if (!this.said) return this.client.encode(HEARTBEAT, { taskToken });
    const { subject, advice, isStuck } = this.said;
    const metadata: Record<string, Buffer> = { encoding: Buffer.from(WORKER_WAIT_ENCODING), subject: Buffer.from(subject) };
    if (isStuck) metadata.stuck = Buffer.from("true");
    return this.client.encode(HEARTBEAT, { taskToken, details: { payloads: [{ metadata, data: Buffer.from(advice) }] } });
  }

  /** Returns whether its heartbeat has changed. */
  reviewWait(now: number): boolean {
    const { wait, said } = this;
    this.said = undefined;
    if (wait && now - wait.since >= WAIT_MILLISECONDS_MIN && this.client.limits.takesWorkerWaits) {
      const isStuck = now - wait.since >= (wait.isFailing ? FAILING_MILLISECONDS_MAX : WAIT_MILLISECONDS_MAX);
      this.said = { subject: wait.subject, advice: wait.advice, isStuck };
    }
    if (this.said?.advice === said?.advice && this.said?.isStuck === said?.isStuck) return false;
    this.hasNews = this.said !== undefined;
    return true;
  }

  /** Returns whether a heartbeat is due. */
  tick(now: number): boolean {
    const { open } = this;
    if (!this.hasNews && now - this.answered < this.milliseconds / 3) return false;
    if (!open) return true;
    open.waited += Math.min(now - open.ticked, TICK_MILLISECONDS_MAX);
    open.ticked = now;
    return open.waited >= Math.max(this.milliseconds / 6, ANSWER_MILLISECONDS_MIN);
  }

  async renew(now: number, abort: (reason: "cancelled" | "lost") => void): Promise<void> {
    const { channel } = this.client;
    if (this.open) channel.leave(this.open.turn);
    const options = { timeout: (this.milliseconds * 2) / 3, patience: 0, isPaced: false };
    const call = channel.send(HEARTBEAT, this.heartbeat(), options);
    const own = { turn: channel.turn, ticked: now, waited: 0 };
    this.open = own;
    this.hasNews = false;
    try {
      const answer = await call;
      this.confirmed = Math.max(this.confirmed, now);
      if (now > this.answered) [this.answered, this.isVoid] = [now, false];
      if (answer.cancelRequested) abort("cancelled");
      if (answer.activityReset) abort("lost");
    } catch (error) {
      if (now > this.answered && ["NOT_FOUND", "INVALID_ARGUMENT"].includes(codeOf(error))) {
        [this.answered, this.isVoid] = [now, true];
        abort("lost");
      }
    }
    if (this.open === own) this.open = undefined;
  }
}
