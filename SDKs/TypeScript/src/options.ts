// docs/reference/options.md describes each option.

/** Milliseconds, or a string such as "30m". */
export type Duration = number | `${number}${"ms" | "s" | "m" | "h" | "d"}`;

/** A schema of any library that follows Standard Schema 1, such as Zod or Valibot. */
export interface Schema<Output, Input = unknown> {
  readonly "~standard": {
    readonly validate: (value: unknown) => Validation<Output> | Promise<Validation<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

export type Validation<T> =
  | { readonly value: T; readonly issues?: undefined }
  | { readonly issues: readonly { readonly message: string }[] };

export interface StepOptions {
  /** What the step acts on, such as an invoice's number. It decides the key, and may occur once for each name in a run. */
  id?: string | number | bigint;
  /** The names that the step had in earlier code. A run that has recorded one keeps it, and the step keeps its key. */
  formerNames?: readonly string[];
  /** The default is 43, which lasts about an hour. */
  attempts?: number;
  timeout?: Duration;
  backoff?: Duration;
  backoffMax?: Duration;
  lease?: Duration;
  queue?: string;
  /** When its attempts are used up, "pause" waits for an operator, and "fail" throws `StepFailed`. The default is the app's. */
  onMaxAttempts?: "pause" | "fail";
  /** The step changes nothing outside of the run, so a failure after it leaves nothing in effect. */
  readOnly?: boolean;
}

/** The name of a signal, with the types of its value as it is received and as it is sent. */
export interface Signal<Received, Sent = Received> {
  readonly name: string;
  readonly schema?: Schema<Received, Sent>;
}

export interface StartOptions<T = unknown> {
  id?: string;
  reuse?: boolean;
  /** A child gets the outcome of the run that has its `id`, if that stands for the same request. A client's start always does. */
  join?: boolean;
  delay?: Duration;
  timeout?: Duration;
  priority?: number;
  fairnessKey?: string;
  attributes?: Readonly<Record<string, string | number | boolean | readonly string[]>>;
  signal?: readonly [Signal<unknown, T> | string, T];
  /** The id of that signal, which then acts once. It needs the option `id`. */
  signalId?: string;
}

export interface MapOptions<T> {
  /** The items that run at a time: 1 to 1,000. */
  limit: number;
  /** The keys of an item follow from this id, and not from its value. */
  id?: (item: T) => string | number | bigint;
}

/** The options of an object's call. An `id` belongs to its key, and acts once. A delayed call holds no key until it is due. */
export type CallOptions = Pick<StartOptions, "id" | "delay" | "timeout" | "attributes">;

export interface Payload {
  metadata?: Record<string, Uint8Array> | null;
  data?: Uint8Array | null;
}

/** Encrypts or compresses payloads, returning one per input. It has the shape of Temporal's `PayloadCodec`. */
export interface Codec {
  encode(payloads: Payload[]): Payload[] | Promise<Payload[]>;
  decode(payloads: Payload[]): Payload[] | Promise<Payload[]>;
  /** A worker also takes values that have not passed the codec, as those of the command line. By default it refuses them. */
  readonly acceptsUnencoded?: boolean;
}

/** Keeps large values. The SDK chooses the names, writes each only once, and retries a method that throws. */
export interface Store {
  /** Resolves once the object is durable, and all processes can read it. */
  put(name: string, data: Uint8Array): Promise<unknown>;
  /** Resolves to `undefined` if there is no such object. */
  get(name: string): Promise<Uint8Array | undefined>;
}

export type Logger = Record<"debug" | "info" | "warn" | "error", (message: string, ...details: unknown[]) => void>;

export interface ConnectOptions {
  /** Does not wait for the cluster. Calls wait for it instead, and a worker begins to serve once it responds. */
  lazy?: boolean;
  namespace?: string;
  tls?: boolean;
  tlsCa?: string;
  tlsCert?: string;
  tlsKey?: string;
  tlsServerName?: string;
  token?: string | (() => string | Promise<string>);
  tokenFile?: string;
  codec?: Codec;
  /** Where large values go: the path of a folder, or a store. */
  store?: string | Store;
  transport?: "builtin" | "node:http2";
  timeout?: Duration;
  /** The module `@opentelemetry/api`. */
  tracing?: { context: object; propagation: object; trace: object; ROOT_CONTEXT: object };
  /** The default is `console`. */
  logger?: Logger;
}

/** One execution of a step. */
export interface Attempt {
  /** The idempotency key: the same for all attempts, also after a repair. A step that repeats a name needs an `id` to read it. */
  readonly key: string;
  /** In a compensation, the key of the step that has it as an option, or that directly followed its `undo`. */
  readonly undoneKey: string;
  /** The attempt number, starting at 1. */
  readonly number: number;
  readonly name: string;
  readonly workflowId: string;
  /** The time for which a schedule has started the run, if one has. */
  readonly scheduledTime: Date | undefined;
  /** Aborts after a cancellation, a timeout, a lost lease, or the grace period of a shutdown. */
  readonly signal: AbortSignal;
  /** Adds a value to the run's stream, without waiting. */
  readonly emit: (value: unknown) => void;
}

export type Middleware = (attempt: Attempt, next: () => Promise<unknown>) => Promise<unknown>;

export interface ServeOptions extends ConnectOptions {
  queues?: readonly string[];
  /** Restricts the worker to these queues. Without the app's own, it takes only steps. */
  only?: readonly string[];
  slots?: number;
  /** How many idle runs stay in memory. The default is 1,000. With 0, each workflow task replays its run. */
  cache?: number;
  /** The budget for the histories of runs in memory. The default is 64 MiB. */
  cacheBytes?: number;
  grace?: Duration;
  middleware?: readonly Middleware[];
}
