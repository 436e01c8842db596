// Ends a test's wait for a result that only an operator could bring about.

import { setTimeout as sleep } from "node:timers/promises";
import type { Client } from "../client/client";
import { UsageError } from "../errors";
import { has, type Init } from "../wire/protobuf";
import type { DescribeWorkflowExecutionResponse, WorkflowExecution } from "../wire/schema";

// Between two looks at a run. A timer that ends the pause is skipped to in less time.
const LOOK_MILLISECONDS = 1_000;

async function family(client: Client, execution?: Init<WorkflowExecution>): Promise<DescribeWorkflowExecutionResponse[]> {
  const run = await client.ask("DescribeWorkflowExecution", { execution });
  const children = await Promise.all(run.pendingChildren.map(({ workflowId }) => family(client, { workflowId })));
  return [run, ...children.flat()];
}

/** Throws once the run and its children stand still with a paused step, or after an abort. */
export async function refusePause(client: Client, signal: AbortSignal, execution?: Init<WorkflowExecution>): Promise<never> {
  for (let former = ""; ; ) {
    await sleep(LOOK_MILLISECONDS, undefined, { signal });
    // A child may be about to start, or to end.
    const runs = await family(client, execution).catch(() => []);
    const steps = runs.flatMap((run) => run.pendingActivities);
    const isIdle = steps.every((step) => step.paused) && !runs.some((run) => has(run, "pendingWorkflowTask"));
    const seen = JSON.stringify(runs.map((run) => [run.workflowExecutionInfo.historyLength, run.pendingActivities]));
    if (steps.length && isIdle && seen === former) {
      throw new UsageError(
        `the step ${steps[0].activityId} is paused, and would now wait for an operator: ` +
          `${steps[0].lastFailure.message}. To test what follows a failure, let the step throw Failed`,
      );
    }
    former = seen;
  }
}
