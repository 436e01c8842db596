// Holds the results of a map back while their receiver lacks room: the server would record them, and terminate it at its limit.
// Each running item or batch may take an equal part of its parent's free bytes, so all can send at once without agreeing.
// A part grows when the others end with less. No command depends on this, so it is no part of the history format.

import { setTimeout as sleep } from "node:timers/promises";
import { type Client, except } from "../client/client";
import { UsageError } from "../errors";
import { BATCH_ID } from "../replay/maps/messages";
import { HISTORY_BYTES_OF_ITEM } from "../replay/maps/plan";
import type { Run } from "../replay/run";
import { MAP_NAME } from "../wire/names";
import type { Init } from "../wire/protobuf";
import { type Command, CommandType, PendingWorkflowTaskState } from "../wire/schema";

// Results may fill a history up to this part of its limit. The rest is for small ones, which are sent unchecked.
const RECEIVER_SHARE_MAX = 0.85;
const SMALL_BYTE_COUNT = 1 << 10;
// The bound for a batch, which records each result again when it sends it, and for a parent with a full buffer.
const HISTORY_SHARE_MAX = 0.94;
// What may arrive during a workflow task. The size of the history includes it only afterwards.
const BUFFERED_BYTE_COUNT_MAX = 2 << 20;
// The pauses before each look at a parent whose workflow task hides its size.
const PAUSE_MILLISECONDS = [0, 20, 100, 500];

export function sendsResults(run: Run, closing?: Init<Command>): boolean {
  if (run.name === MAP_NAME) return !run.ownMaps().windows.size;
  const isEnd = closing !== undefined && closing.commandType !== CommandType.CONTINUE_AS_NEW_WORKFLOW_EXECUTION;
  return isEnd && BATCH_ID.test(run.parent?.workflowId ?? "");
}

export function needsRoom(client: Client, byteCount: number): boolean {
  return byteCount > Math.max(SMALL_BYTE_COUNT, client.limits.historyBytes / HISTORY_BYTES_OF_ITEM);
}

/** The error for which the run must stall, instead of sending so many bytes. */
export async function lackOfRoom(client: Client, run: Run, byteCount: number): Promise<UsageError | undefined> {
  const { historyBytes } = client.limits;
  if (!needsRoom(client, byteCount)) return undefined;
  const isFull = run.name === MAP_NAME && run.room.byteCount + byteCount > HISTORY_SHARE_MAX * historyBytes;
  if (!isFull && (await fitsParent(client, run, byteCount))) return undefined;
  client.learnLimits();
  return new UsageError(
    `the run waits, because the history of '${(isFull ? run : run.parent)?.workflowId}' is too close to the ` +
      `size limit for more results of a map (${byteCount} bytes). If it does not continue by itself, raise the limit with ` +
      "'raftoral namespace update --max-history-bytes', or set the option `store` for large values in all workers and clients",
  );
}

async function fitsParent(client: Client, run: Run, byteCount: number): Promise<boolean> {
  for (const pause of PAUSE_MILLISECONDS) {
    if (pause) await sleep(pause);
    const parent = await client.describe(run.parent?.workflowId ?? "").catch(except("NOT_FOUND"));
    if (!parent || parent.workflowExecutionInfo.closeTime.seconds) return true;
    const senderCount = parent.pendingChildren.filter((child) => child.workflowTypeName === run.name).length || 1;
    const total = parent.workflowExecutionInfo.historySizeBytes + senderCount * byteCount;
    if (total > RECEIVER_SHARE_MAX * client.limits.historyBytes) return false;
    const isBuffering = parent.pendingWorkflowTask.state === PendingWorkflowTaskState.STARTED;
    if (!isBuffering || total + BUFFERED_BYTE_COUNT_MAX <= HISTORY_SHARE_MAX * client.limits.historyBytes) return true;
  }
  return false;
}
