// When a copy of a run may read the later events of its history, and still be what a replay from the start would give.
//
// A replay knows all markers beforehand. So a copy reads only events on which a workflow task has decided, and it advances
// only while its code does exactly what the history records.

import { SEEN_MARKER, WAIT_MARKER } from "../wire/names";
import { EventType, type HistoryEvent, WorkflowTaskFailedCause } from "../wire/schema";
import { recordedId } from "./ids";
import { labelOf, Step } from "./operations";
import type { Run } from "./run";
import { isOwnEnd, mismatch } from "./verdict";

/** The completion of a workflow task, and the events of its commands. */
const DECISIONS = new Set([
  EventType.WORKFLOW_TASK_COMPLETED,
  EventType.ACTIVITY_TASK_SCHEDULED,
  EventType.ACTIVITY_TASK_CANCEL_REQUESTED,
  EventType.TIMER_STARTED,
  EventType.TIMER_CANCELED,
  EventType.MARKER_RECORDED,
  EventType.START_CHILD_WORKFLOW_EXECUTION_INITIATED,
  EventType.SIGNAL_EXTERNAL_WORKFLOW_EXECUTION_INITIATED,
  EventType.REQUEST_CANCEL_EXTERNAL_WORKFLOW_EXECUTION_INITIATED,
  EventType.UPSERT_WORKFLOW_SEARCH_ATTRIBUTES,
  EventType.WORKFLOW_PROPERTIES_MODIFIED,
  EventType.WORKFLOW_EXECUTION_UPDATE_ACCEPTED,
  EventType.WORKFLOW_EXECUTION_UPDATE_COMPLETED,
]);

/** The events through the last decision. None if an undecided event precedes that. */
export function decidedPart(events: HistoryEvent[]): HistoryEvent[] | undefined {
  const areDecisions = events.map((event) => DECISIONS.has(event.eventType) || isOwnEnd(event));
  const end = areDecisions.lastIndexOf(true) + 1;
  const start = events.map((event) => event.eventType).lastIndexOf(EventType.WORKFLOW_TASK_COMPLETED);
  return !end || (start >= 0 && areDecisions.slice(start, end).every(Boolean)) ? events.slice(0, end) : undefined;
}

/** Whether a replay could use this event for code that has run before it, as it does with a pin or a patch. */
export function reachesBack(event: HistoryEvent): boolean {
  if (event.workflowTaskFailedEventAttributes.cause === WorkflowTaskFailedCause.RESET_WORKFLOW) return true;
  const { markerName } = event.markerRecordedEventAttributes;
  return event.eventType === EventType.MARKER_RECORDED && markerName !== SEEN_MARKER && markerName !== WAIT_MARKER;
}

/** Call it once after each feed. False if the code has done something that the history does not record. */
export function mayAdvance(run: Run): boolean {
  return run.rules.advancesCopies && !run.notes.length && !run.seen?.flush(0);
}

/** Only a replay gives steps their recorded places. In another order, one item's body would get the key of another. */
export function checkPlace(run: Run, event: HistoryEvent): void {
  const { activityId, input } = event.activityTaskScheduledEventAttributes;
  const [step, id] = [run.open.get(activityId), recordedId(input)];
  if (step instanceof Step && step.identity.id !== id) throw mismatch(run, event.eventId, labelOf(activityId, id));
}
