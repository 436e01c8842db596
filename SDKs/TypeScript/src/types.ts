// What functions, steps and callers can do.

import type { Attempt, CallOptions, Duration, Logger, MapOptions, Schema, Signal, StartOptions, StepOptions } from "./options";
import type { PageOptions, RunDescription, RunFilter, RunInfo, RunPage, ScheduleHandle, Status } from "./runs";
import type { Carried, Stored } from "./stored";

export type { Attempt, Signal, Stored };

declare global {
  interface SymbolConstructor {
    readonly asyncDispose: unique symbol;
  }
}

/** The value that a sender has to give. */
export type SignalValue<S> =
  S extends Signal<unknown, infer T> ? (undefined extends T ? [value?: T] : [value: T]) : [value?: unknown];

export type StepBody<T = unknown> = (attempt: Attempt) => T | PromiseLike<T>;

/** Registers a compensation. Call it before the step, because a failed step may have acted. */
export type Undo = (name: string, body: StepBody, options?: StepOptions) => void;

/** The option that binds a compensation to its step, within a saga. The compensation inherits the `id`. */
interface Undoable<T> {
  /** The compensation, run after the step's last attempt. Even without a `result` the step may have acted: use `undoneKey`. */
  undo?: (attempt: Attempt, result: T | undefined) => unknown;
}

/** A call of the context, or a branch that makes several on the context that it gets. */
export type Racer = Promise<unknown> | ((ctx: Context) => Promise<unknown>);
export type Winner<T> = Awaited<T extends (ctx: Context) => infer Result ? Result : T>;

/**
 * The first argument of a durable function. The function may await only context calls, and promises derived from them.
 * Each block gets a context of its own, and an operation belongs to the context on which it is called.
 */
export interface Context {
  /** The id under which the run was started. */
  readonly id: string;
  /** The time for which a schedule has started the run, however late it runs. It stays through `continueAsNew`. A child has none. */
  readonly scheduledTime: Date | undefined;
  /** A logger that is silent during replay. */
  readonly logger: Logger;
  /** Whether the code repeats what it has done before. Use it only to silence logs and metrics, and never to choose a step. */
  readonly isReplaying: boolean;
  /** Whether the history has become long, and no update is running. */
  readonly shouldContinueAsNew: boolean;

  /**
   * Runs `body` with retries, and returns its stored result or throws `StepFailed`. Use `key` to make its effects idempotent,
   * and give the steps of a loop ids: `ctx.step("charge", ({ key }) => charge(invoice, key), { id: invoice.number })`.
   * The function's return waits for it, even if nothing awaits it.
   */
  step<T>(name: string, body: StepBody, options: StepOptions & Undoable<T> & { schema: Schema<T> }): Promise<T>;
  step<T>(name: string, body: StepBody<T>, options?: StepOptions & Undoable<Stored<T>>): Promise<Stored<T>>;
  /** Runs an activity of a Temporal worker. */
  activity<T = unknown>(
    name: string,
    args: unknown[],
    options: Omit<StepOptions, "id"> & { queue: string; schema?: Schema<T> },
  ): Promise<T>;
  /** Calls an object. If the call completes despite a cancellation, it returns, and the next wait throws `Cancelled`. */
  child<A extends unknown[], R>(fn: BoundMethod<A, R>, ...args: A): Promise<R>;
  /** Runs another function with its own history. Throws `RunFailed`. */
  child<A extends unknown[], R>(fn: DurableFunction<A, R>, ...args: A): Promise<R>;
  /** Starts a call that outlives this run, and returns its workflow id. A method may start a call of its own key. */
  startChild<A extends unknown[]>(fn: BoundMethod<A, unknown>, ...args: A): Promise<string>;
  /** Starts a run that outlives this one, and returns its id. */
  startChild<A extends unknown[]>(fn: DurableFunction<A, unknown>, ...args: A): Promise<string>;
  /**
   * Runs `fn` as a child for each of up to 250,000 items, at most `limit` (1 to 1,000) at a time, and returns the results in
   * order. Throws the `RunFailed` of the first item that fails, once no item is running.
   */
  map<T, R>(fn: DurableFunction<[item: T], R>, items: Iterable<T>, options: MapOptions<T>): Promise<R[]>;
  /** Returns the last stored state of a key. It is a step, so a replay gets the same state. */
  read<S>(objects: ObjectClass<S> | RemoteObject<S>, key: string): Promise<S>;

