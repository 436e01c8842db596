// Gives a run the events of its history, one at a time, and lets the code run until it is blocked after each.
// A live run takes the same path as a replay, so races have the same winner.

import { STREAM_SIGNAL } from "../client/streams";
import { Mismatch, RunFailed, StepFailed } from "../errors";
import { ending, errorOf } from "../wire/failures";
import type { Init } from "../wire/protobuf";
import * as api from "../wire/schema";
import { unpack } from "../wire/values";
import { RunContext } from "./context";
import { type Activity, type Child, type Operation, type Step, ticketOf, type Wait } from "./operations";
import type { Run } from "./run";

/** The form of ids, markers and headers in histories. The first workflow task records it. */
export const FORMAT = 1;
const REUSE_REMEDY = "a child can take a used id only after its run has ended, with the option reuse";
const SERVER_ATTRIBUTES = /^(Temporal|Raftoral|BuildIds|BinaryChecksums)/;

/** Diagnosis and repairs read the beginning of the message. A bug that has ended the function is thrown instead. */
export function mismatch(run: Run, eventId: number, recorded: string): Mismatch {
  run.closingCommand();
  const ids = [...(run.unsent.size ? run.unsent : run.open).values()].slice(0, 5).map((operation) => operation.id);
  return new Mismatch(
    `[TMPRL1100] Event ${eventId} records ${recorded}, but the function ${run.outcome ? "has ended" : `waits for ${ids.join(", ")}`}. ` +
      "If its steps have changed, restore the former code, or guard the change with ctx.patched",
  );
}

function match<T extends Operation>(run: Run, id: string, eventId: number): T {
  const operation = run.open.get(id);
  if (!operation?.command) throw mismatch(run, eventId, id || "a command of another SDK");
  run.unsent.delete(operation);
  run.recorded.set(eventId, operation);
  operation.eventId = eventId;
  operation.command = undefined;
  return operation as T;
}

/** Nothing waits for the end of a child that outlives the run. */
function ended<T extends Operation>(run: Run, eventId: number): T | undefined {
  const operation = run.recorded.get(eventId);
  run.recorded.delete(eventId);
  return operation as T | undefined;
}

function withdrawn(run: Run, operation: Operation | undefined, eventId: number): void {
  if (!operation) return;
  if (!operation.isUnwanted && run.open.has(operation.id)) throw mismatch(run, eventId, `the cancellation of ${operation.id}`);
  run.unwanted.delete(operation);
}

function stepFailed(run: Run, event: Init<api.ActivityTaskFailedEventAttributes>): void {
  const {
    scheduledEventId = 0,
    startedEventId,
    retryState,
    failure: cause = ending("Cancelled", "the step was cancelled"),
  } = event;
  const step = ended<Activity>(run, scheduledEventId);
  const activityFailureInfo = {
    scheduledEventId,
    startedEventId,
    retryState,
    activityId: step?.id,
    activityType: { name: step?.name },
  };
  step?.end(undefined, errorOf(StepFailed, step.id, { message: `step ${step.id} failed`, cause, activityFailureInfo }));
}

function childFailed(run: Run, event: Init<api.ChildWorkflowExecutionFailureInfo>, cause: Init<api.Failure>): void {
  const child = ended<Child>(run, event.initiatedEventId ?? 0);
  const failure = { message: `child ${child?.workflowId} failed`, cause, childWorkflowExecutionFailureInfo: event };
  child?.end(undefined, errorOf(RunFailed, child.workflowId, failure));
}

function words(cause = "an unknown cause"): string {
  return cause.toLowerCase().replaceAll("_", " ");
}

type Handlers = {
  [K in keyof api.HistoryEvent as K extends `${infer Name}EventAttributes` ? Name : never]?: (
    run: Run,
    event: api.HistoryEvent[K],
    id: number,
  ) => void;
};

