// The steps and children of a history by their names. A replay asks for them only at a patch with a step, a former name, or a stall.

import { EventType, type HistoryEvent } from "../wire/schema";
import { type Places, recordedId } from "./ids";

export interface RecordedStep {
  readonly eventId: number;
  /** With the prefix of its compensation or its update. */
  readonly name: string;
  /** The name without the prefix of its update. */
  readonly type: string;
  readonly number: number;
  readonly id: string | undefined;
}

/** The steps with one name and id, the oldest first. */
interface Namesakes {
  readonly steps: RecordedStep[];
  reachedCount: number;
}

/** It lives only while a run reads these events. */
export class Past {
  /** The last event that has woken the code. */
  wokenId = 0;
  private index?: Map<string, Namesakes>;
  private childNames?: Set<string>;

  constructor(
    private readonly events: HistoryEvent[],
    private readonly places: Places,
  ) {}

  private get namesakes(): Map<string, Namesakes> {
    if (this.index) return this.index;
    this.index = new Map();
    for (const event of this.events) {
      if (event.eventType !== EventType.ACTIVITY_TASK_SCHEDULED) continue;
      const { activityId, activityType, input } = event.activityTaskScheduledEventAttributes;
      const end = activityId.lastIndexOf("#");
      if (end < 0) continue;
      const [name, number, id] = [activityId.slice(0, end), Number(activityId.slice(end + 1)), recordedId(input)];
      const key = JSON.stringify([name, id]);
      const found = this.index.get(key) ?? { steps: [], reachedCount: 0 };
      found.steps.push({ eventId: event.eventId, name, type: activityType.name, number, id });
      this.index.set(key, found);
    }
    return this.index;
  }

  count(name: string, id: string | undefined): number {
    return this.namesakes.get(JSON.stringify([name, id]))?.steps.length ?? 0;
  }

  firstUnreached(name: string, id: string | undefined): RecordedStep | undefined {
    const found = this.namesakes.get(JSON.stringify([name, id]));
    if (!found) return undefined;
    const { steps } = found;
    while (found.reachedCount < steps.length && this.places.hasTaken(name, steps[found.reachedCount].number))
      found.reachedCount++;
    return steps[found.reachedCount];
  }

  /** The commands that the code owes belong to the first workflow task that completes after its wake-up. They precede this event. */
  endOfTask(): number {
    const completions = this.events.filter(
      (one) => one.eventType === EventType.WORKFLOW_TASK_COMPLETED && one.eventId > this.wokenId,
    );
    return completions[1]?.eventId ?? Infinity;
  }

  /** The first step that the code has not reached, if it precedes this event. */
  firstMissed(endId: number): RecordedStep | undefined {
    const unreached = [...this.namesakes.values()].flatMap(({ steps: [{ name, id }] }) => this.firstUnreached(name, id) ?? []);
    return unreached.filter((step) => step.eventId < endId).sort((one, other) => one.eventId - other.eventId)[0];
  }

  hasChild(name: string): boolean {
    this.childNames ??= new Set(
      this.events.map((event) => event.startChildWorkflowExecutionInitiatedEventAttributes.control.replace(/-\d+$/, "")),
    );
    return this.childNames.has(`child ${name}`);
  }
}
