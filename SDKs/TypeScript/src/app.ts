import { checkCluster } from "./check/cluster";
import { Client } from "./client/client";
import { Clients } from "./client/clients";
import { type Body, Definition } from "./client/definition";
import { disposable } from "./client/disposable";
import { Limits } from "./client/limits";
import { ClassDefinition } from "./client/objects";
import { checkOverlap } from "./client/schedules";
import { stallingAs, UsageError } from "./errors";
import type { ConnectOptions, Duration, Schema, ServeOptions } from "./options";
import { isIsolated } from "./replay/isolation";
import { checkChoice, checkFormerNames } from "./replay/operations";
import { checkRuntime } from "./replay/runtime";
import type { Carried } from "./stored";
import type { Connection, Context, DurableFunction, ObjectClass, RemoteObject, Signal, Stored } from "./types";
import type { Serializer } from "./values/forms";
import { Model } from "./values/models";
import { Rules } from "./values/rules";
import { milliseconds } from "./wire/durations";
import { NEWEST_FORMAT } from "./wire/formats";
import { LARGE_LEASE_MILLISECONDS, LEASE_MILLISECONDS } from "./wire/references";
import { CONNECT_OPTIONS, checkNames, Settings } from "./wire/settings";
import { LazyWorker } from "./worker/lazy";
import { SERVE_OPTIONS, Worker } from "./worker/worker";

interface FlowOptions<A extends unknown[]> {
  /**
   * After a rename, the function also serves the runs, callers and schedules of these names. Its `schedule` stays under the first
   * of them, and its limits count for each name.
   */
  formerNames?: readonly string[];
  /** Gets the arguments of a start, before any schema, and returns what limits count by: `(job) => job.tenant`. */
  key?: (...args: A) => string | number | bigint;
  /** How many runs execute at a time, across all workers. The others wait in the cluster. */
  limit?: number;
  limitPerKey?: number;
  /**
   * A function with any schedule needs it, for the times of an outage and those while its previous run is open: with "wait" each
   * gets its run, with "once" the latest one does, and with "skip" none.
   */
  overlap?: "wait" | "once" | "skip";
}

/** @internal What an app needs to know of the test that serves it. */
interface Test {
  readonly client: Client;
  readonly connection: Connection;
  /** Whether it leads a connection that the code under test makes to its own server. */
  takes(settings: Settings, hasAddress: boolean): boolean;
}

/** Gives a signal a type, or a schema that checks its value. */
export function signal<T = void>(name: string): Signal<Stored<T>, T>;
export function signal<T, Input>(name: string, schema: Schema<T, Input>): Signal<T, Input>;
export function signal(name: string, schema?: Schema<unknown>): Signal<unknown> {
  return { name, schema };
}

/** The functions of one task queue. All processes that serve a queue must have the same functions. */
export class App {
  /** @internal */
  readonly build?: string;
  /** @internal */
  private readonly serializers: Serializer[] = [];
  /** @internal Those of its clients and its new runs. */
  readonly rules: Rules;
  /** @internal */
  readonly lease: number;
  /** @internal That of the workflow tasks of functions. Calls of objects keep `lease`, because they hold a key. */
  taskLease: number;
  /** @internal */
  private readonly hasDefaultLease: boolean;
  /** @internal */
  readonly onMaxAttempts: "pause" | "fail";
  /** @internal By their names and their former names. */
  readonly definitions = new Map<string, Definition>();
  /** @internal */
  readonly classes = new Map<string, ClassDefinition>();
  /** @internal */
  readonly clients: Clients;
  /** @internal */
  readonly limits: Limits;
  /** @internal */
  readonly stepQueues: string[] = [];
  /** @internal */
  readonly tests = new Set<Test>();
  /** @internal */
  private readonly opened = new Map<Client, Worker | undefined>();

