// The state of one run in a worker: its open operations, and the commands that its history lacks.

import type { App } from "../app";
import { Cancelled, intended, UsageError } from "../errors";
import type { Logger, StepOptions } from "../options";
import type { Context } from "../types";
import { KEYS_HEADER, SIGNALS_HEADER, TRACE_HEADER } from "../wire/codec";
import { failureOf } from "../wire/failures";
import { decode, encode, type Init } from "../wire/protobuf";
import * as api from "../wire/schema";
import { pack, put, take, validated } from "../wire/values";
import { digest, type Moment, type StepID, StepIDs, uuid5 } from "./ids";
import { blocked } from "./isolation";
import { checkOptions, type Operation, type Wait } from "./operations";
import { type Compensation, unclearUndo } from "./saga";
import { currentScope, type Scope } from "./scopes";
import { Updates } from "./updates";

// Waits that end between two events. A function that has more is in a busy loop.
const ROUND_COUNT_MAX = 100_000;
const IO_REMEDY =
  "a durable function runs again after a restart, so it must await only its context: move I/O and timers into a step";

/** What a run needs of its worker. */
export interface Host {
  readonly app: App;
  readonly logger: Logger;
  checked(packed: api.Payloads, what: string): api.Payloads;
}

export class Run {
  /** Its keys derive from this: the run that resets and repairs have started from, or what its parent or predecessor has chosen. */
  originalId = "";
  queue = "";
  /** The history format and the strictness with which the run began. */
  rules: { readonly format: number; readonly isStrict: boolean } = { format: 1, isStrict: false };
  header?: api.Header;
  readonly open = new Map<string, Operation>();
  readonly unsent = new Set<Operation>();
  readonly unwanted = new Set<Operation>();
  readonly recorded = new Map<number, Operation>();
  readonly polled = new Set<Wait>();
  /** Each with the function that abandons its block. */
  readonly sagas = new Map<Scope, () => void>();
  /** The compensations of this moment that no step has followed yet. */
  undos: Compensation[] = [];
  /** Commands that nothing waits for: patches and search attributes. */
  notes: Init<api.Command>[] = [];
  readonly signals = new Map<string, api.Payload[]>();
  readonly queries = new Map<string, (...args: never[]) => unknown>();
  readonly patches = new Map<string, boolean>();
  /** The search attributes that the next run inherits. */
  readonly attributes: Record<string, api.Payload> = {};
  updates?: Updates;
  moment: Moment = { first: 0, last: 0 };
  /** How the function has ended. */
  outcome?: { value: unknown } | { error: unknown };
  /** The arguments of the next run. */
  continuation?: api.Payloads;
  /** Fails the workflow task, also if the code has caught it. */
  mistake?: unknown;
  isAwake = false;
  isReplaying = false;
  isCancelRequested = false;
  /** The server's advice to continue as new: in the last workflow task that has started, and as the code sees it. */
  isLong = false;
  seemsLong = false;
  /** The last event that it has read, apart from those of a workflow task that the server may discard. */
  readId = 0;
  private isActive = false;
  private isReadOnly = false;
  readonly stepIds = new StepIDs();
  private readonly counts: Record<string, number> = {};
  private readonly chores: { isDue: () => boolean; act: () => void }[] = [];

  /** A copy only answers queries and supplies the bodies of steps. */
  constructor(
    readonly host: Host,
    readonly workflowId: string,
    readonly isCopy = false,
  ) {}

  start(started: api.WorkflowExecutionStartedEventAttributes, context: Context): void {
    const { body, declared } = this.host.app.definition(started.workflowType.name);
    const { [TRACE_HEADER]: trace, [SIGNALS_HEADER]: carried, [KEYS_HEADER]: keys } = started.header.fields;
    // A retry, a cron schedule and a copied start repeat the headers of another run.
    const isFresh = started.initiator <= api.ContinueAsNewInitiator.WORKFLOW;
    const isOwn = isFresh && (started.continuedExecutionRunId || started.parentInitiatedEventId);
    this.originalId = isOwn && keys ? String(take(keys)) : started.originalExecutionRunId;
    this.queue = started.taskQueue.name;
    if (trace) this.header = { fields: { [TRACE_HEADER]: trace } };
    if (isOwn && carried) {
      const [names, ...payloads] = decode("Payloads", carried.data).payloads;
      for (const [index, name] of (take(names) as string[]).entries()) this.addSignal(name, payloads[index]);
    }
    const args = started.input.payloads.map(take);
    const main = async (): Promise<void> => {
      try {
        if (declared.schema) args[0] = await validated(args[0], declared.schema, "the input");
        this.finish({ value: await body?.(context, ...args) });
      } catch (error) {
        this.finish({ error });
      }
    };
    this.wake();
    main();
  }

