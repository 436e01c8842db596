// The events that follow a workflow task if nothing but the result of its one step reaches the run.
// They have only the fields that events.ts reads, and those without a handler are left out.

import type { Init } from "../wire/protobuf";
import { type Command, CommandType, EventType, type HistoryEvent, type Payloads } from "../wire/schema";
import { Step } from "./operations";
import type { Run } from "./run";

/** Each becomes exactly one event, and causes no second one soon. */
const PLAIN_COMMANDS = new Set<CommandType | undefined>([
  CommandType.SCHEDULE_ACTIVITY_TASK,
  CommandType.START_TIMER,
  CommandType.CANCEL_TIMER,
  CommandType.RECORD_MARKER,
  CommandType.UPSERT_WORKFLOW_SEARCH_ATTRIBUTES,
  CommandType.MODIFY_WORKFLOW_PROPERTIES,
]);

export class Forecast {
  /** The event of the last command. */
  readonly lastId = this.previousId + 1 + this.commands.length;
  /** The start of the attempt precedes it. */
  readonly resultId = this.lastId + 2;
  /** The start of the next workflow task. */
  readonly startedId = this.resultId + 2;

  private constructor(
    readonly step: Step,
    private readonly commands: Init<Command>[],
    private readonly previousId: number,
  ) {}

  /** None unless the task that has started with the event `startedId` has scheduled a step, and no other work is open. */
  static after(run: Run, commands: Init<Command>[], startedId: number): Forecast | undefined {
    if (run.unsent.size || run.updates?.runningCount) return undefined;
    let step: Step | undefined;
    for (const operation of run.open.values()) {
      if (!operation.isWork) continue;
      if (step || !(operation instanceof Step) || operation.eventId) return undefined;
      step = operation;
    }
    return step && commands.every((one) => PLAIN_COMMANDS.has(one.commandType))
      ? new Forecast(step, commands, startedId)
      : undefined;
  }

  /** Whether the events of a real workflow task are those of the forecast. */
  matches(events: HistoryEvent[]): boolean {
    const result = events.at(-3);
    return result?.eventId === this.resultId && result.eventType === EventType.ACTIVITY_TASK_COMPLETED;
  }

  events(result: Payloads): HistoryEvent[] {
    let eventId = this.previousId + 1;
    let scheduledEventId = 0;
    const events: Init<HistoryEvent>[] = [{ eventId, eventType: EventType.WORKFLOW_TASK_COMPLETED }];
    for (const command of this.commands) {
      const { scheduleActivityTaskCommandAttributes: activity, startTimerCommandAttributes: timer } = command;
      eventId++;
      if (activity) {
        scheduledEventId = eventId;
        events.push({ eventId, eventType: EventType.ACTIVITY_TASK_SCHEDULED, activityTaskScheduledEventAttributes: activity });
      } else if (timer) {
        events.push({ eventId, eventType: EventType.TIMER_STARTED, timerStartedEventAttributes: timer });
      } else if (command.cancelTimerCommandAttributes) {
        const { timerId } = command.cancelTimerCommandAttributes;
        const startedEventId = [...this.step.run.recorded.values()].find((one) => one.id === timerId)?.eventId;
        events.push({ eventId, eventType: EventType.TIMER_CANCELED, timerCanceledEventAttributes: { startedEventId } });
      }
    }
    events.push({
      eventId: this.resultId,
      eventType: EventType.ACTIVITY_TASK_COMPLETED,
      activityTaskCompletedEventAttributes: { scheduledEventId, result },
    });
    return events as HistoryEvent[];
  }
}