  /**
   * `build` pins each run to the build that began it. After `lease`, another worker takes over from one that has died.
   * Its default is 10 s. With a `store`, the workflow tasks of functions then get 60 s.
   *
   * `onMaxAttempts` says what a step does that has used up its attempts, unless it has that option itself: "pause", the default,
   * waits for an operator, and "fail" throws `StepFailed`.
   *
   * `strict: false` accepts two risks: values that lose a part when they are stored, and repeated steps without ids, whose keys
   * then go by position. A run keeps the choice with which it began.
   */
  constructor(
    readonly queue: string,
    options: { build?: string; lease?: Duration; onMaxAttempts?: "pause" | "fail"; strict?: boolean } = {},
  ) {
    checkNames(options, ["build", "lease", "onMaxAttempts", "strict"]);
    this.rules = new Rules(NEWEST_FORMAT, Boolean(options.strict ?? true), this.serializers);
    checkChoice(options.onMaxAttempts);
    this.onMaxAttempts = options.onMaxAttempts ?? "pause";
    this.clients = new Clients(queue);
    this.limits = new Limits(queue);
    this.build = options.build;
    this.hasDefaultLease = options.lease === undefined;
    this.lease = milliseconds(options.lease ?? LEASE_MILLISECONDS);
    this.taskLease = this.lease;
    if (!queue || this.lease < 1_000 || this.lease > 120_000) {
      throw new UsageError('an app needs the name of a queue, and a lease from "1s" to "2m"');
    }
  }

  /** Makes a function durable. `schema` checks its input. `schedule` is a cron expression or an interval. */
  function<A extends unknown[], R>(
    name: string,
    body: ((ctx: Context, ...args: A) => Promise<R>) & Carried<A>,
  ): DurableFunction<{ [K in keyof A]: Stored<A[K]> }, Stored<R>>;
  function<T, Input, R>(
    name: string,
    body: (ctx: Context, input: T) => Promise<R>,
    options: { schema: Schema<T, Input> } & FlowOptions<[input: Input]>,
  ): DurableFunction<[input: Input], Stored<R>>;
  function<R>(
    name: string,
    body: (ctx: Context) => Promise<R>,
    options: { schedule: string | number } & FlowOptions<[]>,
  ): DurableFunction<[], Stored<R>>;
  function<A extends unknown[], R>(
    name: string,
    body: ((ctx: Context, ...args: A) => Promise<R>) & Carried<A>,
    options: FlowOptions<A extends unknown[] ? [...A] : never>,
  ): DurableFunction<{ [K in keyof A]: Stored<A[K]> }, Stored<R>>;
  function(name: string, body: Body, options: Definition["declared"] & FlowOptions<never> = {}): unknown {
    checkNames(options, ["schema", "schedule", "overlap", "key", "limit", "limitPerKey", "formerNames"]);
    if (!name || typeof body !== "function") throw new UsageError('write app.function("name", async (ctx, input) => …)');
    checkFormerNames(options.formerNames);
    const names = new Set([name, ...(options.formerNames ?? [])]);
    for (const one of names) this.checkUnused(one);
    const { key, limit, limitPerKey } = options;
    checkOverlap(name, options.overlap);
    if ((key ?? limitPerKey) !== undefined && typeof key !== "function") {
      throw new UsageError(`${name} needs a function as its key, such as key: (job) => job.tenant`);
    }
    if (limit || limitPerKey) this.checkUnserved(`the limit of ${name}`);
    const definition = new Definition(this, name, this.queue, body, options);
    for (const one of names) {
      this.limits.add(one, "", { limit, limitPerKey });
      this.definitions.set(one, definition);
    }
    return definition;
  }

  /**
   * Lets the instances of a class and of its subclasses be stored, also within other values:
   * `app.serializer(Money, { name: "Money", dump: (money) => money.cents, load: (cents) => new Money(cents) })`.
   *
   * `dump` returns any value that can be stored, and an instance that `load` does not restore from that is refused.
   * `equal` replaces the comparison of all fields. A class with private fields or a cache needs it.
   * `name` is stored with it, so keep it. A worker without this serializer stalls the run, and a client throws `UsageError`.
   */
  serializer<T extends object, Data>(
    type: abstract new (...args: never) => T,
    options: { name: string; dump: (value: T) => Data; load: (data: Stored<Data>) => T; equal?: (one: T, other: T) => boolean },
  ): void {
    checkNames(options, ["name", "dump", "load", "equal"]);
    const { name, dump, load } = options;
    if (!name || typeof name !== "string" || [type, dump, load].some((one) => typeof one !== "function"))
      throw new UsageError('write app.serializer(Money, { name: "Money", dump: (money) => …, load: (data) => … })');
    if (["Date", "Map", "Set"].includes(name) || this.serializers.some((one) => one.name === name || one.type === type))
      throw new UsageError(`the app '${this.queue}' already stores the name '${name}' or the class ${type.name}: give each once`);
    this.checkUnserved(`the serializer '${name}'`);
    this.serializers.push({ type, ...options });
  }

