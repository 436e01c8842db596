// Gives a run the events of its history, one at a time, and lets the code run until it is blocked after each.
// A live run takes the same path as a replay, so races have the same winner.

import { UsageError } from "../errors";
import { PIN_MARKER, SEEN_MARKER, UNFIT_MARKER, WAIT_MARKER, WAKE_SIGNAL } from "../wire/names";
import { calledKey } from "../wire/object-ids";
import { EventType, type HistoryEvent } from "../wire/schema";
import { encodingOf, take, unpack } from "../wire/values";
import { PATCH_MARKER } from "./commands";
import { apply } from "./events";
import { checkPlace } from "./follower";
import { recordedId } from "./ids";
import { grantIn, Holder } from "./objects/holder";
import { Past } from "./past";
import type { PatchRecord } from "./patches";
import type { Run } from "./run";
import { Seen, type SeenRecord } from "./seen";
import { isOwnEnd, Verdict } from "./verdict";

const { MARKER_RECORDED, WORKFLOW_TASK_SCHEDULED, WORKFLOW_TASK_STARTED, WORKFLOW_TASK_COMPLETED } = EventType;
// The pauses within one workflow task. Its further events follow at once.
const PAUSE_COUNT_MAX = 16;
// What usually races with the work of a function.
const RIVALS = [EventType.TIMER_FIRED, EventType.WORKFLOW_EXECUTION_SIGNALED];

function readMarker(run: Run, { eventId, userMetadata: { summary }, markerRecordedEventAttributes }: HistoryEvent): void {
  const { markerName, details } = markerRecordedEventAttributes;
  if (markerName === PATCH_MARKER) run.patches.load(unpack(details["patch-data"]) as PatchRecord, eventId);
  if (markerName === SEEN_MARKER) run.seen?.load(unpack(details.seen) as SeenRecord, eventId);
  if (markerName === UNFIT_MARKER) run.signals.unfit.add(Number(unpack(details.signal)));
  if (markerName === PIN_MARKER) run.keepPin(String(unpack(details.key)), details.value.payloads[0], eventId);
  if (markerName === WAIT_MARKER) run.recordedWaits = encodingOf(summary) ? String(take(summary)) : "";
}

/** A method begins with the first event, as a function does, but its state comes with a later one. */
function holderOf(run: Run, events: HistoryEvent[]): Holder | undefined {
  const { name } = events[0].workflowExecutionStartedEventAttributes.workflowType;
  const key = calledKey(run.workflowId, name);
  const served = key && run.host.app.classes.get(name);
  if (!key || !served) return undefined;
  const state = grantIn(events);
  if (!state) run.refuse("the call has not got its key: it still waits for that, or its server or namespace has no objects");
  return new Holder(run, { methods: served.methods, model: served.model.under(run.rules) }, key, state.payloads[0]);
}

function recordsCommand(event: HistoryEvent, id: string): boolean {
  return [
    event.activityTaskScheduledEventAttributes.activityId,
    event.timerStartedEventAttributes.timerId,
    event.startChildWorkflowExecutionInitiatedEventAttributes.control,
    event.signalExternalWorkflowExecutionInitiatedEventAttributes.control,
    event.requestCancelExternalWorkflowExecutionInitiatedEventAttributes.control,
  ].includes(id);
}

/** The code of a workflow task runs before the events that record its rules, its markers and the ids of its steps. */
function lookAhead(run: Run, events: HistoryEvent[]): void {
  const first = events.find((event) => event.eventType === WORKFLOW_TASK_COMPLETED);
  const { rules } = run.host.app;
  const recorded = first && rules.recorded(first.workflowTaskCompletedEventAttributes.sdkMetadata.langUsedFlags);
  if (first && !recorded) throw new UsageError("a newer SDK has written this history: upgrade the package raftoral");
  run.isClosed = recorded !== undefined && isOwnEnd(events[events.length - 1]);
  run.rules = recorded ?? rules;
  run.holder = holderOf(run, events);
  if (run.holder && !recorded) run.rules = rules.withNotes(true);
  if (run.rules.recordsSeen) run.seen = new Seen();
  if (run.rules.followedJoins) run.isRecorded = (id) => events.some((event) => recordsCommand(event, id));
  for (const event of events) {
    if (event.eventType === MARKER_RECORDED) readMarker(run, event);
    if (event.eventType !== EventType.ACTIVITY_TASK_SCHEDULED) continue;
    const { activityId, input } = event.activityTaskScheduledEventAttributes;
    const id = recordedId(input);
    if (id !== undefined) run.places.reserve(activityId, id);
  }
}

/** The first feed of a run takes the whole history, and later ones skip what it has read. A copy of a run needs no pause. */
export class Feed {
  /** A workflow task has decided on all events before its completion. */
  private readonly decidedId: number = 0;
  private readonly verdict?: Verdict;
  /** A copy reads what other workers have decided since its last feed. */
  private readonly isAdvance = this.run.isCopy && this.run.readId > 0;
  private index = 0;

  constructor(
    readonly run: Run,
    private readonly events: HistoryEvent[],
    private pauseCount = run.isCopy ? 0 : PAUSE_COUNT_MAX,
  ) {
    for (const event of events) if (event.eventType === WORKFLOW_TASK_COMPLETED) this.decidedId = event.eventId;
    if (this.decidedId) run.hasRecordedRules = true;
    // The later tasks of a cached run are those of this very code.
    if (run.readId && !this.isAdvance) return;
    if (this.decidedId) run.past = new Past(events, run.places);
    if (!this.isAdvance) lookAhead(run, events);
    else for (const event of events) if (event.eventType === MARKER_RECORDED) readMarker(run, event);
    if (this.decidedId && run.seen) this.verdict = new Verdict(run, run.seen, events, this.decidedId);
    run.awaitsVerdict = this.verdict !== undefined;
  }

  /** Whether a worker has seen the code continue without an event, since the last workflow task. */
  showsDisturbance(): boolean {
    return this.events.some(
      (event) => event.eventId > this.decidedId && event.workflowExecutionSignaledEventAttributes.signalName === WAKE_SIGNAL,
    );
  }

  /**
   * Call it within `isolated`, until it returns true. It pauses where a new event could overtake a callback from outside for
   * which the code waits: a deadline would then win against work that has ended in time.
   */
  async advance(): Promise<boolean> {
    const { run, events, decidedId, verdict } = this;
    if (run.mistake) throw run.mistake;
    for (let wokenId = 0; this.index < events.length; this.index++) {
      const event = events[this.index];
      const { eventId, eventType } = event;
      if (eventId <= run.readId) continue;
      const mayOvertake = wokenId && eventId > decidedId && (wokenId < decidedId || RIVALS.includes(eventType));
      if (mayOvertake && !run.outcome && this.pauseCount-- > 0) return false;
      if (eventType !== WORKFLOW_TASK_SCHEDULED && eventType !== WORKFLOW_TASK_STARTED) run.readId = eventId;
      run.isReplaying = eventId <= decidedId || eventType === EventType.WORKFLOW_EXECUTION_UPDATE_ACCEPTED;
      run.seen?.wokenBy(eventId);
      if (this.isAdvance && eventType === EventType.ACTIVITY_TASK_SCHEDULED) checkPlace(run, event);
      apply(run, event);
      if (run.isAwake) {
        wokenId = eventId;
        if (run.past) run.past.wokenId = eventId;
        await run.settle();
      }
      verdict?.observe(event);
    }
    run.isReplaying = false;
    run.isRecorded = undefined;
    verdict?.conclude();
    run.past = undefined;
    run.awaitsVerdict = false;
    return true;
  }
}
