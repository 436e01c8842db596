// Decides whether changed code still fits a history. Workers, their copies and `testing.replay` all get this verdict.

import { Mismatch } from "../errors";
import { SEEN_MARKER } from "../wire/names";
import { EventType, type HistoryEvent } from "../wire/schema";
import { unpack } from "../wire/values";
import { remedies } from "./advice";
import type { Operation } from "./operation";
import type { Wait } from "./operations";
import type { Run } from "./run";
import type { Seen, SeenRecord } from "./seen";

const ENDS = /^WORKFLOW_EXECUTION_(COMPLETED|FAILED|CANCELED|CONTINUED_AS_NEW)$/;

/** Diagnosis and repairs read the beginning of the message. A bug that has ended the function is thrown instead. */
export function differs(run: Run, eventId: number, text: string): Mismatch {
  run.closingCommand();
  const fact = `[TMPRL1100] Event ${eventId} ${text}`;
  return new Mismatch([fact, ...remedies(run)].join(". "));
}

export function mismatch(run: Run, eventId: number, recorded: string): Mismatch {
  const ids = [...(run.unsent.size ? run.unsent : run.open).values()].slice(0, 5).map((operation) => operation.label());
  const state = run.outcome ? "has ended" : `waits for ${ids.join(", ")}`;
  return differs(run, eventId, `records ${recorded}, but the function ${state}`);
}

/** Whether a command of the function has ended the run with this event. */
export function isOwnEnd(event: HistoryEvent): boolean {
  return ENDS.test(EventType[event.eventType]);
}

/** Follows the replay of a whole history, and finds what the ids of commands do not show. */
export class Verdict {
  /** The timers whose end the code has seen, by the ids of their first events. Their lengths no longer matter. */
  private readonly pastTimers = new Set<number>();
  /** What today's code would have sent in the last workflow task. */
  private task?: { eventId: number; unsent: Set<Operation>; heldCount: number; hasEnded: boolean };

  constructor(
    private readonly run: Run,
    private readonly seen: Seen,
    events: HistoryEvent[],
    decidedId: number,
  ) {
    for (const event of events) {
      if (event.eventType === EventType.TIMER_CANCELED) this.pastTimers.add(event.timerCanceledEventAttributes.startedEventId);
      if (event.eventType === EventType.TIMER_FIRED && event.eventId < decidedId) {
        this.pastTimers.add(event.timerFiredEventAttributes.startedEventId);
      }
    }
  }

  /** Comes after the code has reacted to the event. */
  observe(event: HistoryEvent): void {
    switch (event.eventType) {
      case EventType.TIMER_STARTED:
        this.checkTimer(event);
        break;
      case EventType.WORKFLOW_TASK_COMPLETED:
        this.beginTask(event.eventId);
        break;
      case EventType.WORKFLOW_EXECUTION_UPDATE_ACCEPTED:
        this.beginTask(this.task?.eventId ?? event.eventId);
        break;
      case EventType.MARKER_RECORDED: {
        const { markerName, details } = event.markerRecordedEventAttributes;
        if (this.task && markerName === SEEN_MARKER) this.task.heldCount = (unpack(details.seen) as SeenRecord).held ?? 0;
        break;
      }
      case EventType.WORKFLOW_TASK_STARTED:
        this.endTask();
    }
  }

  /** Throws unless the code fits. */
  conclude(): void {
    if (!this.run.isClosed) this.endTask();
    this.run.patches.check();
    const [first] = this.seen.differences().sort((one, other) => one.eventId - other.eventId);
    if (first) throw differs(this.run, first.eventId, first.text);
  }

  private beginTask(eventId: number): void {
    const { run } = this;
    if (run.rules.checksChanges) this.task = { eventId, unsent: new Set(run.unsent), heldCount: 0, hasEnded: run.hasEnded() };
  }

  /** Code that does more in the past than the history has may have lost a wait. */
  private endTask(): void {
    if (!this.task) return;
    const { eventId, unsent, heldCount, hasEnded } = this.task;
    this.task = undefined;
    if (hasEnded) throw differs(this.run, eventId, "records that the run went on, but the function has ended");
    const missing = [...unsent].filter((operation) => !operation.eventId && !operation.isPart);
    if (missing.length <= heldCount) return;
    throw differs(
      this.run,
      eventId,
      `records a workflow task without ${missing[0].label()}, but the function now begins that there`,
    );
  }

  private checkTimer({ eventId }: HistoryEvent): void {
    const { run } = this;
    const wait = run.recorded.get(eventId) as Wait;
    // A timer that starts again has no event until then.
    this.task?.unsent.delete(wait);
    if (wait.isPart || run.rules.extendsWaits || !run.rules.checksChanges) return;
    if (!wait.excess() || run.isClosed || this.pastTimers.has(eventId)) return;
    throw differs(run, eventId, `records ${wait.id} with ${wait.recordedSpan} ms, but the function now waits ${wait.span} ms`);
  }
}
