// The lease of one attempt, which heartbeats renew.

import { type Client, codeOf } from "../client/client";
import type { PollActivityTaskQueueResponse } from "../wire/schema";

export class Lease {
  /** The server has said that it no longer knows the attempt. */
  isVoid = false;
  private isRenewing = false;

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

  isDue(now: number): boolean {
    return now - this.confirmed >= this.milliseconds / 3 && !this.isRenewing && !this.isVoid;
  }

  async renew(now: number, abort: (reason: "cancelled" | "lost") => void): Promise<void> {
    this.isRenewing = true;
    try {
      const options = { timeout: this.milliseconds / 3, patience: 0 };
      const answer = await this.client.ask("RecordActivityTaskHeartbeat", { taskToken: this.task.taskToken }, options);
      this.confirmed = now;
      if (answer.cancelRequested) abort("cancelled");
      if (answer.activityReset) abort("lost");
    } catch (error) {
      this.isVoid = ["NOT_FOUND", "INVALID_ARGUMENT"].includes(codeOf(error));
      if (this.isVoid) abort("lost");
    }
    this.isRenewing = false;
  }
}
