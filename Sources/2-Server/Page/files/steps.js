// Turns the events of a history into steps: one for each activity, timer, child or message.
import { duration, moment, span, words } from "./format.js";
import { causes, fieldsText, payloadValue, withoutTicket } from "./payloads.js";

/** A Swift workflow names its timers `POSITION-EPOCH/KEY` (Sources/3-StateMachine/Engine/SwiftRuns/FunctionEvents.swift). */
const SWIFT_TIMER = /^(within\/)?\d+(?:-\d+)+\/(.+)$/s;
/** What the SDKs record for their own replays (docs/internals/formats.md). */
const BOOKKEEPING = /^raftoral\/(seen|wait|value|wake)$/;
/** The signal that brings the state of an object to its call, and the marker with the new state. */
const OBJECT_STATE = "raftoral/state";
/** @type {Record<string, Tone>} */
const ENDS = {
  COMPLETED: "done", FIRED: "done", SIGNALED: "done", CONTINUED_AS_NEW: "done", FAILED: "failed", TIMED_OUT: "failed",
  CANCELED: "ended", TERMINATED: "ended",
};
const END = new RegExp(`_(${Object.keys(ENDS).join("|")})$`);

/** @param {HistoryEvent} event @returns {Attributes} */
export function attributesOf(event) {
  for (const key in event) if (key.endsWith("EventAttributes")) return Reflect.get(event, key);
  return {};
}

/**
 * The failure that the user's code raised, as in the overview: neither the SDK's wrappers around it, nor its own causes.
 * @param {Failure | undefined} failure
 */
export const mainFailure = (failure) => causes(failure).find((found) => !found.cause ||
  !(found.activityFailureInfo ?? found.childWorkflowExecutionFailureInfo ?? found.nexusOperationExecutionFailureInfo));

/**
 * A summary or details, which SDKs send as a JSON string.
 * @param {Payload | undefined} payload
 */
export function metadataText(payload) {
  const value = payload && payloadValue(payload);
  return typeof value === "string" ? value : "";
}

/**
 * A Nexus operation has one payload where others have a list.
 * @param {unknown} payload @returns {Payloads | undefined}
 */
const asList = (payload) => (payload ? { payloads: [/** @type {Payload} */ (payload)] } : undefined);

/** @param {Attributes} scheduled @returns {Step["options"]} */
const optionsOf = ({ startToCloseTimeout, scheduleToCloseTimeout, scheduleToStartTimeout, heartbeatTimeout, retryPolicy }) =>
  ({ startToCloseTimeout, scheduleToCloseTimeout, scheduleToStartTimeout, heartbeatTimeout, retryPolicy });

/** @param {Attributes} marker @param {number} before the time of the event before it @returns {Partial<Step>} */
function markerStep({ markerName = "", details = {}, failure }, before) {
  const outcome = { result: details.result, failure, tone: /** @type {Tone} */ (failure ? "failed" : "done") };
  if (details.place) {
    const [kind, ...key] = markerName.split("/");
    if (kind === "signal" || kind === "update") return { kind: `wait for ${kind}`, name: key.join("/") };
    // Only the end of a Swift step is recorded.
    return { ...outcome, kind: kind.replace("_", " "), name: key.join("/"), ...(kind === "step" && { start: before }),
      attempt: Number(payloadValue(details.place.payloads?.[0])?.attempt) };
  }
  if (markerName === OBJECT_STATE) {
    return { kind: "object", name: "new state", ...(details.state?.payloads ? { result: details.state } : { note: "cleared" }) };
  }
  const patch = payloadValue(details["patch-data"]?.payloads?.[0])?.id;
  if (typeof patch === "string") return { kind: "patch", name: patch };
  if (!/local_?activity/i.test(markerName)) return { ...outcome, kind: "marker", name: markerName };
  const data = payloadValue((details.data ?? details.type)?.payloads?.[0]);
  const type = [data?.activity_type, data?.ActivityType, data].find((value) => typeof value === "string");
  return { ...outcome, kind: "local activity", name: type ?? markerName };
}

/**
 * The step that an event begins.
 * @param {string} type @param {Attributes} a @param {number} before @returns {Partial<Step> | undefined}
 */
