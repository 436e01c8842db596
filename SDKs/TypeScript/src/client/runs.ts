// Finds runs, and follows them through continue-as-new, resets and repairs.

import { IdInUse, UsageError } from "../errors";
import { calledKey } from "../wire/object-ids";
import { has } from "../wire/protobuf";
import * as api from "../wire/schema";
import { type Client, except } from "./client";

const unreadable = except("NOT_FOUND", "PERMISSION_DENIED");
const STEP_ENDS = [
  ["activityTaskCompletedEventAttributes", "completed"],
  ["activityTaskFailedEventAttributes", "failed"],
  ["activityTaskTimedOutEventAttributes", "failed"],
  ["activityTaskCanceledEventAttributes", "cancelled"],
] as const;

/** The field of this event and the step's status, if the event ends a step. */
export function endOfStep(event: api.HistoryEvent): (typeof STEP_ENDS)[number] | undefined {
  return STEP_ENDS.find(([field]) => has(event, field));
}

/** Returns nothing if there is none, or if the caller may start runs but not read them. */
export async function findRun(client: Client, id: string, runId = ""): Promise<api.WorkflowExecutionInfo | undefined> {
  return (await client.describe(id, runId).catch(unreadable))?.workflowExecutionInfo;
}

/** A function, as its runs and schedules know it. */
export interface Named {
  readonly name: string;
  readonly formerNames?: readonly string[];
  readonly queue: string;
}

export function namesOf({ name, formerNames = [] }: Named): string[] {
  return [name, ...formerNames];
}

/** Refuses the run of another function. A Temporal workflow may continue as another, so its first run counts, too. */
export async function checkOwner(
  client: Client,
  owner: Named,
  run: api.WorkflowExecutionInfo,
  remedy: string,
  isStart = false,
): Promise<void> {
  const [{ name, queue }, { workflowId }] = [owner, run.execution];
  // The id of a call names its class, which may have moved to another queue.
  if (run.type.name === name && calledKey(workflowId, name) !== undefined) return;
  const fits = (one?: api.WorkflowExecutionInfo): boolean => one?.taskQueue === queue && namesOf(owner).includes(one.type.name);
  if (fits(run) || fits(await findRun(client, workflowId, run.firstRunId))) return;
  const message =
    `the id '${workflowId}' belongs to a run of '${run.type.name}' in the queue '${run.taskQueue}', ` +
    `and not of '${name}' in '${queue}': ${remedy}`;
  throw isStart ? new IdInUse(message, workflowId) : new UsageError(message);
}

export function nextRunId(last: api.HistoryEvent): string {
  return Object.values(last).find((part) => part.newExecutionRunId)?.newExecutionRunId ?? "";
}

/** The run that continues after this last event, if any. */
export async function successor(client: Client, id: string, runId: string, last: api.HistoryEvent): Promise<string> {
  const following = nextRunId(last);
  if (following || last.eventType === api.EventType.WORKFLOW_EXECUTION_COMPLETED) return following;
  const described = await client.describe(id, runId);
  // Without a run id the event may be of an earlier run, so the caller reads that of this one.
  return runId ? described.workflowExtendedInfo.resetRunId : described.workflowExecutionInfo.execution.runId;
}

/** Waits for the end of the run and of all its successors. */
export async function lastEvent(client: Client, id: string, runId: string, signal?: AbortSignal): Promise<api.HistoryEvent> {
  const closing = { waitNewEvent: true, historyEventFilterType: api.HistoryEventFilterType.CLOSE_EVENT };
  for (;;) {
    const [last] = await client.history({ execution: { workflowId: id, runId }, ...closing }, signal);
    if (!last) continue;
    runId = await successor(client, id, runId, last);
    if (!runId) return last;
  }
}

/** Like `findRun`, for one of `storedEvents`. */
export async function findEvent(
  client: Client,
  id: string,
  runId: string,
  eventId: number,
): Promise<api.HistoryEvent | undefined> {
  try {
    for await (const event of client.channel.storedEvents({ workflowId: id, runId }, eventId))
      if (event.eventId === eventId) return event;
  } catch (error) {
    return unreadable(error);
  }
}
