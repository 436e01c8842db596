// The fields of tasks that no worker reads. Decoding is a worker's largest cost, so the channel skips them.

import type { Messages } from "./schema";

/** Their responses bring tasks, or nothing of use. A history that is read by its own call has all fields. */
export const TASK_METHODS = new Set([
  "PollWorkflowTaskQueue",
  "PollActivityTaskQueue",
  "StartWorkflowExecution",
  "RespondWorkflowTaskCompleted",
  "FinishStep",
  "SignalWorkflowExecution",
]);

/** Tasks share equal messages of these types, so nothing may change one. None may hold a payload, which a codec replaces. */
export const RECURRING_TYPES: (keyof Messages)[] = ["Duration", "RetryPolicy", "Payload_MetadataEntry"];

/** None may hold a payload, because tasks and replays must count the same large values. */
export const UNREAD_FIELDS: { [N in keyof Messages]?: (keyof Messages[N])[] } = {
  StartWorkflowExecutionResponse: ["link"],
  SignalWorkflowExecutionResponse: ["link"],
  FinishStepResponse: ["eventMilliseconds"],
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
  WorkflowTaskStartedEventAttributes: ["identity", "requestId", "scheduledEventId"],
  WorkflowTaskCompletedEventAttributes: ["identity", "scheduledEventId", "startedEventId"],
  ActivityTaskScheduledEventAttributes: [
    "activityType",
    "taskQueue",
    "scheduleToCloseTimeout",
    "scheduleToStartTimeout",
    "startToCloseTimeout",
    "heartbeatTimeout",
    "retryPolicy",
    "workflowTaskCompletedEventId",
  ],
  ActivityTaskStartedEventAttributes: ["identity", "requestId", "scheduledEventId", "attempt"],
  ActivityTaskCompletedEventAttributes: ["identity", "startedEventId"],
  MarkerRecordedEventAttributes: ["workflowTaskCompletedEventId"],
  WorkflowExecutionSignaledEventAttributes: ["identity", "requestId"],
};
