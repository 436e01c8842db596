// What a worker would do with one history. It runs no step, and sends nothing.

import { UsageError } from "../errors";
import { Feed } from "../replay/feed";
import type { Host } from "../replay/host";
import { isolated } from "../replay/isolation";
import { grantIn } from "../replay/objects/holder";
import { Step, Wait } from "../replay/operations";
import { Run } from "../replay/run";
import { isOwnEnd, mismatch } from "../replay/verdict";
import { shellWord } from "../text";
import { STATE_NAME } from "../wire/names";
import { calledKey } from "../wire/object-ids";
import { decode, encode } from "../wire/protobuf";
import { EventType, type HistoryEvent } from "../wire/schema";
import { unawaited } from "../worker/turn";

const OTHER_ENDS = [EventType.WORKFLOW_EXECUTION_TERMINATED, EventType.WORKFLOW_EXECUTION_TIMED_OUT];
// Smaller changes of a wait are not listed.
const WAIT_TOLERANCE_MILLISECONDS = 1_000;

export function isClosed(events: HistoryEvent[]): boolean {
  const last = events[events.length - 1];
  return isOwnEnd(last) || OTHER_ENDS.includes(last.eventType);
}

/** A call that has ended before its method ran: it has waited for its key, or a worker has refused it. */
function hasEndedUnbegun(events: HistoryEvent[]): boolean {
  const taskCount = events.filter((event) => event.eventType === EventType.WORKFLOW_TASK_COMPLETED).length;
  const { type } = events[events.length - 1].workflowExecutionFailedEventAttributes.failure.applicationFailureInfo;
  return isClosed(events) && taskCount <= Number(type === "UnknownMethod" || type === "BadArguments");
}

/** A waiting call takes its method and its arguments, but runs no code, because only its turn tells the state that it gets. */
function withoutBodies(host: Host, className: string): Host {
  const served = host.app.classes.get(className);
  if (!served) return host;
  const methods = new Map([...served.methods].map(([name, method]) => [name, { ...method, body: async () => {} }]));
  return { ...host, app: Object.create(host.app, { classes: { value: new Map([[className, { ...served, methods }]]) } }) };
}

function grant(eventId: number): HistoryEvent {
  const workflowExecutionSignaledEventAttributes = { signalName: STATE_NAME };
  const event = { eventId, eventType: EventType.WORKFLOW_EXECUTION_SIGNALED, workflowExecutionSignaledEventAttributes };
  return decode("HistoryEvent", encode("HistoryEvent", event));
}

/** A scheduled step stays in its queue. If the code still names that, some worker is meant to serve it. */
function checkQueues(host: Host, run: Run, events: HistoryEvent[], queues: readonly string[]): void {
  for (const [eventId, step] of run.recorded) {
    const queue = events[eventId - 1].activityTaskScheduledEventAttributes.taskQueue.name;
    if (!(step instanceof Step) || !queue || queue === step.options.queue || queues.includes(queue)) continue;
    const words = [step.id, "--workflow", run.workflowId, "--task-queue", step.options.queue ?? run.queue];
    if (host.client) words.push("--namespace", host.client.settings.namespace);
    throw new UsageError(
      `${step.id} is open in the queue '${queue}', which the app no longer serves. Keep its app.stepQueue until it is ` +
        `empty, or move the step: raftoral activity update ${words.map(shellWord).join(" ")}`,
    );
  }
}

function changedWait(run: Run): string | undefined {
  for (const wait of run.open.values()) {
    if (!(wait instanceof Wait) || !wait.recordedSpan || Math.abs(wait.excess()) < WAIT_TOLERANCE_MILLISECONDS) continue;
    const effect =
      wait.excess() > 0 ? "The run would wait that long" : "The run would keep its length, unless this is an added wait";
    return `The code gives ${wait.span / 1_000} s to a wait that has begun with ${wait.recordedSpan / 1_000} s. ${effect}`;
  }
  return undefined;
}

/**
 * Throws the error for which the run would stall. `queues` are those that the app serves.
 * `onChangedWait` gets a description if the code gives a running wait another length.
 */
export async function checkHistory(
  host: Host,
  queues: readonly string[],
  workflowId: string,
  events: HistoryEvent[],
  onChangedWait?: (change: string) => void,
): Promise<void> {
  const { name } = events[0].workflowExecutionStartedEventAttributes.workflowType;
  const isCall = calledKey(workflowId, name) !== undefined;
  if (isCall && hasEndedUnbegun(events)) return;
  const isWaiting = isCall && !grantIn(events);
  const run = new Run(isWaiting ? withoutBodies(host, name) : host, workflowId, true);
  const replay = async (): Promise<void> => {
    await new Feed(run, isWaiting ? [...events, grant(events.length + 1)] : events).advance();
    if (run.closingCommand()) return;
    if (isOwnEnd(events[events.length - 1])) throw mismatch(run, events.length, "the end");
    if (isClosed(events)) return;
    // Whatever keeps a workflow task from ending throws here.
    run.markers();
    checkQueues(host, run, events, queues);
    const change = changedWait(run);
    if (change) onChangedWait?.(change);
  };
  await isolated(replay, undefined, run);
  if (!isClosed(events) && run.hidesFailure()) throw unawaited(run);
}
