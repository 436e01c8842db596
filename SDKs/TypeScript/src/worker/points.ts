// Where a worker may run the code after a step before that step's result is stored. A point is a function and a step's name.
//
// Code that blocks or ends the process there makes the step act again, and a wrong assumption costs a replay. So a point
// must first have been harmless in a workflow task of this process.

import type { Step } from "../replay/operations";
import { EventType, type HistoryEvent } from "../wire/schema";
import { Table } from "../wire/tables";

/** Code that takes longer must not delay a result. */
export const QUICK_MILLISECONDS = 50;
// The points and the runs that a worker remembers. Names may come from data.
const [POINT_COUNT_MAX, RUN_COUNT_MAX] = [10_000, 10_000];
// The harmless workflow tasks that a point needs after a miss. Each miss doubles them, and each hit takes one off.
const [PENALTY_MIN, PENALTY_MAX] = [8, 256];
// The events for which a run does not speculate after a surprise.
const CALM_EVENT_COUNT_MIN = 48;
const SURPRISES = [
  EventType.WORKFLOW_EXECUTION_SIGNALED,
  EventType.WORKFLOW_EXECUTION_UPDATE_ACCEPTED,
  EventType.WORKFLOW_EXECUTION_CANCEL_REQUESTED,
];

export class Point {
  private neededCount = 1;
  private penalty = 0;

  isOpen(): boolean {
    return this.neededCount === 0;
  }

  pass(): void {
    if (this.neededCount) this.neededCount--;
  }

  hit(): void {
    if (this.penalty) this.penalty--;
  }

  miss(): void {
    this.penalty = Math.min(Math.max(2 * this.penalty, PENALTY_MIN), PENALTY_MAX);
    this.neededCount = Math.max(this.neededCount, this.penalty);
  }

  bar(): void {
    this.neededCount = Infinity;
  }
}

export class Points {
  /** By the names of the function and of the step. */
  private readonly points = new Map<string, Map<string | undefined, Point>>();
  private pointCount = 0;
  /** By run id. It outlasts the cached run, which a miss discards. */
  private readonly surprised = new Table<string, { calmId: number }>();

  after(step: Step): Point {
    const name = step.attributes.activityType?.name;
    const known = this.points.get(step.run.name)?.get(name);
    if (known) return known;
    if (++this.pointCount > POINT_COUNT_MAX) {
      this.points.clear();
      this.pointCount = 1;
    }
    const point = new Point();
    this.points.set(step.run.name, (this.points.get(step.run.name) ?? new Map()).set(name, point));
    return point;
  }

  isCalm(runId: string, eventId: number): boolean {
    return eventId >= (this.surprised.get(runId)?.calmId ?? 0);
  }

  /** The history must double first, so all replays of a run together cost at most twice its length. */
  surprise(runId: string, eventId: number): void {
    const calmId = eventId + Math.max(eventId, CALM_EVENT_COUNT_MIN);
    if (this.isCalm(runId, calmId)) this.surprised.set(runId, { calmId });
    if (this.surprised.size > RUN_COUNT_MAX) this.forget(this.surprised.keys().next().value);
  }

  observe(runId: string, events: HistoryEvent[]): void {
    let lastId = 0;
    for (const event of events) if (SURPRISES.includes(event.eventType)) lastId = event.eventId;
    if (lastId) this.surprise(runId, lastId);
  }

  forget(runId: string): void {
    this.surprised.delete(runId);
  }
}
