// Tells the server of the workflow tasks that this worker does not complete.

import type { Client } from "../client/client";
import { ignore, Mismatch } from "../errors";
import { newFailure } from "../values/failures";
import type { Init } from "../wire/protobuf";
import * as api from "../wire/schema";

// A run may have stalled at a limit that has been raised since. So a failure makes the worker ask, at most this often.
const LIMITS_MILLISECONDS = 1_000;
const { NON_DETERMINISTIC_ERROR, RESET_STICKY_TASK_QUEUE, WORKFLOW_WORKER_UNHANDLED_FAILURE } = api.WorkflowTaskFailedCause;

export class Stalls {
  unsentCount = 0;
  private limitsAt = 0;

  constructor(private readonly client: Client) {}

  /** Temporal's server repeats a failed task at once, so there later attempts are left to time out, which paces them. */
  report({ taskToken, attempt }: api.PollWorkflowTaskQueueResponse, error: unknown): void {
    const now = performance.now();
    if (this.client.isRaftoral && now >= this.limitsAt) {
      this.limitsAt = now + LIMITS_MILLISECONDS;
      void this.client.learnLimits();
    }
    const cause = error instanceof Mismatch ? NON_DETERMINISTIC_ERROR : WORKFLOW_WORKER_UNHANDLED_FAILURE;
    if (this.client.limits.pacesStalls || attempt <= 1) void this.send({ taskToken, cause, failure: newFailure(error) });
  }

  giveBack({ taskToken }: api.PollWorkflowTaskQueueResponse): void {
    void this.send({ taskToken, cause: RESET_STICKY_TASK_QUEUE });
  }

  private async send(request: Init<api.RespondWorkflowTaskFailedRequest>): Promise<void> {
    this.unsentCount++;
    await this.client.ask("RespondWorkflowTaskFailed", request).catch(ignore);
    this.unsentCount--;
  }
}