  /** Declares a function or a Temporal workflow that another app runs. `overlap` is for the schedules that this process creates. */
  remote<A extends unknown[] = unknown[], R = unknown>(
    name: string,
    options: {
      queue: string;
      key?: (...args: A) => string | number | bigint;
      overlap?: "wait" | "once" | "skip";
      formerNames?: readonly string[];
    },
  ): DurableFunction<A, R> {
    const { queue, key, overlap, formerNames } = options;
    checkFormerNames(formerNames);
    checkOverlap(name, overlap);
    return new Definition(this, name, queue, undefined, { key, overlap, formerNames }) as DurableFunction<A, R>;
  }

  /**
   * Declares a class of objects: `app.object("Account", () => ({ cents: 0 }))`. `initial` returns the state of a new key, and the
   * defaults for fields that a stored state lacks. A synchronous `schema` checks and converts each state.
   *
   * Calls are strict in any app, and their steps pause. `serve` throws `UsageError` if the server has no objects.
   */
  object<S>(name: string, initial: () => S): ObjectClass<Stored<S>>;
  object<S, Initial extends S = S>(name: string, initial: () => Initial, options: { schema: Schema<S> }): ObjectClass<S>;
  object(name: string, initial: () => unknown, options: { schema?: Schema<unknown> } = {}): unknown {
    checkNames(options, ["schema"]);
    if (typeof initial !== "function") throw new UsageError('write app.object("Account", () => ({ cents: 0 }))');
    this.checkUnused(name);
    this.checkUnserved(`the class ${name}`);
    this.classes.set(
      name,
      new ClassDefinition(this, this.queue, new Model(name, this.rules.withNotes(true), initial, options.schema), false),
    );
    return this.classes.get(name);
  }

  /** Declares a class of objects that another app runs. Without `initial`, a key without a state reads as `undefined`. */
  remoteObject<S>(name: string, options: { queue: string; initial: () => S; schema?: Schema<S> }): RemoteObject<S>;
  remoteObject<S = unknown>(name: string, options: { queue: string; schema?: Schema<S> }): RemoteObject<S | undefined>;
  remoteObject(name: string, options: { queue: string; initial?: () => unknown; schema?: Schema<unknown> }): unknown {
    checkNames(options, ["queue", "initial", "schema"]);
    return new ClassDefinition(
      this,
      options.queue,
      new Model(name, this.rules.withNotes(true), options.initial, options.schema, true),
      true,
    );
  }

  /** @internal */
  private checkUnused(name: string): void {
    if (!this.classes.has(name) && !this.definitions.has(name)) return;
    throw new UsageError(`the app '${this.queue}' already has a function or a class '${name}': rename one`);
  }

  /**
   * Declares a queue that the app's workers serve, and returns its name for the option `queue` of a step.
   *
   * Across all workers, at most `limit` attempts run at a time, and `rate` begin per second. The options for each key count by
   * the key of a step's run: `const model = app.stepQueue("model", { limit: 20, ratePerKey: 0.5 })`.
   */
  stepQueue(name: string, options: { limit?: number; limitPerKey?: number; rate?: number; ratePerKey?: number } = {}): string {
    checkNames(options, ["limit", "limitPerKey", "rate", "ratePerKey"]);
    if (!name || typeof name !== "string" || name === this.queue || this.stepQueues.includes(name)) {
      throw new UsageError(`a step queue of the app '${this.queue}' has the name '${name}': give it a name of its own`);
    }
    this.checkUnserved(`the step queue '${name}'`);
    this.limits.add("", name, options);
    this.stepQueues.push(name);
    return name;
  }

  /** Sets the declared limits and rates at once, as overrides that later deploys leave alone. Needs the role `operator`. */
  async applyLimits(): Promise<void> {
    await this.limits.apply(this.connected());
  }