  sleep(span: Duration): Promise<void>;
  /** Waits until handlers or other branches have made the condition true. */
  until(condition: () => boolean): Promise<void>;
  /**
   * Takes the oldest signal of this name. After `timeout` it returns `default`, or throws `TimedOut`.
   * Two open waits for one name stall the run, unless both are `shared`. Each signal then goes to the oldest of them.
   */
  receive<T, D>(
    signal: Signal<T, unknown> | string,
    options: { timeout: Duration; default: D; shared?: boolean },
  ): Promise<T | D>;
  receive<T>(signal: Signal<T, unknown> | string, options?: { timeout?: Duration; default?: T; shared?: boolean }): Promise<T>;
  /** Sends a signal to the run with this id. Throws `StepFailed` if none is running. */
  send<S extends Signal<unknown> | string>(id: string, signal: S, ...value: SignalValue<S>): Promise<void>;
  /** Asks the run with this id to cancel, and does not wait for its end. Throws `StepFailed` if there is no such run, unless it is a call. */
  cancel(id: string): Promise<void>;
  /**
   * As `Promise.race`, but it cancels the losers, and waits until their work has ended.
   * A loser wins after all if its call of an object completes in spite of that, and it then returns.
   */
  race<T extends readonly Racer[]>(racers: T): Promise<Winner<T[number]>>;
  /** Runs the compensations in reverse order if `block` fails or is cancelled. */
  saga<T>(block: (ctx: Context & Undo) => Promise<T>): Promise<T>;
  /** Registers a compensation with the saga of this context. Call it before the work, which may act and then fail. */
  undo(name: string, body: StepBody, options?: StepOptions): void;
  /** Registers a call as a compensation. Call it after the awaited call that it undoes, because a failed call changes nothing. */
  undoCall<A extends unknown[]>(fn: BoundMethod<A, unknown>, ...args: A): void;
  /** Runs `block` although this context is cancelled. No cancellation reaches it, and races and sagas wait for it. */
  cleanUp<T>(block: (ctx: Context) => Promise<T>): Promise<T>;
  /**
   * Throws `Cancelled` if the run is cancelled, or this block has lost its race or failed. Call it after a `catch`, and before
   * queued work: an operation that a cancelled context skips is otherwise reported, because it may be a clean-up.
   */
  throwIfCancelled(): void;

  /** Registers a handler for `Handle.query`. It must not change state, and still responds after the run has ended. */
  onQuery<A extends unknown[] = never[]>(name: string, handler: ((...args: A) => unknown) & Carried<A>): void;
  /** The handler gets a context of its own before the arguments. It needs that to run steps or to wait. */
  onUpdate<A extends unknown[]>(
    name: string,
    handler: ((ctx: Context, ...args: A) => unknown) & Carried<A>,
    options: { context: true; validator?: (...args: A) => unknown },
  ): void;
  /** Registers an update handler. If the validator throws or returns false, the update is rejected and not recorded. */
  onUpdate<A extends unknown[]>(
    name: string,
    handler: ((...args: A) => unknown) & Carried<A>,
    options?: { validator?: (...args: A) => unknown },
  ): void;

  /** Waits until no handler of an update is running. */
  waitForUpdates(): Promise<void>;

  /** The time of the server. It is a step, so a replay gets the same time. */
  now(): Promise<Date>;
  /** A random number in [0, 1) that is the same on replay. Not for secrets: it can be computed from the history. */
  random(): number;
  uuid(): string;
  /**
   * Guards a code change: false if the run passed this point before the patch existed.
   *
   * `step` names a step that only the new branch has, and `id` is its id, if it has one. The patch is then also true if the history
   * has that step and the code has not reached it, as for runs that passed the change without a patch. Each such call decides anew.
   */
  patched(name: string, options?: { step: string; id?: StepOptions["id"] }): boolean;
  /** Replaces `patched` once only the new branch remains. A run that has taken the old one stalls. */
  deprecatePatch(name: string): void;
  /** Sets search attributes. `null` removes one. */
  setAttributes(attributes: Record<string, string | number | boolean | Date | string[] | null>): void;
  /** Shows up to 2 KiB of JSON to lists and handles, without a worker. `null` removes it. */
  setProgress(progress: unknown): void;
  /** `return ctx.continueAsNew(…)` begins the function again with an empty history. Unread signals pass to the new run. Not within a saga. */
  continueAsNew(...args: unknown[]): never;
}

