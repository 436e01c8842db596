// Gives a run the events of its history, one at a time, and lets the code run until it is blocked after each.
// A live run takes the same path as a replay, so races have the same winner.

import { FORMAT_2, PIN_MARKER, STRICT } from "../wire/rules";
import { EventType, type HistoryEvent } from "../wire/schema";
import { encodingOf, take, unpack } from "../wire/values";
import { apply } from "./events";
import { rulesOf } from "./formats";
import { PATCH_MARKER, SEEN_MARKER, UNFIT_MARKER, WAIT_MARKER } from "./markers";
import type { Run } from "./run";
import { Seen, type SeenRecord } from "./seen";
import { Verdict } from "./verdict";

const { MARKER_RECORDED, WORKFLOW_TASK_SCHEDULED, WORKFLOW_TASK_STARTED, WORKFLOW_TASK_COMPLETED } = EventType;

function readMarker(run: Run, { eventId, userMetadata: { summary }, markerRecordedEventAttributes }: HistoryEvent): void {
  const { markerName, details } = markerRecordedEventAttributes;
  if (markerName === PATCH_MARKER) run.patches.set((unpack(details["patch-data"]) as { id: string }).id, true);
  if (markerName === SEEN_MARKER) run.seen?.load(unpack(details.seen) as SeenRecord, eventId);
  if (markerName === UNFIT_MARKER) run.signals.unfit.add(Number(unpack(details.signal)));
  if (markerName === PIN_MARKER) run.keepPin(String(unpack(details.key)), details.value.payloads[0]);
  if (markerName === WAIT_MARKER) run.recordedWaits = encodingOf(summary) ? String(take(summary)) : "";
}

/** The code of a workflow task runs before the events that record its rules and its markers. */
function lookAhead(run: Run, events: HistoryEvent[]): void {
  const [recorded] = events
    .filter((event) => event.eventType === WORKFLOW_TASK_COMPLETED)
    .map((event) => rulesOf(event.workflowTaskCompletedEventAttributes.sdkMetadata.langUsedFlags));
  run.rules = recorded ?? (run.host.app.isStrict ? STRICT : FORMAT_2);
  if (run.rules.format > 1) run.seen = new Seen();
  for (const event of events) if (event.eventType === MARKER_RECORDED) readMarker(run, event);
}

/** The first call takes the whole history. Later ones skip what the run has read. Call it within `isolated`. */
export async function feed(run: Run, events: HistoryEvent[]): Promise<void> {
  if (run.mistake) throw run.mistake;
  // A workflow task has decided on all events before its completion.
  let decidedId = 0;
  for (const event of events) if (event.eventType === WORKFLOW_TASK_COMPLETED) decidedId = event.eventId;
  if (decidedId) run.hasRecordedRules = true;
  if (!run.readId) lookAhead(run, events);
  // The later tasks of a cached run are those of this very code.
  const verdict = !run.readId && decidedId && run.seen ? new Verdict(run, run.seen, events, decidedId) : undefined;
  for (const event of events) {
    const { eventId, eventType } = event;
    if (eventId <= run.readId) continue;
    if (eventType !== WORKFLOW_TASK_SCHEDULED && eventType !== WORKFLOW_TASK_STARTED) run.readId = eventId;
    run.isReplaying = eventId <= decidedId || eventType === EventType.WORKFLOW_EXECUTION_UPDATE_ACCEPTED;
    run.seen?.wokenBy(eventId);
    apply(run, event);
    if (run.isAwake) await run.settle();
    verdict?.observe(event);
  }
  run.isReplaying = false;
  verdict?.conclude();
}