function begin(type, a, before) {
  switch (type) {
    case "WORKFLOW_EXECUTION_STARTED":
      return { kind: "start", name: "started", input: a.input };
    case "ACTIVITY_TASK_SCHEDULED":
      return { kind: "activity", tone: "open", name: a.activityType?.name, input: withoutTicket(a.input), activityId: a.activityId,
        queue: a.taskQueue?.name, options: optionsOf(a) };
    case "TIMER_STARTED": {
      const [, isLimit, key] = SWIFT_TIMER.exec(a.timerId ?? "") ?? [];
      const length = span(a.startToFireTimeout);
      return { kind: "timer", tone: "open", name: isLimit ? `time limit of ${key}` : (key ?? "timer"), length, note: duration(length) };
    }
    case "START_CHILD_WORKFLOW_EXECUTION_INITIATED":
      return { kind: "child", tone: "open", name: a.workflowType?.name, input: a.input, queue: a.taskQueue?.name, childId: a.workflowId };
    case "NEXUS_OPERATION_SCHEDULED":
      return { kind: "operation", tone: "open", name: `${a.service}/${a.operation}`, input: asList(a.input), note: `at ${a.endpoint}` };
    case "SIGNAL_EXTERNAL_WORKFLOW_EXECUTION_INITIATED":
      return { kind: "sent signal", tone: "open", name: a.signalName, input: a.input, execution: a.workflowExecution };
    case "REQUEST_CANCEL_EXTERNAL_WORKFLOW_EXECUTION_INITIATED":
      return { kind: "sent cancel", tone: "open", name: a.workflowExecution?.workflowId, execution: a.workflowExecution };
    case "WORKFLOW_EXECUTION_SIGNALED":
      if (a.signalName === OBJECT_STATE && a.identity === "history-service") {
        return { kind: "object", name: "got the key", ...(a.input?.payloads ? { input: a.input } : { note: "no state" }) };
      }
      return { kind: "signal", tone: "message", name: a.signalName, input: a.input, caller: a.identity };
    case "WORKFLOW_EXECUTION_UPDATE_ADMITTED":
    case "WORKFLOW_EXECUTION_UPDATE_ACCEPTED": {
      const { input, meta } = a.request ?? a.acceptedRequest ?? {};
      return { kind: "update", tone: "open", name: input?.name, input: input?.args, caller: meta?.identity };
    }
    case "WORKFLOW_EXECUTION_CANCEL_REQUESTED":
      return { kind: "request", tone: "message", name: "cancel", note: a.cause, caller: a.identity };
    case "WORKFLOW_EXECUTION_PAUSED":
    case "WORKFLOW_EXECUTION_UNPAUSED":
      return { kind: "request", tone: "message", name: words(type, "EXECUTION"), note: a.reason, caller: a.identity };
    case "MARKER_RECORDED":
      return markerStep(a, before);
    case "UPSERT_WORKFLOW_SEARCH_ATTRIBUTES":
      return { kind: "change", name: "search attributes", note: fieldsText(a.searchAttributes?.indexedFields) };
    case "WORKFLOW_PROPERTIES_MODIFIED":
      return { kind: "change", name: "memo", note: fieldsText(a.upsertedMemo?.fields) };
    case "WORKFLOW_TASK_FAILED":
    case "WORKFLOW_TASK_TIMED_OUT":
      if (a.cause?.endsWith("BEFORE_TASK_STARTED")) return undefined;
      if (a.cause?.endsWith("RESET_WORKFLOW")) return { kind: "request", tone: "message", name: "reset", note: a.failure?.message };
      return { kind: "task", tone: "failed", name: "workflow task", failure: a.failure, worker: a.identity,
        note: words(a.cause, "CAUSE") || "timed out" };
    default: {
      const tone = type.startsWith("WORKFLOW_EXECUTION_") && ENDS[type.slice(19)];
      if (!tone) return undefined;
      return { kind: "end", tone, name: words(type, "EXECUTION"), result: a.result, input: a.input, failure: a.failure,
        note: a.reason, caller: a.identity };
    }
  }
}

export class History {
  constructor() {
    /** @type {HistoryEvent[]} */
    this.events = [];
    /** @type {Step[]} */
    this.steps = [];
    /** @type {Map<number, Step>} */
    this.stepsByEvent = new Map();
    /**
     * The ids of the events that complete workflow tasks, or that record the steps and waits of a Swift run.
     * @type {number[]}
     */
    this.resetPoints = [];
    /**
     * By the id of their first event; updates by their own id.
     * @type {Map<string | undefined, Step>}
     */
    this.open = new Map();
    /** @type {Step | undefined} */
    this.end = undefined;
    this.time = 0;
  }

