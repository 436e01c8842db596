// Errors as Temporal's failures, and back.

import { inspect, types } from "node:util";
import { Failed, Unfit, Unloadable, UsageError } from "../errors";
import { decode, encode, has, type Init } from "../wire/protobuf";
import type { Failure, Payloads } from "../wire/schema";
import { checkSize, sizeOf } from "../wire/values";
import { FORMAT_1 } from "./rules";

// The characters of a failure's message, and of its stack. The rest is cut.
const FAILURE_TEXT_LENGTH_MAX = 8_000;
// The details of one failure. Larger ones are left out.
const DETAIL_BYTE_COUNT_MAX = 256 << 10;
// The same for an app that has a store for large values.
const STORED_DETAIL_BYTE_COUNT_MAX = 256 << 20;
const CAUSE_COUNT_MAX = 5;
const ENDINGS: Record<string, keyof Failure> = {
  TimedOut: "timeoutFailureInfo",
  Cancelled: "canceledFailureInfo",
  Terminated: "terminatedFailureInfo",
};
const NO_RUN = { rules: FORMAT_1, hasStore: false };
const recorded = new WeakMap<object, Failure>();

/** A failure from the history stays as it is, because a repair finds the failed step by it. */
export function failureOf(error: unknown, run = NO_RUN, depth = 0): Init<Failure> {
  return recorded.get(error as object) ?? newFailure(error, run, depth);
}

export function newFailure(thrown: unknown, run = NO_RUN, depth = 0): Init<Failure> {
  const isError = thrown instanceof Error || types.isNativeError(thrown);
  const error: Error = isError ? thrown : { name: "Error", message: typeof thrown === "string" ? thrown : inspect(thrown) };
  let message = String(error.message).slice(0, FAILURE_TEXT_LENGTH_MAX);
  let details: Payloads | undefined;
  try {
    // To refuse a detail for a lost part would lose all of it.
    const lenient = run.rules.refusesLosses ? run.rules.withNotes(false) : run.rules;
    details = error instanceof Failed ? lenient.pack(error.details, "a detail of a failure") : undefined;
    const room = run.hasStore && run.rules.hasReferences ? STORED_DETAIL_BYTE_COUNT_MAX : DETAIL_BYTE_COUNT_MAX;
    if (details) checkSize(sizeOf(details), "the list of details", room);
  } catch (problem) {
    [message, details] = [`${message} (${problem})`, undefined];
  }
  const type = error instanceof Failed ? error.type : isError && error.name === "Error" ? error.constructor.name : error.name;
  return {
    message,
    stackTrace: String(error.stack ?? "").slice(0, FAILURE_TEXT_LENGTH_MAX),
    applicationFailureInfo: {
      type: !depth && error instanceof Unfit && error.isResult ? "UnfitResult" : String(type),
      details,
      nonRetryable: thrown instanceof Failed || thrown instanceof UsageError,
    },
    cause: error.cause !== undefined && depth < CAUSE_COUNT_MAX ? failureOf(error.cause, run, depth + 1) : undefined,
  };
}

/** A failure for an end that has none. */
export function ending(type: string, message: string): Init<Failure> {
  return type in ENDINGS ? { message, [ENDINGS[type]]: {} } : { message, applicationFailureInfo: { type } };
}

export function errorOf(kind: typeof Failed, subject: string, given: Init<Failure>, rules = FORMAT_1): Failed {
  const failure = decode("Failure", encode("Failure", given));
  let cause = failure;
  while (has(cause, "activityFailureInfo") || has(cause, "childWorkflowExecutionFailureInfo")) cause = cause.cause;
  const info = cause.applicationFailureInfo;
  const type = info.type || Object.keys(ENDINGS).find((name) => has(cause, ENDINGS[name])) || "Failed";
  let details: unknown[] = [];
  try {
    details = rules.unpackAll(info.details);
  } catch (error) {
    // Code that got no details would take another path than on a worker that has the serializer.
    if (error instanceof Unloadable && rules !== FORMAT_1) throw error;
    // Without the codec, the message is still of use.
  }
  const error = new kind(cause.message, { type, details });
  error.stack = `${error.name}: ${subject}: ${type}: ${cause.message}${cause.stackTrace && `\nIt was thrown as ${cause.stackTrace}`}`;
  recorded.set(error, failure);
  return error;
}
