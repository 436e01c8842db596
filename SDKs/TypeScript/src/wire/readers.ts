// Keeps references from runs that another SDK may serve.
//
// A worker of another SDK throws an error that code can catch, or drops the details of a failure. No form of a payload makes it
// stall, so the writer asks which SDK has begun the run.

import { setTimeout as sleep } from "node:timers/promises";
import { CallError, UsageError } from "../errors";
import { type Channel, failBefore } from "./channel";
import { payloadsOf } from "./codec";
import { REFERENCES_HEADER } from "./formats";
import { SDK_PREFIX, SWIFT_QUEUE } from "./names";
import { encode, has } from "./protobuf";
import * as api from "./schema";
import type { Effort } from "./transfers";
import { put, sizeOf } from "./values";

// A page of this size usually has the first workflow task.
const FIRST_EVENT_COUNT = 8;
const POLL_MILLISECONDS = 200;
const REFUSALS = {
  unable: "began with another SDK: store the value elsewhere, and pass its address",
  undecided: "has not begun, so a worker of another SDK may get it: start a worker, and send the value again",
  hidden: "may have begun with another SDK: give this process a role that can read its history",
};
type Reader = "able" | "absent" | keyof typeof REFUSALS;
type Delivery = [run: api.WorkflowExecution, payloads: api.Payload[]];

/** The values of a request that another run reads, with that run. */
function deliveries(name: keyof api.Messages, message: unknown, parent?: api.WorkflowExecution): Delivery[] {
  if (name === "SignalWorkflowExecutionRequest") {
    const { workflowExecution, input } = message as api.Messages[typeof name];
    return [[workflowExecution, input.payloads]];
  }
  if (name === "SignalWithStartWorkflowExecutionRequest") {
    const { workflowId, signalInput } = message as api.Messages[typeof name];
    return [[{ workflowId, runId: "" }, signalInput.payloads]];
  }
  if (name === "UpdateWorkflowExecutionRequest") {
    const { workflowExecution, request } = message as api.Messages[typeof name];
    return [[workflowExecution, request.input.args.payloads]];
  }
  if (name !== "RespondWorkflowTaskCompletedRequest") return [];
  const { SIGNAL_EXTERNAL_WORKFLOW_EXECUTION, COMPLETE_WORKFLOW_EXECUTION, FAIL_WORKFLOW_EXECUTION } = api.CommandType;
  return (message as api.Messages[typeof name]).commands.flatMap((command): Delivery[] => {
    const { commandType, signalExternalWorkflowExecutionCommandAttributes: signal } = command;
    if (commandType === SIGNAL_EXTERNAL_WORKFLOW_EXECUTION) return [[signal.execution, signal.input.payloads]];
    const isOutcome = commandType === COMPLETE_WORKFLOW_EXECUTION || commandType === FAIL_WORKFLOW_EXECUTION;
    return parent && isOutcome ? [[parent, [...payloadsOf("Command", command, [])]]] : [];
  });
}

async function byHistory(channel: Channel, execution: api.WorkflowExecution): Promise<Reader> {
  for await (const event of channel.storedEvents(execution, FIRST_EVENT_COUNT)) {
    const { header, input, taskQueue } = event.workflowExecutionStartedEventAttributes;
    if (header.fields[REFERENCES_HEADER] || [...payloadsOf("Payloads", input, [], "references")].length) return "able";
    // Its code may have no store, so it gets a reference only for a value that cannot stay.
    if (taskQueue.name === SWIFT_QUEUE) return "absent";
    if (event.eventType !== api.EventType.WORKFLOW_TASK_COMPLETED) continue;
    return event.workflowTaskCompletedEventAttributes.sdkMetadata.sdkName.startsWith(SDK_PREFIX) ? "able" : "unable";
  }
  return "undecided";
}

async function readerOf(channel: Channel, execution: api.WorkflowExecution): Promise<Reader> {
  try {
    // A run that is named by its run id counts after its end, too, because a repair can continue it.
    if (execution.runId) return await byHistory(channel, execution);
    const request = encode("DescribeWorkflowExecutionRequest", { namespace: channel.settings.namespace, execution });
    const { workflowExecutionInfo: info } = await channel.send("DescribeWorkflowExecution", request);
    return has(info, "closeTime") ? "absent" : await byHistory(channel, info.execution);
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
    if (error.code === "NOT_FOUND") return "absent";
    return error.code === "PERMISSION_DENIED" ? "hidden" : failBefore(error);
  }
}

/** Moves the large values that their runs can read. For one that cannot stay, it waits `patience` for its run to begin. */
export function offloadReadable(
  channel: Channel,
  name: keyof api.Messages,
  data: Buffer,
  effort: Effort,
  parent?: api.WorkflowExecution,
): Promise<Buffer> {
  const { transfers } = channel;
  const moves = async ([run, payloads]: Delivery): Promise<boolean> => {
    const size = sizeOf({ payloads });
    if (size <= transfers.inlineByteCountMax && !effort.movesAll) return false;
    const fits = size <= transfers.room;
    const until = performance.now() + effort.patience;
    let reader = await readerOf(channel, run);
    while (reader === "undecided" && !fits && performance.now() < until) {
      await sleep(POLL_MILLISECONDS);
      effort.check?.();
      reader = await readerOf(channel, run);
    }
    if (reader === "able") return true;
    if (reader === "absent") return !fits;
    // A codec may compress it.
    if (size <= transfers.payloadByteCountMax || channel.settings.codec) return false;
    throw new UsageError(`a value of ${size} bytes needs the store, but the run '${run.workflowId}' ${REFUSALS[reader]}`);
  };
  return transfers.offload(name, data, effort, async (message) => {
    const kept: api.Payload[] = [];
    for (const delivery of deliveries(name, message, parent)) {
      if (!(await moves(delivery))) {
        kept.push(...delivery[1]);
      } else if (name === "SignalWithStartWorkflowExecutionRequest") {
        const start = message as api.Messages[typeof name];
        start.header = { fields: { ...start.header.fields, [REFERENCES_HEADER]: put(undefined) } };
      }
    }
    return kept;
  });
}
