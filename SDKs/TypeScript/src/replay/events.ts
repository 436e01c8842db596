// What each event of a history does to its run. A handler that reads a further field must check wire/unread.ts and forecast.ts.

import { RunFailed, StepFailed } from "../errors";
import { ending, errorOf } from "../values/failures";
import { lengthOf } from "../wire/durations";
import {
  DISCARD_PREFIX,
  JOIN_HEADER,
  MAP_NAME,
  PAUSE_SOURCE,
  SCHEDULED_TIME_ATTRIBUTE,
  START_HEADER,
  STATE_NAME,
  STREAM_SIGNAL,
  WAKE_SIGNAL,
} from "../wire/names";
import { isCallId } from "../wire/object-ids";
import type { Init } from "../wire/protobuf";
import * as api from "../wire/schema";
import { constantName } from "../wire/settings";
import { take } from "../wire/values";
import { newContext } from "./context";
import { isOtherRequest } from "./first-inputs";
import { recordedId } from "./ids";
import { batchFunction } from "./maps/batch";
import { CALL_REMEDY } from "./objects/calls";
import type { Operation } from "./operation";
import { type Activity, CANCEL_PREFIX, type Child, labelOf, Step, Wait } from "./operations";
import { inheritProgress } from "./progress";
import type { Run } from "./run";
import { mismatch } from "./verdict";

const USED_ID_REMEDY =
  "another run has its id, or a removed one had it. Choose another id, get the outcome of the same request with the option join, " +
  "or run the id again after its end with the option reuse";
const JOIN_REMEDY = "its id stands for another request, or for a run that has been removed: choose another id";
const UNNAMED_REFUSAL = "too many runs wait for the one with its id, or no node or worker has its Swift workflow";
const ID_IS_USED = api.StartChildWorkflowExecutionFailedCause.WORKFLOW_ALREADY_EXISTS;
const SERVER_ATTRIBUTES = /^(Temporal|Raftoral|BuildIds|BinaryChecksums)/;