const HANDLERS: Handlers = {
  workflowExecutionStarted(run, event) {
    for (const [name, payload] of Object.entries(event.searchAttributes.indexedFields)) {
      if (!SERVER_ATTRIBUTES.test(name)) run.attributes[name] = payload;
    }
    run.start(event, new RunContext(run));
  },
  workflowTaskStarted(run, event) {
    run.isLong = event.suggestContinueAsNew;
  },
  workflowTaskCompleted(run, event) {
    run.seemsLong = run.isLong;
    if (event.sdkMetadata.langUsedFlags[0] > FORMAT)
      run.refuse("a newer SDK has written this history: upgrade the package raftoral");
  },
  workflowExecutionSignaled(run, event) {
    if (event.signalName === STREAM_SIGNAL) return;
    run.addSignal(event.signalName, event.input.payloads[0]);
    run.wake();
  },
  workflowExecutionCancelRequested(run) {
    if (run.isCancelRequested) return;
    run.isCancelRequested = true;
    run.cancelAll(run.open.values());
    run.wake();
  },

  activityTaskScheduled(run, event, id) {
    match<Step>(run, event.activityId, id).ticket = ticketOf(event.input);
  },
  activityTaskCompleted: (run, event) => ended(run, event.scheduledEventId)?.complete(event.result),
  activityTaskFailed: stepFailed,
  activityTaskTimedOut: stepFailed,
  activityTaskCanceled: stepFailed,
  activityTaskCancelRequested: (run, event, id) => withdrawn(run, run.recorded.get(event.scheduledEventId), id),

  timerStarted: (run, event, id) => match(run, event.timerId, id),
  timerFired: (run, event) => ended<Wait>(run, event.startedEventId)?.expire(),
  timerCanceled: (run, event, id) => withdrawn(run, ended(run, event.startedEventId), id),

  signalExternalWorkflowExecutionInitiated: (run, event, id) => match(run, event.control, id),
  externalWorkflowExecutionSignaled: (run, event) => ended(run, event.initiatedEventId)?.end(),
  signalExternalWorkflowExecutionFailed(run, event) {
    const sending = ended(run, event.initiatedEventId);
    const reason = words(api.SignalExternalWorkflowExecutionFailedCause[event.cause]);
    const failure = ending("NotDelivered", `'${event.workflowExecution.workflowId}' has not got the signal: ${reason}`);
    sending?.end(undefined, errorOf(StepFailed, sending.id, failure));
  },

  startChildWorkflowExecutionInitiated(run, event, id) {
    match<Child>(run, event.control, id).workflowId = event.workflowId;
  },
  childWorkflowExecutionStarted(run, event) {
    const child = run.recorded.get(event.initiatedEventId) as Child | undefined;
    if (child?.isAwaited) child.isStarted = true;
    else ended(run, event.initiatedEventId)?.end(child?.workflowId);
  },
  childWorkflowExecutionCompleted: (run, event) => ended(run, event.initiatedEventId)?.complete(event.result),
  childWorkflowExecutionFailed: (run, event) => childFailed(run, event, event.failure),
  childWorkflowExecutionCanceled: (run, event) => childFailed(run, event, ending("Cancelled", "the child has no result")),
  childWorkflowExecutionTimedOut: (run, event) => childFailed(run, event, ending("TimedOut", "the child has no result")),
  childWorkflowExecutionTerminated: (run, event) => childFailed(run, event, ending("Terminated", "the child has no result")),
  startChildWorkflowExecutionFailed: (run, event) =>
    childFailed(
      run,
      event,
      ending("NotStarted", `${words(api.StartChildWorkflowExecutionFailedCause[event.cause])}: ${REUSE_REMEDY}`),
    ),
  requestCancelExternalWorkflowExecutionInitiated: (run, event, id) => withdrawn(run, run.open.get(event.control), id),

  workflowExecutionUpdateAdmitted: (run, event, id) => run.ownUpdates().admit(event.request, id),
  workflowExecutionUpdateAccepted: (run, event) => run.ownUpdates().begin(event.protocolInstanceId, event.acceptedRequest),
  workflowExecutionUpdateCompleted: (run, event) => run.updates?.forget(event.meta.updateId),
};

const BY_TYPE: (((run: Run, event: api.HistoryEvent) => void) | undefined)[] = [];
for (const [name, handle] of Object.entries(HANDLERS)) {
  const type = api.EventType[name.replace(/[A-Z]/g, "_$&").toUpperCase() as keyof typeof api.EventType];
  const field = `${name}EventAttributes` as keyof api.HistoryEvent;
  BY_TYPE[type] = (run, event) => handle(run, event[field] as never, event.eventId);
}

/** Skips the events that the run has read already. Call it within `isolated`. */
export async function feed(run: Run, events: api.HistoryEvent[]): Promise<void> {
  const { MARKER_RECORDED, WORKFLOW_TASK_SCHEDULED, WORKFLOW_TASK_STARTED, WORKFLOW_TASK_COMPLETED } = api.EventType;
  // A workflow task has decided on all events before its completion.
  let decidedId = 0;
  for (const event of events) {
    if (event.eventType === WORKFLOW_TASK_COMPLETED) decidedId = event.eventId;
    const patch = event.eventType === MARKER_RECORDED && event.markerRecordedEventAttributes.details["patch-data"];
    if (patch) run.patches.set((unpack(patch) as { id: string }).id, true);
  }
  for (const event of events) {
    const { eventId, eventType } = event;
    if (eventId <= run.readId) continue;
    if (eventType !== WORKFLOW_TASK_SCHEDULED && eventType !== WORKFLOW_TASK_STARTED) run.readId = eventId;
    run.isReplaying = eventId <= decidedId || eventType === api.EventType.WORKFLOW_EXECUTION_UPDATE_ACCEPTED;
    BY_TYPE[eventType]?.(run, event);
    if (run.isAwake) await run.settle();
  }
  run.isReplaying = false;
}
