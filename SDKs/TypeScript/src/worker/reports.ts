// Brings the outcome of an attempt to the server. A result that cannot get there pauses its step, which has acted.

import { setTimeout as sleep } from "node:timers/promises";
import { codeOf } from "../client/client";
import { RetryLater, UsageError } from "../errors";
import type { Step } from "../replay/operations";
import { ending, newFailure } from "../values/failures";
import { type AnswerOf, type CallOptions, PASSING_CODES } from "../wire/channel";
import { ENCODED_MESSAGE, readableText } from "../wire/codec";
import { duration, milliseconds } from "../wire/durations";
import { BATCH_COUNT_MARK, PAUSE_SOURCE } from "../wire/names";
import type { Init } from "../wire/protobuf";
import { type Failure, type Payloads, TimeoutType } from "../wire/schema";
import { SMALL_BYTE_COUNT_MAX } from "../wire/uplink";
import { checkSize, sizeOf } from "../wire/values";
import type { Lease } from "./lease";
import type { Abortion } from "./phases";

// A report is given up once its call has failed so often while heartbeats succeeded. An outage explains 2: at its start and end.
export const REFUSAL_COUNT_MAX = 3;
// A slow cluster gives these codes while it answers heartbeats from memory. So does a proxy that drops large requests, and so
// a large report is given up after this many calls, each of which is retried for the connection's `timeout`. So is `FinishStep`,
// for which a proxy may lack a route.
const BUSY_CODES = ["DEADLINE_EXCEEDED", "UNAVAILABLE", "RESOURCE_EXHAUSTED"];
const BUSY_COUNT_MAX = 30;
// The waits before a codec is asked again. It may depend on a service for its keys.
const CODEC_RETRY_MILLISECONDS = [100, 500, 2_500];
export const RESEND_MILLISECONDS = 500;
// The delay that a step names is cut to this, because it often comes from another service.
const RETRY_DELAY_MILLISECONDS_MAX = 86_400_000;
export const REASONS: Record<Abortion, string> = {
  cancelled: "the step was cancelled",
  lost: "the attempt has lost its lease",
  silent: "the attempt has lost its lease",
  timeout: "the attempt has timed out",
  shutdown: "the worker has shut down",
  late: "the worker could not begin the attempt in time",
};

/** With neither, the attempt was cancelled. */
export interface Outcome {
  result?: Payloads;
  failure?: Init<Failure>;
  /** The failure has only the SDK's own words, so it needs no codec. */
  isReadable?: boolean;
}

/**
 * Reports a result together with what follows from it, unless it returns false. `request` is that of
 * `RespondActivityTaskCompleted`. `stored` is the result, unless a codec or a store has changed it.
 */
export type Finisher = { finish(lease: Lease, step: Step, request: Buffer, stored?: Payloads): Promise<boolean> };

type ReportName = `RespondActivityTask${"Completed" | "Failed" | "Canceled"}`;

/** A failure that pauses the step, whatever its policy. */
export function pause(type: string, message: string): Outcome {
  return { failure: { message, source: PAUSE_SOURCE, applicationFailureInfo: { type, nonRetryable: true } }, isReadable: true };
}

/** An error's message, for a report that does not pass the codec. The worker's log gets what that would hide. */
export function told(lease: Lease, error: unknown): string {
  const [{ codec, logger }, { message = "", applicationFailureInfo: info }] = [lease.client.settings, newFailure(error)];
  const readable = codec ? readableText(error) : message;
  if (readable === message) return message;
  logger.warn(`${lease} has met an error:`, error);
  return readable === ENCODED_MESSAGE ? `${info?.type}, which the worker's log shows` : readable;
}

function unstorable(lease: Lease, error: unknown): Outcome {
  return pause("UnstorableResult", `the step has acted, but its result is not stored: ${told(lease, error)}`);
}

export function ofRefusal(lease: Lease, error: unknown): Outcome {
  const { stackTrace, applicationFailureInfo: info } = newFailure(error);
  const texts = { message: told(lease, error), stackTrace: lease.client.settings.codec ? "" : stackTrace };
  return { failure: { ...texts, applicationFailureInfo: { type: info?.type } }, isReadable: true };
}

