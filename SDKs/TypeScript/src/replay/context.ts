// What a durable function can do. types.ts describes each member.

import { Cancelled, TimedOut } from "../errors";
import type { Duration, Logger, MapOptions, Schema, StepOptions } from "../options";
import type { Context, Racer, Signal, StepBody, Undo } from "../types";
import type { Model } from "../values/models";
import { reservedRefusal } from "../wire/attributes";
import { milliseconds } from "../wire/durations";
import { COMPARES_HEADER, DELAY_HEADER, JOIN_HEADER } from "../wire/names";
import { checkKey } from "../wire/object-ids";
import { checkNames } from "../wire/settings";
import { put, sizeOf } from "../wire/values";
import { command } from "./commands";
import type { Startable } from "./host";
import { digest, storable, uuid5 } from "./ids";
import { attached } from "./isolation";
import { Batches } from "./maps/batches";
import { planMap } from "./maps/plan";
import { isCallable, PlannedCall, Read } from "./objects/calls";
import type { Holder } from "./objects/holder";
import { type Branch, Operation } from "./operation";
import {
  Activity,
  CANCEL_PREFIX,
  Child,
  checkId,
  checkOptions,
  checkStep,
  delayOf,
  isWithinSaga,
  Step,
  Wait,
} from "./operations";
import { checkTakesContext, innermost, ownerOf } from "./ownership";
import { showProgress } from "./progress";
import { race } from "./races";
import type { Run } from "./run";
import { callerOf } from "./runtime";
import { type BoundUndo, boundStep, openSaga, Saga, sagaFor } from "./saga";
import { type ContextOf, cleanUp } from "./scopes";
import type { DrawKind } from "./seen";
import { scopes } from "./state";
import type { Handler } from "./updates";

const TIMEOUT_REMEDY =
  "the run has a timeout, at which this server would skip the compensations of its saga: upgrade the server, or start the run " +
  "without a timeout, and race the saga against ctx.sleep";

type Options = StepOptions & { schema?: Schema<unknown> };

type ReceiveOptions = { timeout?: Duration; default?: unknown; shared?: boolean };

type Call = Exclude<keyof Context, "id" | "scheduledTime" | "logger" | "isReplaying" | "shouldContinueAsNew">;

/** The calls that return no promise. Like all others, these belong to a block. */
const BLOCK_CALLS: Call[] = ["undo", "undoCall", "throwIfCancelled"];
/** These belong to the run. */
const RUN_CALLS = "onQuery onUpdate random uuid patched deprecatePatch setAttributes setProgress continueAsNew".split(" ");

/** A bundle may have two copies of this package, so the class does not decide. */
function isStartable(fn: unknown): fn is Startable {
  return typeof (fn as Startable | undefined)?.startFields === "function";
}

/** The argument of a saga's block is its context, and also the function `undo` of release 0.5. */
function callable(context: Context, undo: Undo): Context & Undo {
  const holder = (name: string | symbol): object => (name in undo ? undo : context);
  return new Proxy(undo, {
    has: (_, name) => name in holder(name),
    get: (_, name) => Reflect.get(holder(name), name),
    set: (_, name, value) => Reflect.set(holder(name), name, value),
  }) as Context & Undo;
}

class RunContext implements Context {
  readonly #run: Run;
  /** Of its block. The function's own context has none. */
  readonly #scope: Branch | undefined;
  readonly #contextOf: ContextOf = (scope) => newContext(this.#run, scope);
  readonly #bound: Partial<Record<Call, Handler>> = {};

