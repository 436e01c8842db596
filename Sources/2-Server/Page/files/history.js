// The events of a run. They have the whole values, which a codec server can decode, whereas the node's timeline shortens them.
import { calledObject } from "./object-ids.js";
import { causes, payloadText, payloadValue, withoutTicket } from "./payloads.js";
import { isBatch } from "./titles.js";

const END = /_TYPE_WORKFLOW_EXECUTION_(COMPLETED|CONTINUED_AS_NEW|FAILED|TIMED_OUT|CANCELED|TERMINATED)$/;

/** @param {HistoryEvent | undefined} event @returns {Attributes} */
export function attributesOf(event = {}) {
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
 * @param {any} value @returns {Payloads | undefined}
 */
const asList = (value) => (value?.data || value?.metadata ? { payloads: [value] } : value);

/**
 * The arguments that the code has given. The first payload of a call is its method, and a batch has a bundle of items.
 * @param {HistoryEvent | undefined} event
 */
export function inputOf(event) {
  const a = attributesOf(event);
  if (isBatch(a.workflowId)) return undefined;
  if (calledObject(a.workflowId, a.workflowType?.name)) return { payloads: a.input?.payloads?.slice(1) };
  return withoutTicket(asList(a.input)) ?? (a.request ?? a.acceptedRequest)?.input?.args;
}

/** @param {HistoryEvent | undefined} event */
export function resultOf(event) {
  const a = attributesOf(event);
  return asList(a.result) ?? a.outcome?.success ?? a.details?.result ?? a.details?.state;
}

/** @param {HistoryEvent | undefined} event */
export function failureOf(event) {
  const a = attributesOf(event);
  return a.failure ?? a.outcome?.failure;
}

export class History {
  constructor() {
    /** @type {HistoryEvent[]} */
    this.events = [];
    /**
     * The ids of the events that complete workflow tasks, or that record the steps and waits of a Swift run.
     * @type {number[]}
     */
    this.resetPoints = [];
    /**
     * The events that start activities and operations, by the ids of those that have scheduled them.
     * @type {Map<number, HistoryEvent>}
     */
    this.starts = new Map();
    /**
     * By the ids of their activities. Those of Swift steps go by their names, and by their key numbers, too.
     * @type {Map<string | undefined, Stream>}
     */
    this.streams = new Map();
    /** @type {HistoryEvent | undefined} */
    this.end = undefined;
  }

  /** @param {Int} id @returns {HistoryEvent | undefined} */
  event(id) {
    return this.events[Number(id) - 1];
  }

  /**
   * The point from which a reset repeats what this event begins; 0 if the code has not asked for it.
   * @param {Int} id
   */
  resetPointOf(id) {
    const a = attributesOf(this.event(id));
    return Number(a.workflowTaskCompletedEventId ?? (a.details?.place ? id : 0));
  }

  /** @param {HistoryEvent[]} events */
  add(events = []) {
    for (const event of events) {
      const [id, type, a] = [Number(event.eventId), event.eventType ?? "", attributesOf(event)];
      this.events.push(event);
      if (type.endsWith("WORKFLOW_TASK_COMPLETED") || this.resetPointOf(id) === id) this.resetPoints.push(id);
      if (/(ACTIVITY_TASK|OPERATION)_STARTED$/.test(type)) this.starts.set(Number(a.scheduledEventId), event);
      if (a.signalName === "raftoral/stream") this.addToStream(a.input);
      if (END.test(type)) this.end = event;
    }
  }

  /**
   * Adds what a step has emitted. A new attempt replaces the values of the former one.
   * @param {Payloads | undefined} batch
   */
  addToStream(batch) {
    const [label, content] = batch?.payloads ?? [];
    const { step = "", began, attempt, sequence, swift } = payloadValue(label) ?? {};
    const current = `${began} ${attempt}`;
    if (this.streams.get(step)?.attempt !== current) this.streams.set(step, { attempt: current, batches: new Map() });
    const stream = this.streams.get(step);
    stream?.batches.set(sequence, content);
    if (stream && typeof swift === "string") this.streams.set(`#${swift.split("-")[0]}`, stream);
  }

  /**
   * Swift steps may share a name. The record of one that has ended has its key number, which JavaScript's numbers would round.
   * @param {Step} step
   */
  streamOf({ id, kind, name, stepId, activityId }) {
    const place = attributesOf(this.event(id)).details?.place?.payloads?.[0];
    if (place) return this.streams.get(`#${/(\d+)\]\}$/.exec(payloadText(place))?.[1]}`);
    if (kind === "step" && !id) return this.streams.get(stepId ? `${name}/${stepId}` : name);
    return activityId ? this.streams.get(activityId) : undefined;
  }
}