export function ofAbortion(reason: Abortion, hasOwnTimeout: boolean): Outcome {
  if (reason === "cancelled") return {};
  if (reason !== "timeout" || !hasOwnTimeout) return { failure: ending("Aborted", REASONS[reason]), isReadable: true };
  return {
    failure: { message: REASONS.timeout, timeoutFailureInfo: { timeoutType: TimeoutType.START_TO_CLOSE } },
    isReadable: true,
  };
}

/** A step that misuses the SDK has a bug and no outcome, so nothing may compensate for it. A retry would not help either. */
function ofMisuse(lease: Lease, error: UsageError): Outcome {
  const { failure, isReadable } = pause("UsageError", told(lease, error));
  return { failure: { ...failure, stackTrace: lease.client.settings.codec ? "" : newFailure(error).stackTrace }, isReadable };
}

export function ofError(lease: Lease, { run }: Step, error: unknown): Outcome {
  if (error instanceof UsageError && run.rules.pausesOnMisuse) return ofMisuse(lease, error);
  const failure = newFailure(error, run);
  if (!(error instanceof RetryLater)) return { failure };
  try {
    const nextRetryDelay = duration(Math.min(milliseconds(error.delay), RETRY_DELAY_MILLISECONDS_MAX));
    return { failure: { ...failure, applicationFailureInfo: { ...failure.applicationFailureInfo, nextRetryDelay } } };
  } catch (problem) {
    // A header that the step has misread must not fail it.
    return { failure: { ...failure, message: `${failure.message} (the usual backoff applies: ${newFailure(problem).message})` } };
  }
}

export function ofResult(lease: Lease, step: Step, value: unknown): Outcome {
  try {
    // Nobody reads the result of a compensation.
    const values = [step.isCompensation ? undefined : value];
    return { result: step.run.rules.pack(values, `the result of ${step.name}`) };
  } catch (error) {
    return unstorable(lease, error);
  }
}

function shortened(failure: Init<Failure>, message: string, isReadable?: boolean): Outcome {
  const { source, timeoutFailureInfo, applicationFailureInfo: info } = failure;
  return {
    failure: { message, source, timeoutFailureInfo, applicationFailureInfo: info && { ...info, details: undefined } },
    isReadable,
  };
}

/** Also pauses a step that has failed, because an outage must not change the details that its function gets. */
class Overdue extends UsageError {}

/** A run of format 1 keeps the cluster's limit, and has no references. */
function hasStore(step?: Step): boolean {
  return Boolean(step?.run.hasStore && step.run.rules.hasReferences);
}

const UPLOAD_ADVICE =
  "Check the store and its permissions. Keep the worker running: it retries, and has the only copy of the step's outcome.";

/** Outlasts any outage of the store, while heartbeats keep the attempt. */
async function upload(lease: Lease, name: ReportName, data: Buffer): Promise<Buffer> {
  const check = (): void => {
    if (lease.isVoid) lease.limitUpload();
    if (performance.now() <= lease.uploadUntil) return;
    throw new Overdue("the attempt has ended before the store took the value: check the store and the worker's log");
  };
  const advice = `The upload is slow. ${UPLOAD_ADVICE}`;
  const wait = { subject: "the store of large values", advice, since: performance.now(), isFailing: false };
  const onRetry = (problem: string): void => {
    wait.advice = `The upload has failed (${problem.slice(0, 500)}). ${UPLOAD_ADVICE}`;
    wait.isFailing = true;
  };
  lease.wait = wait;
  try {
    return await lease.client.channel.transfers.offload(`${name}Request`, data, { patience: Infinity, check, onRetry });
  } finally {
    lease.wait = undefined;
  }
}

async function sealed(lease: Lease, name: ReportName, data: Buffer, step?: Step): Promise<Buffer> {
  const { client } = lease;
  for (let count = 0; ; count++) {
    try {
      if (hasStore(step)) data = await upload(lease, name, data);
      // A codec that fails may have changed its arguments.
      return await client.seal(name, Buffer.from(data), true, undefined, step?.run.rules.hasFullCodec);
    } catch (error) {
      if (count === CODEC_RETRY_MILLISECONDS.length || error instanceof UsageError || client.channel.isClosed) throw error;
      await sleep(CODEC_RETRY_MILLISECONDS[count]);
    }
  }
}