  /** @internal */
  checkUnserved(what: string): void {
    if (![...this.opened.values()].some(Boolean)) return;
    throw new UsageError(`${what} is declared while the app '${this.queue}' serves: import its module before serving`);
  }

  /** Lets this process start runs and use handles, without executing anything. */
  async connect(address?: string | readonly string[], options: ConnectOptions = {}): Promise<Connection> {
    checkNames(options, CONNECT_OPTIONS);
    const settings = new Settings(address, options);
    return this.redirected(settings, address) ?? this.open(new Client(settings), undefined, options.lazy);
  }

  /** Connects, and executes the functions until `close`. */
  async serve(address?: string | readonly string[], options: ServeOptions = {}): Promise<Connection> {
    checkNames(options, SERVE_OPTIONS);
    const settings = new Settings(address, options);
    const redirected = this.redirected(settings, address);
    if (redirected) return redirected;
    const client = new Client(settings);
    return this.open(client, new Worker(this, client, options), options.lazy);
  }

  /**
   * Tries this code on the open runs, the objects' states and the schedules, and prints what would stall. It changes nothing.
   *
   * It takes the options of `serve`. It returns the exit code, and sets `process.exitCode` to it: 0 if nothing would stall,
   * 3 if something would, and 1 if it could not check everything. Changed waits and missing classes are only listed.
   */
  async check(address?: string | readonly string[], options: ServeOptions = {}): Promise<number> {
    checkNames(options, SERVE_OPTIONS);
    const queues = [this.queue, ...this.stepQueues, ...(options.queues ?? [])];
    const code = await checkCluster(this, new Client(new Settings(address, options)), queues);
    process.exitCode = code;
    return code;
  }

  /** @internal The connection of the test that takes the place of this cluster. It serves, and stays open until the test ends. */
  private redirected(settings: Settings, address?: string | readonly string[]): Connection | undefined {
    const test = [...this.tests].at(-1);
    return test?.takes(settings, Boolean(address?.length))
      ? disposable({ ...test.connection, close: async () => {} })
      : undefined;
  }

  /** @internal */
  async open(client: Client, worker?: Worker, isLazy = false): Promise<Connection> {
    const add = (): void => this.clients.add(client);
    if (client.settings.store && this.hasDefaultLease) this.taskLease = LARGE_LEASE_MILLISECONDS;
    this.opened.set(client, worker);
    const disconnect = (): void => {
      this.opened.delete(client);
      this.clients.remove(client);
      client.channel.close();
    };
    try {
      if (worker) await checkRuntime();
      await client.open(isLazy);
      if (worker && !isLazy) await worker.start(add);
      else add();
    } catch (error) {
      disconnect();
      throw error;
    }
    const serving = worker && isLazy ? new LazyWorker(worker, () => this.clients.update()) : worker;
    let closing: Promise<void> | undefined;
    return disposable({
      close: () => (closing ??= Promise.resolve(serving?.stop()).finally(disconnect)),
      use: <T>(block: () => T) => this.clients.use(client, block),
    });
  }

  /** @internal */
  connected(preferred?: Client): Client {
    if (isIsolated()) {
      throw new UsageError(
        "a durable function cannot call the cluster itself: use ctx.child, ctx.startChild, ctx.send, or a step",
      );
    }
    const tests = [...this.tests];
    const test = tests.at(-1);
    // A client may have connected before the test began. That of another test stays.
    const isReplaced = (client: Client) => !tests.some((one) => one.client === client) && test?.takes(client.settings, true);
    return test && [...this.opened.keys()].some(isReplaced) ? test.client : this.clients.choose(preferred);
  }

  /** @internal */
  definition(name: string): Definition {
    const found = this.definitions.get(name);
    if (found) return found;
    if (this.classes.has(name)) {
      throw new UsageError(`the run is no call of ${name}: terminate it, and use an id 'raftoral/object/${name}/KEY/ID'`);
    }
    const message =
      `the app '${this.queue}' has no function '${name}': all workers of a queue need the same functions. ` +
      `After a rename, give the function formerNames: [${JSON.stringify(name)}]`;
    throw stallingAs(new UsageError(message), "UnknownFunction");
  }
}