function match<T extends Operation>(run: Run, id: string, eventId: number, stepId?: string): T {
  const operation = run.open.get(id);
  if (!operation?.command) throw mismatch(run, eventId, labelOf(id, stepId) || "a command of another SDK");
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

function completed(run: Run, eventId: number, result: api.Payloads): void {
  const operation = ended(run, eventId);
  if (operation && !run.isReplaying)
    run.checkEncoded(
      result,
      `the result of ${operation.id}`,
      "give all senders the codec, and see docs/operating/paused-steps.md",
    );
  operation?.complete(result);
}

function stepFailed(run: Run, event: Init<api.ActivityTaskFailedEventAttributes>): void {
  const { scheduledEventId = 0, startedEventId, retryState } = event;
  const cause = event.failure ?? ending("Cancelled", "the step was cancelled");
  const step = ended<Activity>(run, scheduledEventId);
  if (cause.source === PAUSE_SOURCE && run.rules.stallsOnMistakes) {
    run.refuse(
      `${step?.id} may have acted, and this server cannot pause it: ${cause.message}. ` +
        "Deploy a fix, and reset the workflow to before the step",
    );
  }
  if (retryState === api.RetryState.MAXIMUM_ATTEMPTS_REACHED && step?.choosesPause && !step.isUnwanted) {
    const problem = `${step.id} has used up its attempts, and this server cannot pause it`;
    const remedy = 'Reset the workflow to before the step, or deploy onMaxAttempts: "fail" to let the function get the failure';
    run.require("pausesSteps", `${problem}: ${cause.message}. ${remedy}`, `${problem}. ${remedy}`);
  }
  const activityFailureInfo = {
    scheduledEventId,
    startedEventId,
    retryState,
    activityId: step?.id,
    activityType: step?.attributes.activityType,
  };
  step?.end(
    undefined,
    errorOf(StepFailed, step.id, { message: `step ${step.id} failed`, cause, activityFailureInfo }, run.rules),
  );
}

function childFailed(
  run: Run,
  event: Init<api.ChildWorkflowExecutionFailureInfo>,
  cause: Init<api.Failure>,
  refusal?: api.StartChildWorkflowExecutionFailedCause,
): void {
  const child = ended<Child>(run, event.initiatedEventId ?? 0);
  const failure = { message: `child ${child?.workflowId} failed`, cause, childWorkflowExecutionFailureInfo: event };
  const error = child && errorOf(RunFailed, child.workflowId, failure, run.rules);
  if (refusal !== undefined) child?.noteRefusal(error, refusal === ID_IS_USED);
  else child?.end(undefined, error);
}

function childRefused(
  run: Run,
  event: Init<api.ChildWorkflowExecutionFailureInfo>,
  cause: api.StartChildWorkflowExecutionFailedCause,
): void {
  const child = run.recorded.get(event.initiatedEventId ?? 0) as Child | undefined;
  const remedy = child?.isCall ? CALL_REMEDY : child?.mayJoin ? JOIN_REMEDY : USED_ID_REMEDY;
  const reason = cause ? words(api.StartChildWorkflowExecutionFailedCause[cause]) : UNNAMED_REFUSAL;
  childFailed(run, event, ending("NotStarted", cause === ID_IS_USED ? `${reason}: ${remedy}` : reason), cause);
}

function words(cause = "an unknown cause"): string {
  return cause.toLowerCase().replaceAll("_", " ");
}

function undelivered(
  operation: Operation | undefined,
  { workflowId }: api.WorkflowExecution,
  what: string,
  cause?: string,
): void {
  const failure = ending("NotDelivered", `'${workflowId}' has not got ${what}: ${words(cause)}`);
  operation?.end(undefined, errorOf(StepFailed, operation.id, failure));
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
      if (name === SCHEDULED_TIME_ATTRIBUTE || !SERVER_ATTRIBUTES.test(name)) run.attributes[name] = payload;
    }
    if (!run.isReplaying) run.checkEncoded(event.input, "the input", "cancel the run and start it with the codec");
    inheritProgress(run, event.memo);
    const { name } = event.workflowType;
    if (run.holder) run.start(event, newContext(run), { declared: {} });
    else run.start(event, newContext(run), name === MAP_NAME ? batchFunction(run) : run.host.app.definition(name));
  },
  workflowTaskStarted(run, event) {
    run.isLong = event.suggestContinueAsNew;
    run.room.byteCount = event.historySizeBytes;
  },
  workflowTaskCompleted(run) {
    run.seemsLong = run.isLong;
  },
  workflowExecutionSignaled(run, event, id) {
    if (event.signalName === STREAM_SIGNAL || event.signalName === WAKE_SIGNAL) return;
    if (run.holder && event.signalName === STATE_NAME) return;
    if (event.signalName === MAP_NAME) return run.ownMaps().receive(event.input);
    if (event.signalName.startsWith(DISCARD_PREFIX)) run.signals.discard(event.signalName);
    else run.signals.add(event.signalName, id, event.input.payloads[0], event.header.fields[START_HEADER]?.data.length > 0);
    run.wake();
  },
  workflowExecutionCancelRequested: (run) => run.cancel(),

  activityTaskScheduled(run, event, id) {
    const step = match(run, event.activityId, id, recordedId(event.input));
    if (step instanceof Step) step.noteRecord(event.input);
  },
  activityTaskCompleted: (run, event) => completed(run, event.scheduledEventId, event.result),
  activityTaskFailed: stepFailed,
  activityTaskTimedOut: stepFailed,
  activityTaskCanceled: stepFailed,
  activityTaskCancelRequested: (run, event, id) => withdrawn(run, run.recorded.get(event.scheduledEventId), id),

  timerStarted(run, event, id) {
    const timer = match(run, event.timerId, id);
    if (timer instanceof Wait) timer.recordedSpan += lengthOf(event.startToFireTimeout);
  },
  timerFired(run, event) {
    const timer = ended<Operation & Pick<Wait, "expire">>(run, event.startedEventId);
    run.signals.fire(() => (timer instanceof Wait ? timer.fire() : timer?.expire()));
  },
  timerCanceled: (run, event, id) => withdrawn(run, ended(run, event.startedEventId), id),

  signalExternalWorkflowExecutionInitiated: (run, event, id) => match(run, event.control, id),
  externalWorkflowExecutionSignaled: (run, event) => ended(run, event.initiatedEventId)?.end(),
  signalExternalWorkflowExecutionFailed(run, { initiatedEventId, workflowExecution, cause }) {
    undelivered(
      ended(run, initiatedEventId),
      workflowExecution,
      "the signal",
      api.SignalExternalWorkflowExecutionFailedCause[cause],
    );
  },

  startChildWorkflowExecutionInitiated(run, event, id) {
    match<Child>(run, event.control, id).noteRecord(event.workflowId, event.header);
  },
  childWorkflowExecutionStarted(run, event) {
    const child = run.recorded.get(event.initiatedEventId) as Child | undefined;
    if (child?.comparedInput && isOtherRequest(event.header, child.comparedInput)) return childRefused(run, event, ID_IS_USED);
    if (!child?.isAwaited) return ended(run, event.initiatedEventId)?.end(child?.workflowId);
    const join = event.header.fields[JOIN_HEADER];
    child.isJoined = Boolean(join) && take(join) === "joined";
    child.noteStart(event.workflowExecution.runId);
    child.leave();
  },
  childWorkflowExecutionCompleted: (run, event) => completed(run, event.initiatedEventId, event.result),
  childWorkflowExecutionFailed: (run, event) => childFailed(run, event, event.failure),
  childWorkflowExecutionCanceled: (run, event) => childFailed(run, event, ending("Cancelled", "the child has no result")),
  childWorkflowExecutionTimedOut: (run, event) => childFailed(run, event, ending("TimedOut", "the child has no result")),
  childWorkflowExecutionTerminated: (run, event) => childFailed(run, event, ending("Terminated", "the child has no result")),
  startChildWorkflowExecutionFailed: (run, event) => childRefused(run, event, event.cause),

  requestCancelExternalWorkflowExecutionInitiated(run, { control }, id) {
    if (control.startsWith(CANCEL_PREFIX)) match(run, control, id);
    else withdrawn(run, run.open.get(control), id);
  },
  externalWorkflowExecutionCancelRequested: (run, event) => ended(run, event.initiatedEventId)?.end(),
  requestCancelExternalWorkflowExecutionFailed(run, event) {
    const request = ended(run, event.initiatedEventId);
    const isMissing = event.cause === api.CancelExternalWorkflowExecutionFailedCause.EXTERNAL_WORKFLOW_EXECUTION_NOT_FOUND;
    // A state may keep the id of a delayed call for longer than the server keeps the ended call.
    if (isMissing && isCallId(event.workflowExecution.workflowId)) return request?.end();
    undelivered(
      request,
      event.workflowExecution,
      "the request to cancel",
      api.CancelExternalWorkflowExecutionFailedCause[event.cause],
    );
  },

  workflowExecutionUpdateAdmitted: (run, event, id) => run.ownUpdates().admit(event.request, id),
  workflowExecutionUpdateAccepted: (run, event) => run.ownUpdates().begin(event.protocolInstanceId, event.acceptedRequest),
  workflowExecutionUpdateCompleted: (run, event) => run.updates?.forget(event.meta.updateId),
};

const BY_TYPE: (((run: Run, event: api.HistoryEvent) => void) | undefined)[] = [];
for (const [name, handle] of Object.entries(HANDLERS)) {
  const type = api.EventType[constantName(name) as keyof typeof api.EventType];
  const field = `${name}EventAttributes` as keyof api.HistoryEvent;
  BY_TYPE[type] = (run, event) => handle(run, event[field] as never, event.eventId);
}

export function apply(run: Run, event: api.HistoryEvent): void {
  BY_TYPE[event.eventType]?.(run, event);
}