  private finish(outcome: NonNullable<Run["outcome"]>): void {
    if (!this.isActive) this.mistake ??= new UsageError(IO_REMEDY, { cause: "error" in outcome ? outcome.error : undefined });
    this.outcome ??= outcome;
    if (!this.sagas.size && !this.updates) return;
    // A branch that the function leaves behind within a saga compensates before the run ends.
    this.until(() => !this.updates?.areWorking()).then(() => {
      for (const abandon of this.sagas.values()) abandon();
    });
  }

  addSignal(name: string, payload = put(undefined)): void {
    if (!this.signals.get(name)?.push(payload)) this.signals.set(name, [payload]);
  }

  /** Says that the code is about to continue. */
  wake(cause = this.moment): void {
    const number = this.moment.last + 1;
    this.moment = { first: number, last: number, cause };
    this.isAwake = this.isActive = true;
    if (this.undos.length) this.dropUndos();
  }

  /** If a compensation visibly needs the key of a step and has none, the run stops before any step has acted. */
  dropUndos(): void {
    const needy = this.undos.splice(0).find(({ undone, body }) => !undone && String(body).includes("undoneKey"));
    if (needy) this.mistake ??= unclearUndo(needy.id.id);
  }

  /** Says that the code continues after all that it has begun since `start`. */
  join(start: Moment): void {
    this.moment = { first: start.first, last: this.moment.last, cause: start.cause };
  }

  whenBlocked(act: () => void): void {
    this.chores.push({ isDue: () => true, act });
  }

  /** Resolves when the code is blocked and the condition holds. That precedes the delivery of further signals. */
  until(isDue: () => boolean): Promise<void> {
    return new Promise((act) => this.chores.push({ isDue, act }));
  }

  /** Runs the code until it is blocked, and ends one wait at a time until none is due. */
  async settle(): Promise<void> {
    try {
      for (let round = 0; this.isAwake && !this.mistake; round++) {
        if (round > ROUND_COUNT_MAX)
          this.refuse("the function is in a loop that waits for nothing: throw Cancelled again, or sleep");
        await blocked();
        this.isAwake = false;
        this.advance();
      }
    } finally {
      this.isActive = false;
    }
    if (this.mistake) throw this.mistake;
  }

  private advance(): void {
    const index = this.chores.findIndex((chore) => chore.isDue());
    if (index >= 0) {
      this.wake();
      this.chores.splice(index, 1)[0].act();
    }
    // Waits that the function has left behind must not take the signals of the next run.
    for (const wait of this.outcome ? [] : this.polled) {
      if (this.isAwake) return;
      wait.poll?.();
    }
    if (this.isAwake || this.outcome || this.open.size) return;
    // Only a handler of updates could still resolve the promise that the function awaits.
    if (!this.updates?.handlers.size) this.refuse(IO_REMEDY);
    if (this.isCancelRequested) {
      this.wake();
      this.finish({ error: new Cancelled() });
    }
  }

  /** One at a time, so that each branch continues in a moment of its own. */
  cancelAll(operations: Iterable<Operation>): void {
    for (const operation of operations) this.whenBlocked(() => operation.cancel());
  }

  /** Calls a query, a validator or a condition. */
  inspect(read: (...args: never[]) => unknown, packed?: api.Payloads): unknown {
    this.isReadOnly = true;
    try {
      const result = read(...((packed?.payloads.map(take) ?? []) as never[]));
      return result instanceof Promise
        ? this.refuse("a query, a validator or a condition cannot wait: remove its `async`")
        : result;
    } finally {
      this.isReadOnly = false;
    }
  }

  refuse(message: string): never {
    const error = new UsageError(message);
    if (!this.isReadOnly) this.mistake ??= error;
    throw error;
  }