  /** @param {HistoryEvent[]} events */
  add(events = []) {
    for (const event of events) {
      const [id, before] = [Number(event.eventId), this.time];
      const type = (event.eventType ?? "").slice("EVENT_TYPE_".length);
      const a = attributesOf(event);
      this.events.push(event);
      this.time = moment(event.eventTime);
      if (type === "WORKFLOW_TASK_COMPLETED") this.resetPoints.push(id);
      const updateId = a.protocolInstanceId ?? (a.meta ?? a.request?.meta)?.updateId;
      const key = updateId ? `update ${updateId}` : (a.scheduledEventId ?? a.initiatedEventId ?? a.startedEventId);
      const known = this.open.get(key);
      if (known) {
        this.stepsByEvent.set(id, known);
        // The answer to a cancellation does not end an operation.
        if (type.includes("_CANCEL_REQUEST_")) continue;
        if (known.kind === "operation") known.execution ??= event.links?.[0].workflowEvent;
        if (this.advance(known, type, a, id)) this.open.delete(key);
        continue;
      }
      if (a.signalName === "raftoral/stream" && this.addBatch(a.input, id)) continue;
      if (BOOKKEEPING.test(a.markerName ?? a.signalName ?? "")) continue;
      const begun = begin(type, a, before);
      if (!begun) continue;
      const summary = metadataText(event.userMetadata?.summary);
      const name = ((begun.kind === "timer" || a.markerName === "raftoral/unfit") && summary) || begun.name || "";
      /** @type {Step} */
      const step = { id, kind: "", tone: "note", start: this.time, ...begun, name, taskEventId: Number(a.workflowTaskCompletedEventId) };
      if (summary !== name && step.kind !== "start") step.summary = event.userMetadata?.summary;
      if (type === "MARKER_RECORDED" && a.details?.place && !step.taskEventId) {
        step.taskEventId = id;
        this.resetPoints.push(id);
      }
      // The other steps, and accepted updates, have the name of a worker.
      if (/^(start|signal|request)$/.test(step.kind) || type.endsWith("_TERMINATED")) step.principal = event.principal;
      // "item-1" and "item-2" repeat one step.
      step.pattern = `${step.kind} ${name.replace(/\d+/g, "#")}`;
      this.steps.push(step);
      this.stepsByEvent.set(id, step);
      if (step.tone === "open") this.open.set(updateId ? key : event.eventId, step);
      else step.end = this.time;
      if (step.kind === "end") this.close(step);
    }
  }

  /** @param {Step} step @param {string} type @param {Attributes} a @param {number} id @returns {boolean} it has ended */
  advance(step, type, a, id) {
    if (a.workflowExecution) step.execution = { ...a.workflowExecution, namespace: a.namespace };
    if (type.endsWith("_STARTED")) {
      Object.assign(step, { began: this.time, attempt: a.attempt, worker: a.identity, lastFailure: a.lastFailure });
    }
    const word = type.startsWith("EXTERNAL_") ? "COMPLETED" : END.exec(type)?.[1];
    if (!word) return false;
    step.failure = a.failure ?? a.outcome?.failure;
    step.result = (step.kind === "operation" ? asList(a.result) : a.result) ?? a.outcome?.success;
    step.tone = step.failure ? "failed" : ENDS[word];
    if (step.tone !== "done" && !step.failure) step.note = words(a.cause ?? word, "CAUSE");
    step.end = this.time;
    step.endEventId = id;
    return true;
  }

  /**
   * Adds what a step has emitted to its stream. A new attempt replaces the values of the former one.
   * @param {Payloads | undefined} batch @param {number} id @returns {boolean} the step was found
   */
  addBatch(batch, id) {
    const [label, content] = batch?.payloads ?? [];
    const { step: activityId = "", began, attempt, sequence } = payloadValue(label) ?? {};
    const step = [...this.open.values()].find((open) => open.activityId === activityId);
    if (!step) return false;
    if (step.stream?.attempt !== `${began} ${attempt}`) step.stream = { attempt: `${began} ${attempt}`, batches: new Map() };
    step.stream.batches.set(sequence, content);
    this.stepsByEvent.set(id, step);
    return true;
  }

  /** @param {Step} end */
  close(end) {
    this.end = end;
    for (const step of this.open.values()) Object.assign(step, { tone: "ended", end: this.time, note: "open when the run ended" });
    this.open.clear();
  }
}

const PERIOD_MAX = 6;
const REPEAT_COUNT_MIN = 4;

/**
 * Joins steps that repeat, alone or in a cycle such as "poll, timer".
 * @param {Step[]} steps @returns {Fold[]}
 */
export function fold(steps) {
  const folds = [];
  for (let first = 0; first < steps.length;) {
    let [period, length] = [1, 1];
    for (let tried = 1; tried <= PERIOD_MAX && length === 1; tried++) {
      let end = first + tried;
      while (end < steps.length && steps[end].pattern === steps[end - tried].pattern) end++;
      if (end - first >= tried * REPEAT_COUNT_MIN) [period, length] = [tried, end - first];
    }
    folds.push({ period, steps: steps.slice(first, first + length) });
    first += length;
  }
  return folds;
}
