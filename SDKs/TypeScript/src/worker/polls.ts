// The long polls of one queue. Their number follows the load.

import type { Client } from "../client/client";
import type { CallError } from "../errors";
import { type AnswerOf, PASSING_CODES } from "../wire/channel";
import type { Init } from "../wire/protobuf";
import { type TaskQueue, TaskQueueKind, type WorkerDeploymentOptions } from "../wire/schema";

const [POLL_COUNT_MIN, POLL_COUNT_MAX] = [4, 64];
const WARNING_MILLISECONDS = 30_000;
// A queue counts as idle once its newest poll has been open for this long.
const IDLE_MILLISECONDS = 100;
type PollName = "PollActivityTaskQueue" | "PollWorkflowTaskQueue";

/** What polls need of their worker. */
export interface Poller {
  readonly app: { readonly queue: string; readonly lease: number };
  readonly client: Client;
  readonly key: string;
  readonly deploymentOptions?: Init<WorkerDeploymentOptions>;
  readonly isStopping: boolean;
}

export function openCountOf(all: { openCount: number }[]): number {
  return all.reduce((sum, one) => sum + one.openCount, 0);
}

export class Polls<N extends PollName> {
  readonly isSticky: boolean;
  openCount = 0;
  /** When its newest poll began. */
  sent = 0;
  wantedCount = POLL_COUNT_MIN;
  private resumeAt = 0;
  private warnAt = 0;
  private readonly request: Buffer;
  // The polls of a frozen worker must end before its leases do, or they would take its runs again. Temporal needs over 2 s.
  private readonly timeout = Math.min(45_000, Math.max(this.worker.app.lease / 2, this.worker.client.isRaftoral ? 1_000 : 3_000));

  constructor(
    private readonly worker: Poller,
    private readonly name: N,
    taskQueue: Init<TaskQueue>,
    private readonly taker: { poll(): void; take(task: AnswerOf<N>, sent: number): void },
  ) {
    this.isSticky = taskQueue.kind === TaskQueueKind.STICKY;
    this.request = worker.client.encode<PollName>(name, {
      taskQueue,
      workerInstanceKey: worker.key,
      deploymentOptions: worker.deploymentOptions,
    });
  }

  /** Adds at most so many polls. */
  open(countMax: number, now = performance.now()): void {
    if (this.worker.isStopping || now < this.resumeAt) return;
    for (let count = Math.min(this.wantedCount - this.openCount, countMax); count > 0; count--) {
      this.openCount++;
      this.sent = now;
      // Temporal's server does not end the polls of a worker that stops, so they stay short there.
      const { channel, isRaftoral: isPaced } = this.worker.client;
      channel.send(this.name, this.request, { timeout: this.timeout, patience: 0, isPaced }).then(
        (task) => this.answered(now, task),
        (error: CallError) => (error.code === "DEADLINE_EXCEEDED" ? this.answered(now) : this.failed(error)),
      );
    }
  }

  /**
   * How many polls it may add, if all `rivals`, of which it is one, have room for so many tasks.
   *
   * Polls claim half of the room. The rest is for the steps of this worker's runs, which would need a replay elsewhere.
   * A queue without a poll may also use that rest, and the room of idle queues.
   */
  share(freeCount: number, rivals: Polls<N>[], now: number): number {
    const count = Math.ceil(freeCount / 2) - openCountOf(rivals);
    if (count > 0 || this.openCount) return count;
    return Number(freeCount > openCountOf(rivals.filter((one) => now - one.sent < IDLE_MILLISECONDS)));
  }

  private answered(sent: number, task?: AnswerOf<N>): void {
    const now = performance.now();
    this.openCount--;
    this.warnAt = 0;
    if (task?.taskToken.length) {
      this.wantedCount = Math.min(POLL_COUNT_MAX, this.wantedCount + 1);
      // The task's lease began during the poll. Only a poll that may last longer than half a lease is given the benefit.
      this.taker.take(task, Math.min(now, sent + Math.max(0, this.timeout - this.worker.app.lease / 2)));
    } else {
      [this.wantedCount, this.resumeAt] = [Math.max(POLL_COUNT_MIN, this.wantedCount - 1), sent + 50];
    }
    this.taker.poll();
  }

  private failed(error: CallError): void {
    const [now, isPassing] = [performance.now(), PASSING_CODES.includes(error.code)];
    this.openCount--;
    [this.wantedCount, this.resumeAt] = [POLL_COUNT_MIN, now + (isPassing ? 50 : 1_000)];
    // An election or a change of the node is no news.
    this.warnAt ||= now + (isPassing ? 5_000 : 0);
    if (now < this.warnAt || this.worker.isStopping) return;
    this.warnAt = now + WARNING_MILLISECONDS;
    this.worker.client.settings.logger.warn(`the app '${this.worker.app.queue}' gets no work, and will retry: ${error.message}`);
  }
}