  checkAccess(): void {
    if (this.isReadOnly) this.refuse("a query, a validator or a condition can only read: use an update handler instead");
    if (this.isActive) return;
    throw new UsageError(
      "only the function itself can use its context, and it must await nothing else: begin no step within a step",
    );
  }

  checkStep(name: string, body: unknown, options?: StepOptions): void {
    this.checkAccess();
    if (!name || typeof name !== "string" || typeof body !== "function") {
      this.refuse('a step needs a name and a function, as in ctx.step("charge", () => charge(order))');
    }
    if (options) checkOptions(options);
  }

  /** For operations other than steps. Their ids have no `#`, so they clash with none. */
  nextId(name: string): string {
    this.checkAccess();
    this.counts[name] = (this.counts[name] ?? 0) + 1;
    return `${name}-${this.counts[name]}`;
  }

  /** The steps of an update are counted apart, because updates overlap. */
  stepId(name: string): StepID {
    const updateId = currentScope(this)?.updateId;
    return this.stepIds.next(updateId ? `${updateId}/${name}` : name, this.moment);
  }

  ownUpdates(): Updates {
    this.updates ??= new Updates(this);
    return this.updates;
  }

  answer({ queryType, queryArgs }: api.WorkflowQuery): api.Payloads {
    const handler = this.queries.get(queryType);
    if (!handler) throw new UsageError(`the function has no query '${queryType}' now, but [${[...this.queries.keys()]}]`);
    return this.host.checked(pack(this.inspect(handler, queryArgs)), "the answer");
  }

  /** None while the function or a saga runs, or an update waits for its work. Throws the function's bug. */
  closingCommand(): Init<api.Command> | undefined {
    if (this.mistake) throw this.mistake;
    const closing = this.outcome && this.commandFor(this.outcome);
    return this.sagas.size || this.updates?.areWorking() ? undefined : closing;
  }

  private commandFor(outcome: NonNullable<Run["outcome"]>): Init<api.Command> {
    const cancellation = { commandType: api.CommandType.CANCEL_WORKFLOW_EXECUTION, cancelWorkflowExecutionCommandAttributes: {} };
    if ("value" in outcome) {
      if (this.continuation && outcome.value !== this.continuation)
        this.refuse("the function has to return ctx.continueAsNew(…)");
      // A request to cancel does not pass to the next run.
      if (this.continuation) return this.isCancelRequested ? cancellation : this.nextRun(this.continuation);
      const result = this.host.checked(pack(outcome.value), "the result");
      return { commandType: api.CommandType.COMPLETE_WORKFLOW_EXECUTION, completeWorkflowExecutionCommandAttributes: { result } };
    }
    const cause = intended(outcome.error);
    if (!cause) throw outcome.error;
    if (cause instanceof Cancelled) {
      return this.isCancelRequested
        ? cancellation
        : this.refuse(`${cause.message} by a race or a saga: do not await it afterwards`);
    }
    return {
      commandType: api.CommandType.FAIL_WORKFLOW_EXECUTION,
      failWorkflowExecutionCommandAttributes: { failure: failureOf(cause) },
    };
  }

  /** For a child or the next run. If a reset or a restore starts that again under this name, it has the same keys. */
  headerFor(name: string): api.Header {
    return { fields: { ...this.header?.fields, [KEYS_HEADER]: put(uuid5(this.originalId, name)) } };
  }

  private nextRun(input: api.Payloads): Init<api.Command> {
    const { fields } = this.headerFor(`next ${this.stepIds.count} ${digest(input)}`);
    const names = [...this.signals].flatMap(([name, payloads]) => payloads.map(() => name));
    if (names.length) {
      const carried = this.host.checked(
        { payloads: [put(names), ...this.signals.values()].flat() },
        "the list of unread signals",
      );
      fields[SIGNALS_HEADER] = put(encode("Payloads", carried));
    }
    return {
      commandType: api.CommandType.CONTINUE_AS_NEW_WORKFLOW_EXECUTION,
      continueAsNewWorkflowExecutionCommandAttributes: {
        input,
        header: { fields },
        searchAttributes: { indexedFields: this.attributes },
      },
    };
  }
}
