// What a durable function can do. types.ts describes each member.

import { Definition } from "../client/definition";
import { TimedOut } from "../errors";
import type { Duration, Logger, Schema, StepOptions } from "../options";
import type { Context, Racer, Signal, StepBody, Undo } from "../types";

import { milliseconds } from "../wire/durations";

import { CommandType, ParentClosePolicy } from "../wire/schema";
import { checkNames } from "../wire/settings";
import { pack, put, sizeOf } from "../wire/values";
import { digest, uuid5 } from "./ids";
import { isIsolated } from "./isolation";
import { Activity, Child, checkOptions, Operation, Step, Wait } from "./operations";
import type { Run } from "./run";
import { type BoundUndo, boundStep, Saga } from "./saga";
import { race } from "./scopes";
import type { Handler } from "./updates";

type Options = StepOptions & { schema?: Schema<unknown> };

export class RunContext implements Context {
  readonly #run: Run;

  constructor(run: Run) {
    this.#run = run;
  }

  get id(): string {
    return this.#run.workflowId;
  }

  get logger(): Logger {
    const run = this.#run;
    const writer =
      (level: keyof Logger): Logger["info"] =>
      (...parts) => {
        // A logger reads the clock and does I/O, so it runs outside of the function.
        if (!isIsolated() || !(run.isReplaying || run.isCopy)) setImmediate(() => run.host.logger[level](...parts));
      };
    return { debug: writer("debug"), info: writer("info"), warn: writer("warn"), error: writer("error") };
  }

  get shouldContinueAsNew(): boolean {
    return this.#run.seemsLong && !this.#run.updates?.runningCount;
  }

  step(name: string, body: StepBody, options?: Options & { undo?: BoundUndo }): Promise<never> {
    const run = this.#run;
    if (options && "undo" in options) {
      const { undo, ...others } = options;
      return undo === undefined ? this.step(name, body, others) : boundStep(run, name, body, others, undo).promise;
    }
    run.checkStep(name, body, options);
    const id = run.stepId(name);
    if (run.undos.length === 1) run.undos[0].undone = id;
    const step = new Step(run, id, name, body, options ?? {});
    step.schema = options?.schema;

    return step.promise;
  }

  activity(name: string, args: unknown[], options: Options = {}): Promise<never> {
    const run: Run = this.#run;
    run.checkAccess();
    checkOptions(options);
    if ((options.queue ?? run.queue) === run.queue)
      run.refuse(`Temporal's workers have their own queue: give ${name} the option queue`);
    const input = run.host.checked(pack(...args), `the input of ${name}`);
    const activity = new Activity(run, run.stepId(name).id, name, options, input);
    return Object.assign(activity, { schema: options.schema, inputByteCount: sizeOf(input) }).promise;
  }

  child(fn: unknown, ...args: unknown[]): Promise<never> {
    return this.#beginChild(fn, args, true);
  }

  startChild(fn: unknown, ...args: unknown[]): Promise<string> {
    return this.#beginChild(fn, args, false);
  }

