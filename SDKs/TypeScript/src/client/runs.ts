// Finds runs, and follows them through continue-as-new, resets and repairs.

import { UsageError } from "../errors";
import { pathText } from "../wire/json";
import { calledKey } from "../wire/object-ids";
import { FORMAT_2, newFormOf } from "../wire/rules";
import * as api from "../wire/schema";
import { type Client, codeOf } from "./client";

// A page of this size usually has the first workflow task.
const FIRST_EVENT_COUNT = 16;

/** Returns nothing if there is none, or if the caller may start runs but not read them. */
export async function findRun(client: Client, id: string, runId = ""): Promise<api.WorkflowExecutionInfo | undefined> {
  try {
    return (await client.describe(id, runId)).workflowExecutionInfo;
  } catch (error) {
    if (!["NOT_FOUND", "PERMISSION_DENIED"].includes(codeOf(error))) throw error;
  }
}

/** Refuses the run of another function. A Temporal workflow may continue as another, so its first run counts, too. */
export async function checkOwner(
  client: Client,
  { name, queue }: { name: string; queue: string },
  run: api.WorkflowExecutionInfo,
  remedy: string,
): Promise<void> {
  const { workflowId } = run.execution;
  // The id of a call names its class, which may have moved to another queue.
  if (run.type.name === name && calledKey(workflowId, name) !== undefined) return;
  const fits = (one?: api.WorkflowExecutionInfo): boolean => one?.type.name === name && one.taskQueue === queue;
  if (fits(run) || fits(await findRun(client, workflowId, run.firstRunId))) return;
  throw new UsageError(
    `the id '${workflowId}' belongs to a run of '${run.type.name}' in the queue '${run.taskQueue}', ` +
      `and not of '${name}' in '${queue}': ${remedy}`,
  );
}

/** False if no workflow task has decided that yet, or if the caller may not read runs. */
async function hasFormat1(client: Client, workflowId: string): Promise<boolean> {
  try {
    for await (const page of client.pages({ execution: { workflowId }, maximumPageSize: FIRST_EVENT_COUNT })) {
      const first = page.find((event) => event.eventType === api.EventType.WORKFLOW_TASK_COMPLETED);
      if (!first) continue;
      // Release 0.5.0 records no name.
      const { sdkName, langUsedFlags } = first.workflowTaskCompletedEventAttributes.sdkMetadata;
      return /^(raftoral-(python|typescript))?$/.test(sdkName) && !langUsedFlags.includes(FORMAT_2.format);
    }
  } catch (error) {
    if (!["NOT_FOUND", "PERMISSION_DENIED"].includes(codeOf(error))) throw error;
  }
  return false;
}

/** Refuses values that an older worker of the run would misread, because it ignores their notes. Only such values cost a call. */
export async function checkReader(client: Client, id: string, values: api.Payloads): Promise<void> {
  const form = values.payloads.map(newFormOf).find(Boolean);
  if (!form || !(await hasFormat1(client, id))) return;
  throw new UsageError(`the run '${id}' began with an older SDK, and would misread ${pathText(form[0])}: send that as a string`);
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

/** The history so far. Its values stay encoded, so the reader needs no codec, and fetches no large values. */
export async function* storedEvents(
  client: Client,
  execution: api.WorkflowExecution,
): AsyncGenerator<api.HistoryEvent, void, undefined> {
  const name = "GetWorkflowExecutionHistory";
  let nextPageToken: Buffer | undefined;
  do {
    const page = await client.channel.send(name, client.encode(name, { execution, nextPageToken }));
    yield* page.history.events;
    nextPageToken = page.nextPageToken;
  } while (nextPageToken.length);
}
