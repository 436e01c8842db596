// An id stands for one request. The cluster sees only encoded values, so the client compares a repetition with the first one.

import { isDeepStrictEqual } from "node:util";
import { CallError, IdInUse } from "../errors";
import type { Schema } from "../options";
import { shellWord } from "../text";
import { comparable, type Rules } from "../values/rules";
import { FIRST_EVENT_KEY, FIRST_RUN_KEY, ID_IN_USE_REASON } from "../wire/names";
import { has } from "../wire/protobuf";
import type * as api from "../wire/schema";
import { encodingOf, unpack } from "../wire/values";
import type { Client } from "./client";
import { checkOwner, findEvent, findRun, namesOf } from "./runs";

export const ID_REMEDY = "choose another id, such as one that begins with the function's name";
// Python ends an input with the names of its keyword arguments.
const KEYWORDS_ENCODING = "raftoral/keywords";

/** What a start has asked for. The input of a call begins with its `method`. */
export interface Wanted {
  readonly name: string;
  readonly formerNames?: readonly string[];
  readonly queue: string;
  readonly method?: string;
  readonly schema?: Schema<unknown>;
  readonly rules: Rules;
  readonly input: api.Payloads;
}

/** Other clients have only one of `null` and `undefined`, and may leave it out at the end. */
function valuesOf({ payloads }: api.Payloads): unknown[] {
  const values = payloads.map((one) => (encodingOf(one) === KEYWORDS_ENCODING ? one.data : (comparable(one) ?? null)));
  while (values.at(-1) === null) values.pop();
  return values;
}

async function isSameInput(first: api.Payloads, { method, schema, rules, input }: Wanted): Promise<boolean> {
  const lists = [first, input].map((packed) => valuesOf(packed).slice(method ? 1 : 0));
  if (isDeepStrictEqual(lists[0], lists[1])) return true;
  if (!schema) return false;
  // The function gets what its schema makes of the first argument, such as defaults and dates.
  const validated = ({ payloads }: api.Payloads) =>
    schema["~standard"].validate(rules.unpack({ payloads: payloads.slice(method ? 1 : 0) }) ?? undefined);
  const [one, other] = await Promise.all([first, input].map(validated));
  return !one.issues && !other.issues && isDeepStrictEqual(one.value, other.value) && rules.dumpsAlike(one.value, other.value);
}

async function startOf(
  client: Client,
  { execution, firstRunId }: api.WorkflowExecutionInfo,
): Promise<api.WorkflowExecutionStartedEventAttributes | undefined> {
  const event = await findEvent(client, execution.workflowId, firstRunId || execution.runId, 1);
  return event?.workflowExecutionStartedEventAttributes;
}

/** The method of this call, unless it is `method`. */
export async function otherMethod(client: Client, method: string, run: api.WorkflowExecutionInfo): Promise<unknown> {
  const start = await startOf(client, run);
  const found = start && unpack(await client.decoded({ payloads: start.input.payloads.slice(0, 1) }));
  return found === method ? undefined : found;
}

/**
 * Returns the id of the run that a start has met, or throws `IdInUse`.
 * If the first run has expired or this role cannot read it, only the node's verdict `isRefused` and the function count.
 */
export async function join(client: Client, wanted: Wanted, id: string, runId: string, isRefused: boolean): Promise<string> {
  const run = await findRun(client, id, runId);
  if (run) await checkOwner(client, wanted, run, ID_REMEDY, true);
  const start = run && (await startOf(client, run));
  let difference = isRefused ? "another method or input" : "";
  if (start) {
    const first = await client.decoded(start.input);
    if (!namesOf(wanted).includes(start.workflowType.name)) difference = `the function '${start.workflowType.name}'`;
    else if (wanted.method && unpack(first) !== wanted.method) difference = `the method '${unpack(first)}'`;
    else difference = (await isSameInput(first, wanted)) ? "" : "another input";
  }
  if (!difference) return run?.execution.runId ?? runId;
  const problem = `the id '${id}' belongs to a ${wanted.method ? "call" : "run"} that began with ${difference}`;
  throw new IdInUse(
    `${problem}: choose another id, or get that one with handle(id). \`raftoral workflow describe ${shellWord(id)}\` shows it`,
    id,
  );
}

export function isIdInUse(error: unknown): error is CallError {
  return error instanceof CallError && error.reason === ID_IN_USE_REASON;
}

/** Throws `IdInUse` if the mark of a removed run has refused a start. Only that refusal names no run. */
export function checkRemoval(error: unknown, workflowId: string): void {
  if (!isIdInUse(error) || FIRST_RUN_KEY in error.metadata) return;
  throw new IdInUse(
    `the id '${workflowId}' stays taken, because its run was deleted, or has expired without completing: choose another id, ` +
      "or give the option reuse, with which the steps get fresh keys and act again",
    workflowId,
  );
}

/** Throws unless `error` has refused an equal signal or update. Returns the id of the run that has got the first one. */
export async function checkRepetition(
  client: Client,
  workflowId: string,
  { id, name, input }: { id: string; name: string; input: api.Payloads },
  error: unknown,
): Promise<string> {
  if (!isIdInUse(error)) throw error;
  const [runId = "", eventId] = [error.metadata[FIRST_RUN_KEY], Number(error.metadata[FIRST_EVENT_KEY] ?? 0)];
  const event = eventId && (await findEvent(client, workflowId, runId, eventId));
  let difference = "a request that is no longer stored, or that this role cannot read";
  if (event) {
    const signal = event.workflowExecutionSignaledEventAttributes;
    const { input: update } = has(event, "workflowExecutionUpdateAdmittedEventAttributes")
      ? event.workflowExecutionUpdateAdmittedEventAttributes.request
      : event.workflowExecutionUpdateAcceptedEventAttributes.acceptedRequest;
    const [kind, firstName, first] = update.name
      ? ["update", update.name, update.args]
      : ["signal", signal.signalName, signal.input];
    if (firstName === name && isDeepStrictEqual(valuesOf(await client.decoded(first)), valuesOf(input))) return runId;
    difference = `the ${kind} '${firstName}'${firstName === name ? " with another value" : ""}`;
  }
  const command = `\`raftoral workflow history ${shellWord(workflowId)} --run-id ${runId}\` shows the first as event ${eventId}`;
  throw new IdInUse(`the id '${id}' belongs to ${difference}: choose another id for '${name}'. ${command}`, id);
}