export interface DurableFunction<A extends unknown[], R> {
  readonly name: string;
  /** Returns the function with options for `start` or `Context.child`: `buy.options({ id: "order-7" }).start(order)`. */
  options<T>(options: StartOptions<T>): DurableFunction<A, R>;
  /**
   * Starts a run and returns its handle once it is stored. A repetition with the same id returns the first run.
   * Throws `IdInUse` if the id stands for another function or input, or for a removed run.
   */
  start(...args: A): Promise<Handle<R>>;
  /** Returns a handle for the run with this id, which any process may have started. Does not check that it exists. */
  handle(id: string): Handle<R>;
  /** Yields the newest run of each id: open runs first, and the latest first. */
  list(filter?: RunFilter): AsyncIterableIterator<RunInfo>;
  /** Returns one page of `list`. */
  page(options?: PageOptions): Promise<RunPage>;
  count(filter?: RunFilter): Promise<number>;
  /**
   * Starts runs with these arguments by a cron expression or at an interval: `report.schedule("ada", "0 9 * * *", "ada")`.
   * It replaces a schedule with this id, but keeps its pause. Throws `UsageError` if that belongs to another function.
   */
  schedule(id: string, when: string | number, ...args: A): Promise<ScheduleHandle>;
  /** Returns a handle for the schedule with this id. Does not check that it exists. */
  scheduleHandle(id: string): ScheduleHandle;
}

/** The first argument of a method. The contexts of its blocks have the same state. */
export interface ObjectContext<S> extends Context {
  readonly key: string;
  /** It is stored with the result, and only if the method returns. It may have 1 MiB. Steps and queries may only read it. */
  state: S;
  /** Makes `state` that of a new key. Unless the method changes it again, the key then has no stored state. */
  clear(): void;
  saga<T>(block: (ctx: ObjectContext<S> & Undo) => Promise<T>): Promise<T>;
  cleanUp<T>(block: (ctx: ObjectContext<S>) => Promise<T>): Promise<T>;
}

/** Durable state for each key, with one call at a time. */
export interface ObjectClass<S> {
  readonly name: string;
  /** Declares a method: `accounts.method("add", async (ctx, cents: number) => (ctx.state.cents += cents))`. */
  method<A extends unknown[], R>(
    name: string,
    body: ((ctx: ObjectContext<S>, ...args: A) => Promise<R>) & Carried<A>,
  ): Method<{ [K in keyof A]: Stored<A[K]> }, Stored<R>>;
  /** A client refuses an argument that does not fit `schema`. A call that has got one waits for a worker that can take it. */
  method<T, Input, R>(
    name: string,
    body: (ctx: ObjectContext<S>, input: T) => Promise<R>,
    options: { schema: Schema<T, Input> },
  ): Method<[input: Input], Stored<R>>;
  /** Returns the last stored state, or a new one. It needs no worker, and waits for no call. */
  read(key: string): Promise<S>;
  /** Yields the keys that have a stored state. */
  keys(options?: { prefix?: string }): AsyncIterableIterator<string>;
}

/** A class of objects that another app runs. */
export interface RemoteObject<S> extends Omit<ObjectClass<S>, "method"> {
  /** Declares one of its methods: `accounts.remoteMethod<[cents: number], number>("add")`. */
  remoteMethod<A extends unknown[] = unknown[], R = unknown>(name: string): Method<A, R>;
}

export interface Method<A extends unknown[], R> {
  readonly name: string;
  /** Chooses the object. Throws `UsageError` unless the key has 1 to 256 bytes of UTF-8, without U+0000. */
  of(key: string): BoundMethod<A, R>;
}

