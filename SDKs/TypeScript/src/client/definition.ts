// A durable function with the options of its next start.

import { randomUUID } from "node:crypto";
import type { Schema, StartOptions } from "../options";
import type { PageOptions, RunFilter, RunInfo, RunPage, ScheduleHandle } from "../runs";
import type { Context, DurableFunction } from "../types";
import { packAttributes } from "../wire/attributes";
import { duration } from "../wire/durations";
import { keyAttribute, keyText } from "../wire/flow-keys";
import { FORMAT_HEADER, REFERENCES_HEADER } from "../wire/formats";
import { has, type Init } from "../wire/protobuf";
import * as api from "../wire/schema";
import { checkNames } from "../wire/settings";
import { traceHeader } from "../wire/traces";
import { put } from "../wire/values";
import { type Client, codeOf } from "./client";
import { type Owner, packSignal, RunHandle, rulesOf } from "./handle";
import type { Limits } from "./limits";
import { Selection } from "./lists";
import { checkOwner, findRun } from "./runs";
import { Scheduled, setSchedule } from "./scheduled";
import type { Declaration } from "./schedules";
import { CHECK_FIRST, REPEAT_WITH_ID, Write } from "./writes";

export type Body = (ctx: Context, ...args: unknown[]) => Promise<unknown>;
type Start = Init<api.StartWorkflowExecutionRequest & api.SignalWithStartWorkflowExecutionRequest>;
const START_OPTIONS = ["id", "reuse", "delay", "timeout", "priority", "fairnessKey", "signal", "attributes"];
const ID_REMEDY = "choose another id, such as one that begins with the function's name";

export class Definition implements DurableFunction<unknown[], unknown> {
  constructor(
    readonly app: Owner & { readonly limits: Limits },
    readonly name: string,
    readonly queue: string,
    readonly body?: Body,
    readonly declared: { schema?: Schema<unknown>; schedule?: string | number; key?: (...args: never) => unknown } = {},
    readonly chosen: StartOptions = {},
  ) {}

  options(options: StartOptions): Definition {
    checkNames(options, START_OPTIONS);
    return new Definition(this.app, this.name, this.queue, this.body, this.declared, { ...this.chosen, ...options });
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
    const [rules, what] = [rulesOf(this.app), `the input of ${this.name}`];
    const input = rules.pack(args, what, client.settings.logger);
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
      workflowTaskTimeout: duration(this.app.lease),
      workflowExecutionTimeout: timeout === undefined ? undefined : duration(timeout),
      workflowIdReusePolicy: mayRepeat ? api.WorkflowIdReusePolicy.ALLOW_DUPLICATE : api.WorkflowIdReusePolicy.REJECT_DUPLICATE,
      priority: priority || fairnessKey ? { priorityKey: priority, fairnessKey } : undefined,
      searchAttributes: isLabelled ? { indexedFields: { ...packAttributes(attributes ?? {}), ...keyAttribute(key) } } : undefined,
    };
  }

  async start(...args: unknown[]): Promise<RunHandle> {
    const client = this.app.connected();
    const { id = `${this.name}-${randomUUID()}`, reuse, delay, signal } = this.chosen;
    const [rules, what] = [rulesOf(this.app), `the input of ${this.name}`];
    const input = rules.pack(args, what, client.settings.logger);
    const request = this.startFields(id, input, reuse, this.keyOf(args));
    if (!client.isReady) await client.ready();
    if (this.declared.schema) await rules.validated(rules.unpack(input), this.declared.schema, what);
    if (!this.app.limits.areDeclared(client)) await this.app.limits.declare(client);
    request.requestId = randomUUID();
    request.workflowIdConflictPolicy = api.WorkflowIdConflictPolicy.USE_EXISTING;
    if (delay) request.workflowStartDelay = duration(delay);
    if (client.settings.tracing) request.header = traceHeader(client.settings.tracing);
    const message = signal && (await packSignal(rules, client, ...signal));
    if (this.body) request.header = { fields: { ...request.header?.fields, [FORMAT_HEADER]: put(undefined) } };
    if (message) return this.startWithSignal(client, id, { ...request, signalName: message[0], signalInput: message[1] });
    request.requestEagerExecution = !delay && Boolean(this.body) && client.worker?.takesStart(this);
    const write = new Write("the start of", id, reuse ? CHECK_FIRST : REPEAT_WITH_ID);
    try {
      const { runId, isNew, shortcut } = await client.start(request);
      if (isNew || !this.chosen.id) return new RunHandle(this, id, client, runId, shortcut);
      return this.join(client, id, runId, ID_REMEDY).catch(write.failAfterAnswer);
    } catch (error) {
      if (codeOf(error) === "ALREADY_EXISTS") return this.join(client, id, "", ID_REMEDY).catch(write.failAfterAnswer);
      return write.fail(error);
    }
  }

  private async join(client: Client, id: string, runId: string, remedy: string): Promise<RunHandle> {
    const run = await findRun(client, id, runId);
    if (run) await checkOwner(client, this, run, remedy);
    return new RunHandle(this, id, client, run?.execution.runId ?? runId);
  }

  private async startWithSignal(client: Client, id: string, request: Start & { signalInput: api.Payloads }): Promise<RunHandle> {
    // The server gives the signal to whichever run has the id, so the check comes first.
    const known = this.chosen.id ? await findRun(client, id) : undefined;
    if (known && !(this.chosen.reuse && has(known, "closeTime"))) await checkOwner(client, this, known, ID_REMEDY);
    const write = new Write("the start with a signal of", id, CHECK_FIRST);
    const { runId, started } = await client.ask("SignalWithStartWorkflowExecution", request).catch(write.fail);
    if (started || known?.execution.runId === runId) return new RunHandle(this, id, client, runId);
    return this.join(client, id, runId, `${ID_REMEDY}. That run has received the signal`).catch(write.failAfterAnswer);
  }

  declaration(): Declaration | undefined {
    const [when, scheduleId] = [this.declared.schedule, `${this.queue}/${this.name}`];
    if (when === undefined) return undefined;
    return {
      scheduleId,
      when,
      start: this.startFields(scheduleId, undefined, true, this.keyOf([])),
      isStrict: this.app.isStrict,
    };
  }
}
