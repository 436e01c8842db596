// A durable function with the options of its next start.

import { randomUUID } from "node:crypto";
import { UsageError } from "../errors";
import type { Schema, StartOptions } from "../options";
import type { PageOptions, RunFilter, RunInfo, RunPage, ScheduleHandle } from "../runs";
import type { Context, DurableFunction } from "../types";
import { keyAttribute, keyText, packAttributes } from "../wire/attributes";
import { SALT_HEADER } from "../wire/codec";
import { duration } from "../wire/durations";
import { FORMAT_HEADERS, REFERENCES_HEADER } from "../wire/formats";
import { METHOD_HEADER, SEED_HEADER, START_HEADER } from "../wire/names";
import { has, type Init } from "../wire/protobuf";
import * as api from "../wire/schema";
import { checkNames } from "../wire/settings";
import { traceHeader } from "../wire/traces";
import { put } from "../wire/values";
import { type Client, codeOf } from "./client";
import { chosenIdHeader, type Owner, packSignal, RunHandle } from "./handle";
import type { Limits } from "./limits";
import { Selection } from "./lists";
import { checkRemoval, checkRepetition, ID_REMEDY, isIdInUse, join, type Wanted } from "./repeats";
import { checkOwner, findRun } from "./runs";
import { type Declaration, declaredSchedule, type Overlap, Scheduled, setSchedule } from "./schedules";
import { CHECK_FIRST, REPEAT, REPEAT_WITH_ID, Write } from "./writes";

export type Body = (ctx: Context, ...args: unknown[]) => Promise<unknown>;
type Start = Init<api.StartWorkflowExecutionRequest & api.SignalWithStartWorkflowExecutionRequest>;
const START_OPTIONS = ["id", "reuse", "join", "delay", "timeout", "priority", "fairnessKey", "signal", "signalId", "attributes"];

export class Definition implements DurableFunction<unknown[], unknown> {
  constructor(
    readonly app: Owner & { readonly limits: Limits },
    readonly name: string,
    readonly queue: string,
    readonly body?: Body,
    readonly declared: {
      schema?: Schema<unknown>;
      schedule?: string | number;
      overlap?: Overlap;
      key?: (...args: never) => unknown;
      formerNames?: readonly string[];
    } = {},
    readonly chosen: StartOptions = {},
  ) {}

  options(options: StartOptions): Definition {
    checkNames(options, START_OPTIONS);
    return new Definition(this.app, this.name, this.queue, this.body, this.declared, { ...this.chosen, ...options });
  }

  get formerNames(): readonly string[] | undefined {
    return this.declared.formerNames;
  }

  named(name: string): Definition {
    return new Definition(this.app, name, this.queue, this.body, this.declared, this.chosen);
  }

  handle(id: string): RunHandle {
    return new RunHandle(this, id);
  }

  list(filter: RunFilter = {}): AsyncIterableIterator<RunInfo> {
    return new Selection(this.app.connected(), this, filter).all();
  }

  async page({ size, after, ...filter }: PageOptions = {}): Promise<RunPage> {
    return new Selection(this.app.connected(), this, filter, ["size", "after"]).page(size, after);
  }

  async count(filter: RunFilter = {}): Promise<number> {
    return new Selection(this.app.connected(), this, filter).count();
  }

  async schedule(id: string, when: string | number, ...args: unknown[]): Promise<ScheduleHandle> {
    const client = this.app.connected();
    const [rules, what] = [this.app.rules, `the input of ${this.name}`];
    const input = rules.pack(args, what);
    const start = this.startFields(id, input, true, this.keyOf(args));
    if (this.declared.schema) await rules.validated(rules.unpack(input), this.declared.schema, what);
    if (this.body) start.header = { fields: { [REFERENCES_HEADER]: put(undefined) } };
    await this.app.limits.declare(client);
    return setSchedule(client, this, id, when, start);
  }

  scheduleHandle(id: string): ScheduleHandle {
    return new Scheduled(this, id);
  }

  keyOf(args: readonly unknown[]): string | undefined {
    const { key } = this.declared;
    return key && keyText(Reflect.apply(key, undefined, args), this.name);
  }

  /** What a start, a child and a schedule have in common. */
  startFields(workflowId: string, input?: api.Payloads, mayRepeat?: boolean, key?: string): Start {
    const { timeout, priority, fairnessKey, attributes } = this.chosen;
    const isLabelled = attributes !== undefined || key !== undefined;
    return {
      workflowId,
      input,
      workflowType: { name: this.name },
      taskQueue: { name: this.queue },
      workflowTaskTimeout: duration(this.app.taskLease),
      workflowExecutionTimeout: timeout === undefined ? undefined : duration(timeout),
      workflowIdReusePolicy: mayRepeat ? api.WorkflowIdReusePolicy.ALLOW_DUPLICATE : api.WorkflowIdReusePolicy.REJECT_DUPLICATE,
      priority: priority || fairnessKey ? { priorityKey: priority, fairnessKey } : undefined,
      searchAttributes: isLabelled ? { indexedFields: { ...packAttributes(attributes ?? {}), ...keyAttribute(key) } } : undefined,
    };
  }