/** A method of one object. A function passes it to `Context.child` or `Context.startChild`. */
export interface BoundMethod<A extends unknown[], R> {
  readonly name: string;
  /** Returns the method with options for its call: `add.of("ada").options({ id: "pay-7" }).call(5)`. */
  options(options: CallOptions): BoundMethod<A, R>;
  /** Starts a call, and waits for its result. Throws `RunFailed` if it ends without one. */
  call(...args: A): Promise<R>;
  /**
   * Returns the handle of a call once it is stored. A repetition with the same id returns the first call.
   * Throws `IdInUse` if the id stands for another method or input.
   * Throws `CallError` with `RESOURCE_EXHAUSTED` if the key's backlog is full.
   */
  start(...args: A): Promise<Handle<R>>;
  /** Returns a handle for the call with this id, or with this `Handle.id`. Does not check that it exists. */
  handle(id: string): Handle<R>;
}

export interface Chunk {
  /** `restart`: drop the step's earlier values. `truncated`: further ones are left out. */
  kind: "value" | "restart" | "truncated";
  /** Ids repeat after continue-as-new, so it ends with `@2` in the second run that a reader sees, and so on. */
  step: string;
  value: unknown;
  cursor: string;
}

/** Until its run completes, it follows continue-as-new and resets. Its methods throw `CallError` if the cluster refuses. An abort ends only the wait. */
export interface Handle<R> {
  readonly id: string;
  /** Waits for the run's result. Throws `RunFailed` if the run ends without one. */
  result(options?: { signal?: AbortSignal }): Promise<R>;
  status(): Promise<Status>;
  /** Returns the last value of `Context.setProgress`. It needs no worker. */
  progress<T = unknown>(): Promise<T | undefined>;
  /** Returns the run with its steps, and why it waits. It reads the whole history, and needs no worker. */
  describe(): Promise<RunDescription>;
  /**
   * Gives a paused step all its attempts again, with the same idempotency key. `pause` comes from `describe`.
   * A repetition does nothing. Throws `CallError` with `NOT_FOUND` if the pause has ended in another way, and `UsageError` if
   * the step is "in doubt" and `evenIfActed` is not set.
   */
  retryStep(pause: string, options?: { evenIfActed?: boolean }): Promise<void>;
  /** Like `retryStep`, but the function gets `result` from the step. A result that does not fit its schema stalls the run. */
  completeStep(pause: string, result: unknown): Promise<void>;
  /** Like `retryStep`, but the function gets the step's last failure as `StepFailed`, and a saga compensates. */
  failStep(pause: string, options?: { evenIfActed?: boolean }): Promise<void>;
  /** Returns once the signal is stored. It acts once for each `id`. Throws `IdInUse` if that stands for another name or value. */
  signal<S extends Signal<unknown> | string>(
    signal: S,
    ...rest: SignalValue<S> | [value: SignalValue<S>[0], options: { id?: string }]
  ): Promise<void>;
  /** Throws `CallError` with `FAILED_PRECONDITION` while the run is paused. */
  query<T = unknown>(name: string, args?: unknown[]): Promise<T>;
  /** Runs the handler once for each `id`. Throws `RunFailed` if that rejects the update or fails, and `IdInUse` like `signal`. */
  update<T = unknown>(name: string, args?: unknown[], options?: { id?: string; signal?: AbortSignal }): Promise<T>;
  /** Requests cancellation. This throws `Cancelled` in the function, which can then compensate. */
  cancel(): Promise<void>;
  /** Ends the run at once, without compensation. */
  terminate(reason?: string): Promise<void>;
  /** Yields what the steps emit, until the run ends. `after` is the cursor of the last chunk that you have. */
  stream(options?: { after?: string | undefined; signal?: AbortSignal }): AsyncIterableIterator<Chunk>;
}

export interface Connection {
  /** Closes the connection. Running steps get the `grace` period to finish. */
  close(): Promise<void>;
  /**
   * Makes the starts and handles within `block` use this connection, and returns what `block` returns. An app needs that if it
   * is connected to several namespaces or clusters at a time: `await acme.use(() => buy.start(order))`.
   */
  use<T>(block: () => T): T;
  /** Lets `await using` close it. */
  [Symbol.asyncDispose](): Promise<void>;
}
