// A durable function with the options of its next start, and the schedule that it declares.

import { randomUUID } from "node:crypto";
import type { App } from "../app";
import type { Duration, Schema, StartOptions } from "../options";
import { traceHeader } from "../tracing";
import type { Context, DurableFunction } from "../types";
import { duration } from "../wire/durations";
import type { Init } from "../wire/protobuf";
import * as api from "../wire/schema";
import { checkNames } from "../wire/settings";
import { pack, put, unpack, validated } from "../wire/values";
import { type Client, codeOf } from "./client";
import { packSignal, RunHandle } from "./handle";

export type Body = (ctx: Context, ...args: unknown[]) => Promise<unknown>;
type Start = Init<api.StartWorkflowExecutionRequest & api.SignalWithStartWorkflowExecutionRequest>;
const START_OPTIONS = ["id", "reuse", "delay", "timeout", "priority", "fairnessKey", "signal"];
const ROLE_REMEDY = "serve the app once with the role application or operator";

function isDeclared(schedule: api.Schedule, declared: api.Payload): boolean {
  return Boolean(schedule.action.startWorkflow.memo.fields.schedule?.data.equals(declared.data));
}

/** For an app that may not change schedules. Another process may have declared this one. */
async function checkSchedule(client: Client, scheduleId: string, declared: api.Payload): Promise<void> {
  const { logger } = client.settings;
  try {
    if (isDeclared((await client.ask("DescribeSchedule", { scheduleId })).schedule, declared)) return;
  } catch (error) {
    if (codeOf(error) !== "NOT_FOUND") {
      return logger.warn(`cannot check the schedule ${scheduleId}: ${error}. If it is new or changed, ${ROLE_REMEDY}`);
    }
  }
  logger.error(`cannot declare the schedule ${scheduleId}: ${ROLE_REMEDY}`);
}

export class Definition implements DurableFunction<unknown[], unknown> {
  constructor(
    readonly app: App,
    readonly name: string,
    readonly queue: string,
    readonly body?: Body,
    readonly declared: { schema?: Schema<unknown>; schedule?: string | number } = {},
    readonly chosen: StartOptions = {},
  ) {}

  options(options: StartOptions): Definition {
    checkNames(options, START_OPTIONS);
    return new Definition(this.app, this.name, this.queue, this.body, this.declared, { ...this.chosen, ...options });
  }

  handle(id: string): RunHandle {
    return new RunHandle(this.app, id);
  }

  /** What a start, a child and a schedule have in common. */
  startFields(workflowId: string, input?: api.Payloads, mayRepeat?: boolean): Start {
    const { timeout, priority, fairnessKey } = this.chosen;
    return {
      workflowId,
      input,
      workflowType: { name: this.name },
      taskQueue: { name: this.queue },
      workflowTaskTimeout: duration(this.app.lease),
      workflowExecutionTimeout: timeout === undefined ? undefined : duration(timeout),
      workflowIdReusePolicy: mayRepeat ? api.WorkflowIdReusePolicy.ALLOW_DUPLICATE : api.WorkflowIdReusePolicy.REJECT_DUPLICATE,
      priority: priority || fairnessKey ? { priorityKey: priority, fairnessKey } : undefined,
    };
  }

  async start(...args: unknown[]): Promise<RunHandle> {
    const client = this.app.connected();
    const { id = `${this.name}-${randomUUID()}`, reuse, delay, signal } = this.chosen;
    const input = pack(...args);
    if (this.declared.schema) await validated(unpack(input), this.declared.schema, `the input of ${this.name}`);
    const request = this.startFields(id, input, reuse);
    request.requestId = randomUUID();
    request.workflowIdConflictPolicy = api.WorkflowIdConflictPolicy.USE_EXISTING;
    if (delay) request.workflowStartDelay = duration(delay);
    if (client.settings.tracing) request.header = traceHeader(client.settings.tracing);
    if (signal) {
      [request.signalName, request.signalInput] = await packSignal(...signal);
      return new RunHandle(this.app, id, (await client.ask("SignalWithStartWorkflowExecution", request)).runId);
    }
    request.requestEagerExecution = !delay && client.worker?.takesStart(this);
    try {
      const [name, sent] = ["StartWorkflowExecution", performance.now()] as const;
      const { runId, eagerWorkflowTask: task } = await client.channel.send(
        name,
        await client.seal(name, client.encode(name, request)),
      );
      return new RunHandle(this.app, id, runId, task.taskToken.length ? client.worker?.runs.takeStart(task, sent) : undefined);
    } catch (error) {
      if (codeOf(error) === "ALREADY_EXISTS") return this.handle(id);
      throw error;
    }
  }

  /** An operator's changes stay until the declaration changes, and a pause stays even then. */
  async declareSchedule(client: Client): Promise<void> {
    const when = this.declared.schedule;
    if (when === undefined) return;
    const [scheduleId, declared] = [`${this.queue}/${this.name}`, put(String(when))];
    const schedule: Init<api.Schedule> = {
      spec: /[ @]/.test(String(when)) ? { cronString: [String(when)] } : { interval: [{ interval: duration(when as Duration) }] },
      action: { startWorkflow: { ...this.startFields(scheduleId, undefined, true), memo: { fields: { schedule: declared } } } },
    };
    try {
      await client.ask("CreateSchedule", { scheduleId, schedule, requestId: randomUUID() });
    } catch (error) {
      if (codeOf(error) === "PERMISSION_DENIED") return checkSchedule(client, scheduleId, declared);
      if (codeOf(error) !== "ALREADY_EXISTS") throw error;
      const known = (await client.ask("DescribeSchedule", { scheduleId })).schedule;
      if (isDeclared(known, declared)) return;
      const { state, policies } = known;
      await client.ask("UpdateSchedule", { scheduleId, schedule: { ...schedule, state, policies }, requestId: randomUUID() });
    }
  }
}