  #beginChild(fn: unknown, args: unknown[], isAwaited: boolean): Promise<never> {
    const run: Run = this.#run;
    if (!(fn instanceof Definition))
      run.refuse("a child is what app.function or app.remote returns: run other code with ctx.step");
    const control = run.nextId(`child ${fn.name}`);
    // The parent's own id would grow with each generation. A reset starts a child with a generated id again.
    const { id = `${fn.name}-${uuid5(run.originalId, control)}`, reuse = !fn.chosen.id, delay, signal } = fn.chosen;
    if (delay || signal) run.refuse("a child can have no delay or signal: sleep before it, or send the signal after its start");
    const input = run.host.checked(pack(...args), `the input of ${fn.name}`);
    const header = run.headerFor(run.nextId(`keys ${fn.name} ${fn.chosen.id ?? ""} ${digest(input)}`));
    const parentClosePolicy = isAwaited ? ParentClosePolicy.REQUEST_CANCEL : ParentClosePolicy.ABANDON;
    const child = new Child(run, control, {
      commandType: CommandType.START_CHILD_WORKFLOW_EXECUTION,
      startChildWorkflowExecutionCommandAttributes: { ...fn.startFields(id, input, reuse), control, header, parentClosePolicy },
    });
    return Object.assign(child, { isAwaited, inputByteCount: sizeOf(input) }).promise;
  }

  sleep(span: Duration): Promise<void> {
    return new Wait(this.#run, this.#run.nextId("sleep"), milliseconds(span)).promise;
  }

  until(condition: () => boolean): Promise<void> {
    const wait = new Wait(this.#run, this.#run.nextId("condition"));
    wait.poll = () => this.#run.inspect(condition) && wait.end();
    this.#run.polled.add(wait);
    return wait.promise;
  }

  receive(signal: Signal<unknown> | string, options: { timeout?: Duration; default?: unknown } = {}): Promise<never> {
    const run = this.#run;
    const { name, schema }: Signal<unknown> = typeof signal === "string" ? { name: signal } : signal;
    checkNames(options, ["timeout", "default"]);
    const wait = new Wait(
      run,
      run.nextId(`receive ${name}`),
      options.timeout === undefined ? undefined : milliseconds(options.timeout),
    );
    wait.schema = schema;
    wait.expire = () =>
      wait.end(options.default, !("default" in options) && new TimedOut(`the signal '${name}' has not arrived in time`));
    wait.poll = () => {
      const payload = run.signals.get(name)?.shift();
      if (payload) wait.complete({ payloads: [payload] });
    };
    run.polled.add(wait);
    return wait.promise;
  }

  send(id: string, signal: Signal<unknown> | string, ...[value]: unknown[]): Promise<void> {
    const signalName = typeof signal === "string" ? signal : signal.name;
    const control = this.#run.nextId(`signal ${signalName}`);
    const input = this.#run.host.checked(pack(value), `the signal ${signalName}`);
    const sending = new Operation(this.#run, control, {
      commandType: CommandType.SIGNAL_EXTERNAL_WORKFLOW_EXECUTION,
      signalExternalWorkflowExecutionCommandAttributes: { execution: { workflowId: id }, signalName, input, control },
    });
    sending.inputByteCount = sizeOf(input);
    return sending.promise;
  }

  race(racers: readonly Racer[]): Promise<never> {
    this.#run.checkAccess();
    return race(this.#run, racers) as Promise<never>;
  }

  saga<T>(block: (undo: Undo) => Promise<T>): Promise<T> {
    this.#run.checkAccess();
    return new Saga(this.#run).guard(block);
  }

  onQuery(name: string, handler: (...args: never[]) => unknown): void {
    this.#run.checkAccess();
    this.#run.queries.set(name, handler);
  }

  onUpdate(name: string, handler: unknown, options: { validator?: unknown } = {}): void {
    this.#run.checkAccess();
    checkNames(options, ["validator"]);
    this.#run.ownUpdates().handlers.set(name, { handler: handler as Handler, validator: options.validator as Handler });
  }

  async now(): Promise<Date> {
    this.#run.checkAccess();
    return new Date(await new Step(this.#run, this.#run.stepId("now"), "now", async () => new Date(), {}).promise);
  }

  random(): number {
    return Number.parseInt(this.uuid().slice(-12), 16) / 2 ** 48;
  }

  uuid(): string {
    return uuid5(this.#run.originalId, this.#run.nextId("uuid"));
  }

  patched(name: string): boolean {
    const run = this.#run;
    run.checkAccess();
    const isNew = run.patches.get(name) ?? !run.isReplaying;
    if (isNew && !run.patches.has(name)) {
      // Tools know this form from Temporal's SDKs.
      const marker = { markerName: "core_patch", details: { "patch-data": pack({ id: name }) } };
      run.notes.push({ commandType: CommandType.RECORD_MARKER, recordMarkerCommandAttributes: marker });
    }
    run.patches.set(name, isNew);
    return isNew;
  }

  setAttributes(attributes: Record<string, unknown>): void {
    const run = this.#run;
    run.checkAccess();
    const entries = Object.entries(attributes).map(([name, value]) => [name, put(value ?? null)] as const);
    for (const [name, payload] of entries) {
      if (String(payload.data) === "null") delete run.attributes[name];
      else run.attributes[name] = payload;
    }
    if (run.isReplaying || !entries.length) return;
    run.notes.push({
      commandType: CommandType.UPSERT_WORKFLOW_SEARCH_ATTRIBUTES,
      upsertWorkflowSearchAttributesCommandAttributes: { searchAttributes: { indexedFields: Object.fromEntries(entries) } },
    });
  }

  waitForUpdates(): Promise<void> {
    return this.until(() => !this.#run.updates?.runningCount);
  }

  /** It does not throw, because a `catch` in JavaScript takes everything. */
  continueAsNew(...args: unknown[]): never {
    const run = this.#run;
    run.checkAccess();
    if (run.updates?.runningCount)
      run.refuse("the next run would lack what a running update still changes: first await ctx.waitForUpdates()");
    run.continuation = run.host.checked(pack(...args), "the input of the next run");
    return run.continuation as never;
  }
}
