// A run's steps, and why it waits.

import { StepFailed } from "../errors";
import type { RunDescription, StepInfo, WaitInfo } from "../runs";
import { errorOf } from "../values/failures";
import { ENCODED_MESSAGE } from "../wire/codec";
import { has } from "../wire/protobuf";
import * as api from "../wire/schema";
import { pauseOf } from "./answers";
import { type Client, codeOf, except } from "./client";
import { infoOf } from "./lists";
import { endOfStep } from "./runs";
import { timelineOf } from "./timelines";

export async function describe(client: Client, described: api.DescribeWorkflowExecutionResponse): Promise<RunDescription> {
  const run = described.workflowExecutionInfo;
  const isOpen = !has(run, "closeTime");
  const wait = isOpen ? await waitOf(client, run.execution.runId) : undefined;
  const steps = await recordedSteps(client, run.execution, isOpen ? "waiting" : "abandoned");
  // The pauses are read last, so a wait for a paused step comes with that step.
  const open = isOpen ? [...described.pendingActivities.map(pendingStep), ...(await pausedSteps(client, described))] : [];
  const known = new Map(open.map((step) => [step.id, step]));
  // A paused step of a Swift run has no event yet.
  const recorded = new Set(steps.map((step) => step.id));
  steps.push(...open.filter((step) => step.pause && !recorded.has(step.id)));
  const timeline = await timelineOf(client, run.execution);
  return {
    ...infoOf(run),
    steps: steps.map((step) => (step.status === "waiting" && known.get(step.id)) || step),
    timeline,
    wait,
  };
}

function errorText(failure: api.Failure): string {
  const { type, message } = errorOf(StepFailed, "", failure);
  return `${type}: ${message}`;
}

async function recordedSteps(client: Client, execution: api.WorkflowExecution, unended: StepInfo["status"]): Promise<StepInfo[]> {
  const steps = new Map<number, StepInfo>();
  const change = (eventId: number, fields: Partial<StepInfo>) => Object.assign(steps.get(eventId) as StepInfo, fields);
  for await (const event of client.channel.storedEvents(execution)) {
    const ending = endOfStep(event);
    if (event.eventType === api.EventType.ACTIVITY_TASK_SCHEDULED) {
      const { activityId: id, activityType } = event.activityTaskScheduledEventAttributes;
      steps.set(event.eventId, { id, name: activityType.name, status: unended, attempt: 1, error: undefined, pause: undefined });
    } else if (event.eventType === api.EventType.ACTIVITY_TASK_STARTED) {
      const { scheduledEventId, attempt } = event.activityTaskStartedEventAttributes;
      change(scheduledEventId, { attempt });
    } else if (ending) {
      const end = event[ending[0]];
      if ("failure" in end) await client.unseal("Failure", end.failure);
      change(end.scheduledEventId, { status: ending[1], error: "failure" in end ? errorText(end.failure) : undefined });
    }
  }
  return [...steps.values()];
}

/** The history has nothing about the attempts of an open step. */
function pendingStep(one: api.PendingActivityInfo): StepInfo {
  const isIdle = one.state === api.PendingActivityState.SCHEDULED || one.state === api.PendingActivityState.PAUSED;
  return {
    id: one.activityId,
    name: one.activityType.name,
    status: isIdle ? "waiting" : "running",
    attempt: one.attempt,
    error: has(one, "lastFailure") ? errorText(one.lastFailure) : undefined,
    pause: undefined,
  };
}

async function pausedSteps(client: Client, described: api.DescribeWorkflowExecutionResponse): Promise<StepInfo[]> {
  const { workflowId, runId } = described.workflowExecutionInfo.execution;
  // Only the last failure has a message that the codec has decoded.
  const messageOf = ({ activityId, failureMessage }: api.PausedStep): string =>
    (failureMessage === ENCODED_MESSAGE &&
      described.pendingActivities.find((one) => one.activityId === activityId)?.lastFailure.message) ||
    failureMessage;
  try {
    return (await client.ask("GetPausedSteps", { workflowId, runUuid: runId })).steps.map((one) => ({
      id: one.activityId,
      name: one.activityType,
      status: one.isSingleAttempt ? "in doubt" : "paused",
      attempt: one.attemptCount,
      error: `${one.cause}: ${messageOf(one)}`,
      pause: pauseOf(runId, one),
    }));
  } catch (error) {
    // Temporal's server lacks the call.
    if (codeOf(error) !== "UNIMPLEMENTED" || client.limits.pausesSteps) throw error;
    return [];
  }
}

async function waitOf(client: Client, runId: string): Promise<WaitInfo | undefined> {
  const wait = (await client.ask("GetWaits", { runIds: [runId], wantsWholeMessages: true }).catch(except("UNIMPLEMENTED")))
    ?.waits[0];
  if (!wait) return undefined;
  const parts = wait.isStuck ? [wait.summary, wait.remedy] : [`It waits for ${wait.summary}.`];
  for (const { title, key, summary, remedy } of wait.stuckChildren) {
    const name = title + (key && ` (through ${key})`);
    parts.push(`It depends on ${name}, which is stuck:`, summary, remedy);
  }
  const words = (api.WaitReason[wait.reason] ?? "UNKNOWN").split("_");
  return {
    reason: words.map((word) => word[0] + word.slice(1).toLowerCase()).join(""),
    message: parts.filter(Boolean).join(" "),
    isStuck: wait.isStuck || wait.stuckChildren.length > 0,
  };
}