  async start(...args: unknown[]): Promise<RunHandle> {
    const client = this.app.connected();
    const { id = `${this.name}-${randomUUID()}`, reuse, signal, signalId } = this.chosen;
    if (signalId !== undefined && !(signal && this.chosen.id)) {
      throw new UsageError(
        `the option signalId of ${this.name} names one signal to one run: also give the options signal and id`,
      );
    }
    const [rules, what] = [this.app.rules, `the input of ${this.name}`];
    const input = rules.pack(args, what);
    const request = this.startFields(id, input, reuse, this.keyOf(args));
    if (!client.isReady) await client.ready();
    if (this.declared.schema) await rules.validated(rules.unpack(input), this.declared.schema, what);
    if (!this.app.limits.areDeclared(client)) await this.app.limits.declare(client);
    request.workflowIdConflictPolicy = api.WorkflowIdConflictPolicy.USE_EXISTING;
    if (signal) return this.startWithSignal(client, id, request, await packSignal(rules, ...signal));
    return this.send(client, id, request, { input, schema: this.declared.schema });
  }

  private complete(client: Client, request: Start, fields: api.Header["fields"]): void {
    if (client.settings.tracing) Object.assign(fields, traceHeader(client.settings.tracing).fields);
    if (this.body) Object.assign(fields, FORMAT_HEADERS);
    if (client.settings.codec) fields[SALT_HEADER] = put(randomUUID());
    request.header = { fields };
    request.requestId = this.chosen.signalId ?? randomUUID();
    if (this.chosen.delay) request.workflowStartDelay = duration(this.chosen.delay);
  }

  /** Sends a start without a signal, or the call of a `method`. */
  async send(client: Client, id: string, request: Start, given: Omit<Wanted, "name" | "queue" | "rules">): Promise<RunHandle> {
    const [{ app, name, queue, chosen }, { method }] = [this, given];
    const isSeeded = chosen.id && !chosen.reuse;
    this.complete(client, request, method ? { [METHOD_HEADER]: put(method) } : isSeeded ? { [SEED_HEADER]: put(undefined) } : {});
    request.requestEagerExecution = !chosen.delay && Boolean(this.body) && client.worker?.takesStart(this);
    const target = method ? { app, name, queue, method } : this;
    const write = new Write("the start of", id, chosen.reuse ? CHECK_FIRST : REPEAT_WITH_ID, method ? "call" : "workflow");
    let [runId, isRefused] = ["", false];
    try {
      const started = await client.start(request);
      // The server accepts a completion whose state a codec has made too large, and fails the call.
      const shortcut = method && client.settings.codec ? undefined : started.shortcut;
      if (started.isNew || !chosen.id) return new RunHandle(target, id, { client, runId: started.runId, shortcut });
      runId = started.runId;
    } catch (error) {
      if (codeOf(error) !== "ALREADY_EXISTS") write.fail(error);
      checkRemoval(error, id);
      isRefused = isIdInUse(error);
    }
    runId = await join(
      client,
      { name, formerNames: this.formerNames, queue, rules: app.rules, ...given },
      id,
      runId,
      isRefused,
    ).catch(write.failAfterAnswer);
    return new RunHandle(target, id, { client, runId });
  }

  private async startWithSignal(
    client: Client,
    id: string,
    request: Start,
    [name, input]: [string, api.Payloads],
  ): Promise<RunHandle> {
    const { signalId, reuse } = this.chosen;
    const fields = { ...chosenIdHeader(signalId, `the signal ${name}`)?.fields };
    // Without the header of a format, the node keeps this start only for a run that it knows to be a function's.
    if (reuse && !this.body) fields[START_HEADER] = put(undefined);
    this.complete(client, request, fields);
    // The server gives the signal to whichever run has the id, so the check comes first.
    const known = this.chosen.id ? await findRun(client, id) : undefined;
    if (known && !(reuse && has(known, "closeTime"))) await checkOwner(client, this, known, ID_REMEDY, true);
    const write = new Write("the start with a signal of", id, signalId && !reuse ? REPEAT : CHECK_FIRST);
    const { runId, started } = await client
      .ask("SignalWithStartWorkflowExecution", { ...request, signalName: name, signalInput: input })
      .catch(async (error) => {
        checkRemoval(error, id);
        return { runId: await checkRepetition(client, id, { id: signalId ?? "", name, input }, error), started: false };
      })
      .catch(write.fail);
    const run =
      started || known?.execution.runId === runId ? undefined : await findRun(client, id, runId).catch(write.failAfterAnswer);
    if (run) await checkOwner(client, this, run, `${ID_REMEDY}. That run has received the signal`).catch(write.failAfterAnswer);
    return new RunHandle(this, id, { client, runId });
  }

  declaration(): Declaration | undefined {
    // Under another name it would be a second schedule, without the pause and the missed times of the first.
    const [first = this.name] = this.formerNames ?? [];
    if (first !== this.name) return this.named(first).declaration();
    const [when, scheduleId] = [this.declared.schedule, `${this.queue}/${this.name}`];
    if (when === undefined) return undefined;
    return declaredSchedule(
      scheduleId,
      when,
      this.startFields(scheduleId, undefined, true, this.keyOf([])),
      this.declared.overlap,
    );
  }
}
