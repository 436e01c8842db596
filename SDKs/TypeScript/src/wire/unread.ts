// The fields of tasks that no worker reads. Decoding is a worker's largest cost, so the channel skips them.

import type { Messages } from "./schema";

/** Their responses bring tasks. A history that is read by its own call has all fields. */
export const TASK_METHODS = new Set([
  "PollWorkflowTaskQueue",
  "PollActivityTaskQueue",
  "StartWorkflowExecution",
  "RespondWorkflowTaskCompleted",
  "FinishStep",
]);

/** None may hold a payload, because tasks and replays must count the same large values. */
export const UNREAD_FIELDS: { [N in keyof Messages]?: (keyof Messages[N])[] } = {
  PollWorkflowTaskQueueResponse: ["workflowType", "workflowExecutionTaskQueue", "scheduledTime", "startedTime"],
  PollActivityTaskQueueResponse: [
    "workflowNamespace",
    "workflowType",
    "activityType",
    "scheduledTime",
    "currentAttemptScheduledTime",
    "scheduleToCloseTimeout",
  ],
  RetryPolicy: ["initialInterval", "backoffCoefficient", "maximumInterval"],
  HistoryEvent: ["eventTime", "taskId", "workflowTaskScheduledEventAttributes"],
  WorkflowTaskStartedEventAttributes: ["identity", "requestId"],
  WorkflowTaskCompletedEventAttributes: ["identity"],
  ActivityTaskScheduledEventAttributes: [
    "activityType",
    "taskQueue",
    "scheduleToCloseTimeout",
    "scheduleToStartTimeout",
    "startToCloseTimeout",
    "heartbeatTimeout",
    "retryPolicy",
  ],
  ActivityTaskStartedEventAttributes: ["identity", "requestId"],
  ActivityTaskCompletedEventAttributes: ["identity"],
  WorkflowExecutionSignaledEventAttributes: ["identity"],
};
