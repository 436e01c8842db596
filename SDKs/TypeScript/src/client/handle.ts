// A run as its callers see it.

import { randomUUID } from "node:crypto";
import { CallError, RunFailed, UsageError } from "../errors";
import type { RunDescription, Status } from "../runs";
import type { Chunk, Handle, Signal } from "../types";
import { ending, errorOf } from "../values/failures";
import type { Rules } from "../values/rules";
import { CHOSEN_ID_HEADER } from "../wire/names";
import { checkText } from "../wire/object-ids";
import { decode, has } from "../wire/protobuf";
import * as api from "../wire/schema";
import { checkNames } from "../wire/settings";
import { QUERY_FAILURE_KEY } from "../wire/statuses";
import { put } from "../wire/values";
import { Pause } from "./answers";
import { type Client, codeOf, except } from "./client";
import { describe } from "./descriptions";
import { infoOf, statusOf } from "./lists";
import { checkRepetition, otherMethod } from "./repeats";
import { checkOwner, lastEvent } from "./runs";
import { readStream } from "./streams";
import { CHECK_FIRST, REPEAT, Write } from "./writes";

const OWNER_REMEDY = "call handle() on that function instead";
const ENDINGS: Record<number, string> = {
  [api.EventType.WORKFLOW_EXECUTION_CANCELED]: "Cancelled",
  [api.EventType.WORKFLOW_EXECUTION_TERMINATED]: "Terminated",
  [api.EventType.WORKFLOW_EXECUTION_TIMED_OUT]: "TimedOut",
};

/** What the client needs to know of an app. */
export interface Owner {
  readonly lease: number;
  readonly taskLease: number;
  readonly rules: Rules;
  connected(preferred?: Client): Client;
}

export interface Target {
  readonly app: Owner;
  readonly name: string;
  readonly formerNames?: readonly string[];
  readonly queue: string;
  /** Only a call of an object has one. */
  readonly method?: string;
}

export async function packSignal(
  rules: Rules,
  signal: Signal<unknown> | string,
  value: unknown,
): Promise<[string, api.Payloads]> {
  const { name, schema }: Signal<unknown> = typeof signal === "string" ? { name: signal } : signal;
  const packed = rules.pack([value], `the signal ${name}`);
  if (schema) await rules.validated(rules.unpack(packed), schema, `the signal ${name}`);
  return [name, packed];
}

/** Checks the id of a signal or an update. Its header makes the node remember it, and compare what it stands for. */
export function chosenIdHeader(id: string | undefined, what: string): api.Header | undefined {
  if (id === undefined) return undefined;
  checkText(id, `the id of ${what}`);
  return { fields: { [CHOSEN_ID_HEADER]: put(undefined) } };
}

export class RunHandle implements Handle<unknown> {
  readonly #target: Target;
  readonly #rules: Rules;
  /** The client that has started the run. `shortcut` has the result if this process completes the run at once. */
  readonly #start?: { client: Client; runId: string; shortcut?: Promise<api.Payloads | undefined> };

  constructor(
    target: Target,
    readonly id: string,
    start?: { client: Client; runId: string; shortcut?: Promise<api.Payloads | undefined> },
  ) {
    this.#target = target;
    this.#rules = target.app.rules;
    this.#start = start;
  }

  private client(): Client {
    return this.#target.app.connected(this.#start?.client);
  }

  private packList(args: unknown[], what: string): api.Payloads {
    if (Array.isArray(args)) return this.#rules.pack(args, what);
    throw new UsageError('give the arguments as a list, as in update("add", [2])');
  }