  // Each call first checks that the function itself makes it. It is bound on demand, so that a function can take `{ step }`.
  static {
    // biome-ignore lint/complexity/noThisInStatic: in a bundle of esbuild 0.17, the class has no name yet.
    const { prototype } = this;
    for (const name of Object.getOwnPropertyNames(prototype) as Call[]) {
      const method: Handler | undefined = Object.getOwnPropertyDescriptor(prototype, name)?.value;
      if (!method || method === prototype.constructor) continue;
      const isOwned = !RUN_CALLS.includes(name);
      const waits = isOwned && !BLOCK_CALLS.includes(name);
      Object.defineProperty(prototype, name, {
        get(this: RunContext): Handler | undefined {
          this.#bound[name] ??= (...args) =>
            (waits ? this.#run.denial() : this.#run.checkAccess()) ??
            (isOwned ? this.#callAsOwner(name, method, args) : method.apply(this, args));
          return this.#bound[name];
        },
        set(this: RunContext, replacement: Handler): void {
          this.#bound[name] = replacement;
        },
      });
    }
  }

  constructor(run: Run, scope?: Branch) {
    this.#run = run;
    this.#scope = scope;
  }

  /** Within the method, `run.scope()` is the owner of the call. */
  #callAsOwner(name: Call, method: Handler, args: unknown[]): unknown {
    const owner = ownerOf(this.#run, this.#scope, name, args[0]);
    return owner === this.#run.scope() ? method.apply(this, args) : scopes.run(owner, () => method.apply(this, args));
  }

  get id(): string {
    return this.#run.workflowId;
  }

  get scheduledTime(): Date | undefined {
    const time = this.#run.scheduledMilliseconds;
    return time === undefined ? undefined : new Date(time);
  }

  get logger(): Logger {
    return this.#run.logger;
  }

  get isReplaying(): boolean {
    return this.#run.askIfReplaying();
  }

  get shouldContinueAsNew(): boolean {
    return this.#run.seemsLong && !this.#run.updates?.runningCount;
  }

  step(name: string, body: StepBody, options?: Options & { undo?: BoundUndo }): Promise<never> {
    const run = this.#run;
    if (options && "undo" in options) {
      const { undo, ...others } = options;
      return undo === undefined ? this.step(name, body, others) : boundStep(run, this.#scope, name, body, others, undo).promise;
    }
    checkStep(run, name, body, options);
    const identity = run.identify(run.recordedName(name, options), options?.id);
    run.offerKey(identity);
    const step = new Step(run, identity, name, body, options ?? {});
    step.schema = options?.schema;
    return step.promise;
  }

  activity(name: string, args: unknown[], options: Options = {}): Promise<never> {
    const run: Run = this.#run;
    if (options.id !== undefined)
      run.refuse(`the activity ${name} has no idempotency key, and so takes no id: pass that as an argument`);
    checkOptions(options);
    if ((options.queue ?? run.queue) === run.queue)
      run.refuse(`Temporal's workers have their own queue: give ${name} the option queue`);
    const input = run.store(args, `the input of ${name}`);
    const activity = new Activity(run, run.identify(run.recordedName(name, options)).place, name, options, input);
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
    if (isCallable(fn)) {
      const call = new PlannedCall(run, fn, args, isAwaited ? "await" : "start").begin();
      if (run.sagas.size) openSaga(run.scope())?.lastCalls.set(fn.objectId, call);
      return call.promise;
    }
    if (!isStartable(fn))
      run.refuse("a child is what app.function or app.remote returns, or method.of(key): run other code with ctx.step");
    return this.#beginFunction(run.asRecorded(fn, "child"), args, isAwaited);
  }

  #beginFunction(fn: Startable, args: unknown[], isAwaited: boolean): Promise<never> {
    const run: Run = this.#run;
    const control = run.nextId(`child ${fn.name}`);
    // The parent's own id would grow with each generation. A reset starts a child with a generated id again.
    const { id = `${fn.name}-${uuid5(run.originalId, control)}`, reuse = !fn.chosen.id, join, delay } = fn.chosen;
    if (fn.chosen.signal ?? fn.chosen.signalId) run.refuse("a child cannot start with a signal: call ctx.send after its start");
    if (join && (reuse || !fn.chosen.id))
      run.refuse(`the option join gets the run that has the id of ${fn.name}: give the option id, and not the option reuse`);
    if (delay)
      run.require("delaysChildren", `this server cannot delay the child ${fn.name}: upgrade it, or let the child sleep first`);
    const input = run.store(args, `the input of ${fn.name}`);
    const header = run.headerFor(
      run.nextId(`keys ${fn.name} ${fn.chosen.id ?? ""} ${digest(input)}`),
      Boolean(fn.body),
      isAwaited,
    );
    if (delay) header.fields[DELAY_HEADER] = delayOf(delay);
    if (join) header.fields[JOIN_HEADER] = put("allowed");
    if (join && run.rules.comparesFirstInputs) header.fields[COMPARES_HEADER] = put(undefined);
    return new Child(run, control, isAwaited, { ...fn.startFields(id, input, reuse, run.childKey(fn, args)), header }).promise;
  }

  map(fn: unknown, items: Iterable<unknown>, options: MapOptions<never>): Promise<never> {
    const run: Run = this.#run;
    if (isCallable(fn)) run.refuse(`ctx.map cannot run the method ${fn.name}: map a function that calls it with ctx.child`);
    if (!isStartable(fn))
      run.refuse("ctx.map runs a durable function for each item: declare one with app.function, and call ctx.step there");
    return new Batches(run, planMap(run, run.asRecorded(fn, "map"), items, options)).open();
  }

  read(objects: unknown, key: string): Promise<never> {
    const { model = this.#run.refuse("ctx.read needs what app.object or app.remoteObject returns") }: { model?: Model } =
      Object(objects);
    checkKey(model.name, key);
    return new Read(this.#run, model.under(this.#run.rules), key).promise;
  }

  sleep(span: Duration): Promise<void> {
    return new Wait(this.#run, "sleep", callerOf(this.sleep), milliseconds(span)).promise;
  }

  until(condition: () => boolean): Promise<void> {
    return this.#until(attached(condition), callerOf(this.until));
  }

  #until(condition: () => boolean, line: () => string): Promise<void> {
    const wait = new Wait(this.#run, "condition", line);
    wait.poll = () => this.#run.inspect(condition) && wait.end();
    this.#run.polled.add(wait);
    return wait.promise;
  }

  receive(signal: Signal<unknown> | string, options: ReceiveOptions = {}): Promise<never> {
    const run = this.#run;
    const { name, schema }: Signal<unknown> = typeof signal === "string" ? { name: signal } : signal;
    checkNames(options, ["timeout", "default", "shared"]);
    const span = options.timeout === undefined ? undefined : milliseconds(options.timeout);
    // A stack trace is costly, and nobody sees the line of a wait that ends at once.
    const endsAtOnce = !schema && !run.polled.size && run.signals.has(name);
    const wait = new Wait(run, `receive ${name}`, endsAtOnce ? () => "" : callerOf(this.receive), span);
    wait.signalName = name;
    wait.isShared = options.shared === true;
    wait.schema = schema;
    wait.expire = () =>
      wait.end(options.default, !("default" in options) && new TimedOut(`the signal '${name}' has not arrived in time`));
    wait.poll = () => run.signals.offer(name, wait);
    run.signals.hasNewWait = true;
    run.polled.add(wait);
    return wait.promise;
  }

  send(id: string, signal: Signal<unknown> | string, ...[value]: unknown[]): Promise<void> {
    const signalName = typeof signal === "string" ? signal : signal.name;
    const control = this.#run.nextId(`signal ${signalName}`);
    const input = this.#run.store([value], `the signal ${signalName}`);
    const attributes = { execution: { workflowId: id }, signalName, input, control };
    const sending = new Operation(this.#run, control, command("signalExternalWorkflowExecution", attributes));
    sending.inputByteCount = sizeOf(input);
    return sending.promise;
  }

  cancel(id: string): Promise<void> {
    if (typeof id !== "string" || !id || id === this.id)
      this.#run.refuse(`ctx.cancel needs the id of another run, and has got '${id}': to end this one, return or throw Failed`);
    const control = storable(this.#run.nextId(CANCEL_PREFIX + id));
    return new Operation(this.#run, control, command("requestCancelExternalWorkflowExecution", { workflowId: id, control }))
      .promise;
  }

  race(racers: readonly Racer[]): Promise<never> {
    return race(this.#run, racers, this.#contextOf) as Promise<never>;
  }

  saga<T>(block: (ctx: Context & Undo) => Promise<T>): Promise<T> {
    const run = this.#run;
    checkTakesContext(run, block, "ctx.saga(async (ctx) => …)");
    if (run.rules.hasSafeEnds && run.hasTimeout) run.require("compensatesTimeouts", TIMEOUT_REMEDY);
    if (run.rules.hasSafeEnds && run.outcome) run.abandonSagas();
    const saga = new Saga(run, run.scope());
    return saga.guard((undo) => block(callable(this.#contextOf(saga), undo)));
  }

  undo(name: string, body: StepBody, options: StepOptions = {}): void {
    checkStep(this.#run, name, body, options);
    if (!this.#scope?.isClosed() || this.#run.isSpared())
      sagaFor(this.#run, this.#scope, `ctx.undo("${name}")`).add(name, body, options);
  }

  undoCall(fn: unknown, ...args: unknown[]): void {
    const run: Run = this.#run;
    if (!isCallable(fn)) run.refuse("ctx.undoCall needs a method with its key, as in ctx.undoCall(add.of(key), cents)");
    sagaFor(run, this.#scope, `ctx.undoCall(${fn.name})`).addCall(fn.objectId, new PlannedCall(run, fn, args, "undo"));
  }

  cleanUp<T>(block: (ctx: Context) => Promise<T>): Promise<T> {
    return cleanUp(this.#run, block, this.#contextOf);
  }

  throwIfCancelled(): void {
    const scope = this.#run.scope();
    if (!(scope ? scope.isCancelled || scope.isCancelledAbove() : this.#run.isCancelRequested)) return;
    (scope ?? this.#run).noteCancelled();
    this.#run.noteTold(scope);
    throw new Cancelled("the work was cancelled");
  }

  onQuery(name: string, handler: unknown): void {
    this.#run.queries.set(name, attached(handler as Handler));
  }

  onUpdate(name: string, handler: unknown, options: { validator?: unknown; context?: boolean } = {}): void {
    const [run, given] = [this.#run, handler as Handler];
    checkNames(options, ["validator", "context"]);
    const call: Handler = options.context ? (...args) => given(newContext(run, run.scope()), ...args) : given;
    run.ownUpdates().register(name, innermost(run, this.#scope), call, options.validator as Handler);
  }

  async now(): Promise<Date> {
    const step = new Step(this.#run, this.#run.identify("now", undefined, true), "now", async () => new Date().toISOString(), {});
    step.isClock = true;
    return new Date(await step.promise);
  }

  random(): number {
    return Number.parseInt(this.#draw("r").slice(-12), 16) / 2 ** 48;
  }

  uuid(): string {
    return this.#draw("u");
  }

  /** Unchanged code draws the same values in all formats, so a reset to the first workflow task keeps them. */
  #draw(kind: DrawKind): string {
    const run = this.#run;
    return uuid5(run.originalId, run.seen ? `uuid-${run.seen.draw(kind, run.isReplaying)}` : run.nextId("uuid"));
  }

  patched(name: string, options?: { step: string; id?: StepOptions["id"] }): boolean {
    const run: Run = this.#run;
    if (!options) return run.patches.ask({ id: name });
    checkNames(options, ["step", "id"]);
    const { step, id } = options;
    if (!step || typeof step !== "string") run.refuse(`the patch '${name}' needs the name of its step, as in { step: "mail" }`);
    checkId(run, step, id);
    const stepId = id === undefined ? null : storable(String(id));
    return run.patches.askWithStep(name, run.countedName(step), stepId, run.firstUnreached(step, id) !== undefined);
  }

  deprecatePatch(name: string): void {
    this.#run.patches.deprecate(name);
  }

  setAttributes(attributes: Record<string, unknown>): void {
    const run = this.#run;
    // Programs of release 0.5 may set the other reserved names, which change nothing about a run.
    const refusal = reservedRefusal(
      Object.keys(attributes).filter((name) => run.rules.checksChanges || name.startsWith("Raftoral")),
    );
    if (refusal && !run.isReplaying) run.refuse(refusal);
    const entries = Object.entries(attributes).map(([name, value]) => [name, put(value ?? null)] as const);
    for (const [name, payload] of entries) {
      if (String(payload.data) === "null") delete run.attributes[name];
      else run.attributes[name] = payload;
    }
    if (run.isReplaying || !entries.length) return;
    run.notes.push(
      command("upsertWorkflowSearchAttributes", { searchAttributes: { indexedFields: Object.fromEntries(entries) } }),
    );
  }

  setProgress(progress: unknown): void {
    showProgress(this.#run, progress);
  }

  waitForUpdates(): Promise<void> {
    return this.#until(() => !this.#run.updates?.runningCount, callerOf(this.waitForUpdates));
  }

  /** It does not throw, because a `catch` in JavaScript takes everything. */
  continueAsNew(...args: unknown[]): never {
    const run = this.#run;
    if (run.holder) run.refuse("a method cannot continue as new: start the next call with ctx.startChild, and return");
    if (run.updates?.runningCount)
      run.refuse("the next run would lack what a running update still changes: first await ctx.waitForUpdates()");
    if (run.rules.hasSafeEnds && (isWithinSaga(this.#scope) || isWithinSaga(run.scope())))
      run.refuse("the next run could not compensate the steps of this saga: call ctx.continueAsNew after the saga has ended");
    run.nextKey = run.keyOf(run.host.app.definition(run.name), args);
    run.continuation = run.store(args, "the input of the next run");
    return run.continuation as never;
  }
}

class MethodContext extends RunContext {
  readonly #holder: Holder;
  readonly key: string;
  readonly clear: () => void;

  constructor(run: Run, holder: Holder, scope?: Branch) {
    super(run, scope);
    this.#holder = holder;
    this.key = holder.key;
    this.clear = () => {
      run.checkAccess();
      holder.clear();
    };
  }

  get state(): unknown {
    return this.#holder.state;
  }

  set state(value: unknown) {
    this.#holder.state = value;
  }
}

export function newContext(run: Run, scope?: Branch): Context {
  return run.holder ? new MethodContext(run, run.holder, scope) : new RunContext(run, scope);
}