/** Takes room in the history, or returns why the result does not fit. */
function admit(lease: Lease, step: Step, result: Payloads, byteCount: number): unknown {
  const { client } = lease;
  try {
    if (!client.settings.codec && !hasStore(step)) checkSize(sizeOf(result), "the result", client.limits.payloadBytes);
  } catch (error) {
    return error;
  }
  if (step.run.room.take(step, byteCount, client.limits.historyBytes)) return undefined;
  return new UsageError(
    `the history has no room for ${byteCount} more bytes: raise its limit with ` +
      "'raftoral namespace update --max-history-bytes', and store large results elsewhere",
  );
}

export function isOver(lease: Lease, error: unknown): boolean {
  return codeOf(error) === "NOT_FOUND" || lease.client.channel.isClosed;
}

/** Tries until the server has the outcome or refuses it, however long an outage lasts. It needs no lease. */
export async function insist<N extends ReportName | "FinishStep">(
  lease: Lease,
  name: N,
  data: Buffer,
  options?: CallOptions,
): Promise<AnswerOf<N>> {
  for (let refusalCount = 0, busyCount = 0, heard = lease.answered; ; ) {
    try {
      return await lease.client.channel.send(name, data, options);
    } catch (error) {
      if (lease.answered > heard) {
        heard = lease.answered;
        refusalCount += Number(!BUSY_CODES.includes(codeOf(error)));
        busyCount += Number(data.length > SMALL_BYTE_COUNT_MAX || name === "FinishStep");
      }
      const isPassing = PASSING_CODES.includes(codeOf(error)) || codeOf(error) === "UNAUTHENTICATED";
      if (!isPassing || refusalCount >= REFUSAL_COUNT_MAX || busyCount >= BUSY_COUNT_MAX || isOver(lease, error)) throw error;
      await sleep(RESEND_MILLISECONDS);
    }
  }
}

async function send(lease: Lease, outcome: Outcome, step?: Step, batchCount = 0, finisher?: Finisher): Promise<Outcome> {
  const { client, task } = lease;
  const { result, failure } = outcome;
  const name = result ? "RespondActivityTaskCompleted" : failure ? "RespondActivityTaskFailed" : "RespondActivityTaskCanceled";
  const identity = result && batchCount && client.identity + BATCH_COUNT_MARK + batchCount;
  const sender = identity ? client.encode(name, { namespace: client.settings.namespace, identity }, Buffer.of()) : undefined;
  let data = client.encode(name, { taskToken: task.taskToken, result, failure }, sender);
  const isSealed = !outcome.isReadable && (client.settings.codec || client.channel.transfers.isLarge(data));
  if (isSealed) data = await sealed(lease, name, data, step);
  if (result && step && admit(lease, step, result, data.length)) {
    // An operator may have raised the limit.
    await client.learnLimits();
    const refusal = admit(lease, step, result, data.length);
    if (refusal) throw refusal;
  }
  const isFinished = result && step && (await finisher?.finish(lease, step, data, isSealed ? undefined : result));
  if (!isFinished) await insist(lease, name, data);
  return outcome;
}

/** Returns what the server has got: the outcome, or a short failure in its place. */
export function deliver(lease: Lease, outcome: Outcome, step?: Step, batchCount = 0, finisher?: Finisher): Promise<Outcome> {
  return send(lease, outcome, step, batchCount, finisher).catch((error: unknown) => {
    if (isOver(lease, error) || !(outcome.result || outcome.failure)) throw error;
    const { failure, isReadable } = outcome;
    if (!failure || error instanceof Overdue) return send(lease, unstorable(lease, error));
    const message = `${failure.message} (its details are not stored: ${told(lease, error)})`;
    return send(lease, shortened(failure, message, isReadable), step).catch((again: unknown) => {
      if (isReadable || codeOf(again) || !lease.client.settings.codec) throw again;
      return send(lease, shortened(failure, "the codec has failed, so only the worker's log has the message", true));
    });
  });
}