  async result({ signal }: { signal?: AbortSignal } = {}): Promise<unknown> {
    const client = this.client();
    const packed = signal ? undefined : await this.#start?.shortcut;
    if (packed) return this.#rules.unpack(packed);
    const run = this.#start?.runId ? undefined : await this.info(signal);
    if (run) await checkOwner(client, this.#target, run, OWNER_REMEDY);
    const other = run && this.#target.method && (await otherMethod(client, this.#target.method, run));
    if (other)
      throw new UsageError(
        `the id '${this.id}' belongs to a call of the method '${other}': call handle() on that method instead`,
      );
    const last = await lastEvent(client, this.id, run?.execution.runId ?? this.#start?.runId ?? "", signal);
    if (last.eventType === api.EventType.WORKFLOW_EXECUTION_COMPLETED)
      return this.#rules.unpack(last.workflowExecutionCompletedEventAttributes.result);
    const type = ENDINGS[last.eventType];
    const reason = last.workflowExecutionTerminatedEventAttributes.reason || "the run has no result";
    const failure = type ? ending(type, reason) : last.workflowExecutionFailedEventAttributes.failure;
    throw errorOf(RunFailed, this.id, failure, this.#rules);
  }

  private async info(signal?: AbortSignal): Promise<api.WorkflowExecutionInfo> {
    return (await this.client().describe(this.id, "", signal)).workflowExecutionInfo;
  }

  async status(): Promise<Status> {
    return statusOf(await this.info());
  }

  private async described(): Promise<api.DescribeWorkflowExecutionResponse> {
    const described = await this.client().describe(this.id);
    await checkOwner(this.client(), this.#target, described.workflowExecutionInfo, OWNER_REMEDY);
    return described;
  }

  async progress<T>(): Promise<T | undefined> {
    return infoOf((await this.described()).workflowExecutionInfo).progress as T | undefined;
  }

  async describe(): Promise<RunDescription> {
    return describe(this.client(), await this.described());
  }

  private async pauseNamed(text: string): Promise<Pause> {
    const pause = new Pause(this.client(), this.id, text);
    await this.described();
    return pause;
  }

  async retryStep(pause: string, options: { evenIfActed?: boolean } = {}): Promise<void> {
    await (await this.pauseNamed(pause)).retryOrFail("retry", options);
  }

  async completeStep(pause: string, result: unknown): Promise<void> {
    const packed = this.packList([result], "the result of a step");
    await (await this.pauseNamed(pause)).complete(packed);
  }

  async failStep(pause: string, options: { evenIfActed?: boolean } = {}): Promise<void> {
    await (await this.pauseNamed(pause)).retryOrFail("fail", options);
  }

  async signal(signal: Signal<unknown> | string, ...[value, options = {}]: unknown[]): Promise<void> {
    checkNames(options as object, ["id"]);
    const client = this.client();
    const [name, input] = await packSignal(this.#rules, signal, value);
    const header = chosenIdHeader((options as { id?: string }).id, `the signal ${name}`);
    const { id = randomUUID() } = options as { id?: string };
    const request = { workflowExecution: { workflowId: this.id }, signalName: name, input, requestId: id, header };
    await client.ask("SignalWorkflowExecution", request).catch((error) => {
      const write = new Write(`the signal '${name}' to`, this.id, header ? REPEAT : CHECK_FIRST);
      return checkRepetition(client, this.id, { id, name, input }, error).catch(write.fail);
    });
  }

  async cancel(): Promise<void> {
    // A call is repeated if its answer is lost (RFC 9113 §8.7). The first run's id keeps it from a later start of this id.
    const request = { workflowExecution: { workflowId: this.id }, firstExecutionRunId: (await this.info()).firstRunId };
    const call = this.client().ask("RequestCancelWorkflowExecution", { ...request, requestId: randomUUID() });
    await call.catch(except("NOT_FOUND")).catch(new Write("the cancellation of", this.id, REPEAT).fail);
  }

  async terminate(reason = ""): Promise<void> {
    const [client, run] = [this.client(), await this.info()];
    const request = { workflowExecution: { workflowId: this.id }, firstExecutionRunId: run.firstRunId, reason };
    try {
      await client.ask("TerminateWorkflowExecution", request);
    } catch (error) {
      const write = new Write("the termination of", this.id, REPEAT);
      if (codeOf(error) !== "NOT_FOUND" || has(run, "closeTime")) write.fail(error);
      // The call has no request id, so its repetition is refused after a first attempt that has succeeded.
      const last = await lastEvent(client, this.id, run.execution.runId).catch(write.failAfterAnswer);
      if (last.eventType !== api.EventType.WORKFLOW_EXECUTION_TERMINATED) throw error;
    }
  }

  async query<T>(name: string, args: unknown[] = []): Promise<T> {
    const query = { queryType: name, queryArgs: this.packList(args, `the query ${name}`) };
    const client = this.client();
    const answer = await client.ask("QueryWorkflow", { execution: { workflowId: this.id }, query }).catch(async (error) => {
      // This message has its failure in the same field.
      const told = Buffer.from(error?.metadata?.[QUERY_FAILURE_KEY] ?? "", "hex");
      const { failure } = decode("WorkflowExecutionFailedEventAttributes", told);
      if (!has(failure, "encodedAttributes")) throw error;
      await client.unseal("Failure", failure);
      throw new CallError(error.code, `QueryWorkflow: ${failure.message}`);
    });
    // The request has no condition for a rejection, so only a pause causes one.
    if (has(answer, "queryRejected")) {
      const message = `'${this.id}' is paused, so it cannot answer queries: continue it with 'raftoral workflow unpause'`;
      throw new CallError("FAILED_PRECONDITION", message);
    }
    return this.#rules.unpack(answer.queryResult) as T;
  }

  async update<T>(name: string, args: unknown[] = [], options: { id?: string; signal?: AbortSignal } = {}): Promise<T> {
    const [client, method, what] = [this.client(), "UpdateWorkflowExecution", `the update ${name}`] as const;
    const { id = randomUUID(), signal } = options;
    const { ACCEPTED, COMPLETED } = api.UpdateWorkflowExecutionLifecycleStage;
    const [input, waitPolicy] = [this.packList(args, what), { lifecycleStage: COMPLETED }];
    const update = {
      meta: { updateId: id, identity: client.identity },
      input: { name, args: input, header: chosenIdHeader(options.id, what) },
    };
    await client.ready(signal);
    const data = client.encode(method, { workflowExecution: { workflowId: this.id }, request: update, waitPolicy });
    const request = decode(`${method}Request`, await client.seal(method, data, false, signal));
    const write = new Write(`the update '${name}' of`, this.id, `${REPEAT} with '${id}' as its \`id\``);
    let answer: Pick<api.UpdateWorkflowExecutionResponse, "outcome" | "stage" | "updateRef"> | undefined;
    let updateRef: api.UpdateRef;
    try {
      while (!answer || (!has(answer, "outcome") && answer.stage < ACCEPTED)) answer = await client.wait(method, request, signal);
      updateRef = answer.updateRef;
    } catch (error) {
      const runId = await checkRepetition(client, this.id, { id, name, input }, error).catch(
        answer ? write.failAfterAnswer : write.fail,
      );
      updateRef = { workflowExecution: { workflowId: this.id, runId }, updateId: id };
    }
    while (!answer || !has(answer, "outcome")) {
      answer = await client.wait("PollWorkflowExecutionUpdate", { updateRef, waitPolicy }, signal).catch(write.failAfterAnswer);
    }
    if (has(answer.outcome, "failure")) throw errorOf(RunFailed, `the update ${name}`, answer.outcome.failure, this.#rules);
    return this.#rules.unpack(answer.outcome.success) as T;
  }

  async *stream({ after, signal }: { after?: string; signal?: AbortSignal } = {}): AsyncGenerator<Chunk, void, undefined> {
    yield* readStream(this.client(), this.id, after || `${this.#start?.runId ?? ""}:0:0`, signal);
  }
}
