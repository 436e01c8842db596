// The state that the operations of a run share: their ids, their values, and the commands that the history lacks.

import { AsyncLocalStorage, AsyncResource } from "node:async_hooks";
import { isDeepStrictEqual } from "node:util";
import { ignore, quoting, Unfit } from "../errors";
import type { Logger, Schema, StepOptions } from "../options";
import { Unset } from "../values/defaults";
import { FORMAT_1, type Pins } from "../values/rules";
import { UNENCODED_KEY } from "../wire/codec";
import { PIN_MARKER } from "../wire/names";
import type { Init } from "../wire/protobuf";
import type * as api from "../wire/schema";
import { pack, put, sizeOf } from "../wire/values";
import { marker } from "./commands";
import type { Ability, Host, Startable } from "./host";
import { cut, Places, type StepIdentity, storable } from "./ids";
import { isIsolated } from "./isolation";
import { Views } from "./objects/views";
import type { Branch, Cancellation, Operation, Owner } from "./operation";
import type { Past, RecordedStep } from "./past";
import { Room } from "./room";
import { Scheduler } from "./scheduler";
import type { Seen } from "./seen";

// The message of a schema's error that a history keeps. The rest is cut.
const MESSAGE_BYTE_COUNT_MAX = 8_000;
/** Code that logs more between two steps runs in a workflow task. */
const HELD_LINE_COUNT_MAX = 100;

/** It slows all promises of Node.js 20 down, but only once it is used. */
export const scopes = new AsyncLocalStorage<Branch | undefined>();

/** None unless the copy is equal, which that of an object of a class is not. */
function copyOf<T extends unknown[]>(parts: T): T | undefined {
  try {
    const copy = parts.map((part) => (Object(part) === part ? structuredClone(part) : part)) as T;
    return isDeepStrictEqual(copy, parts) ? copy : undefined;
  } catch {
    return undefined;
  }
}

export abstract class RunState extends Scheduler implements Owner, Pins {
  /** Its keys derive from this: its seed, the choice of its parent or predecessor, or the run that resets have started from. */
  protected base: string | (() => string) = "";
  protected hasPositionalKeys = false;
  /** Of its function. */
  name = "";
  queue = "";
  header?: api.Header;
  /** What limits count it by. Its start has stored it. */
  flowKey?: string;
  /** The time for which a schedule has started it. */
  scheduledMilliseconds?: number;
  /** The progress, which the next run inherits. */
  memo?: api.Memo;
  /** The history format and the strictness with which the run began. */
  rules = FORMAT_1;
  /** Only if its rules record it. */
  seen?: Seen;
  readonly room = new Room();
  readonly unsent = new Set<Operation>();
  readonly unwanted = new Set<Operation>();
  readonly recorded = new Map<number, Operation>();
  /** Each with the function that abandons its block. */
  readonly sagas = new Map<Branch, () => void>();
  /** The entries of the races that wait for their losers. */
  readonly racers = new Set<Branch>();
  /** The blocks of `ctx.cleanUp` that have not ended. */
  readonly cleanUps = new Set<Branch>();
  /** The compensations of this moment that no operation has followed yet. Only a step within `saga` can be the undone one. */
  undos: { undone?: StepIdentity; saga?: Branch }[] = [];
  /** Commands that nothing waits for: markers and search attributes. */
  readonly notes: Init<api.Command>[] = [];
  /** The values that schemas have drawn. */
  readonly unset = new Unset();
  pins?: Map<string, { payload: api.Payload; eventId?: number }>;
  /** Its worker moves large values to a store. */
  readonly hasStore = this.host.client?.settings.store !== undefined;
  isReplaying = false;
  /** Its history ends with the end of its function. */
  isClosed = false;
  /** The default for its steps. */
  onMaxAttempts = this.host.app.onMaxAttempts;
  readonly views = new Views(this);
  /** Those in whose place a call of an object has returned its result. */
  private owed?: Set<Cancellation>;
  /** The code may have an effect that no worker can hold back: it has read `ctx.isReplaying`, or logged too much. */
  needsRealTask = false;
  /** The writers of log lines, while the code runs on an assumption. */
  heldLines?: (() => void)[];
  /** A logger reads the clock and does I/O, which is no mistake of the function. */
  isLogging = false;
  isCancelRequested = false;
  /** The function itself has got `Cancelled` since that request. */
  knowsCancellation = false;
  /** The operations that its code has called although it knew that their context was cancelled. */
  skipped?: { count: number; names: Set<string> };
  /** The server's advice to continue as new: in the last workflow task that has started, and as the code sees it. */
  isLong = false;
  seemsLong = false;
  /** Whether the history has the command of an operation. Only the replay of a run that has followed joins can tell. */
  isRecorded?: (id: string) => boolean;
  readonly places = new Places();
  /** Only a replay has it. */
  past?: Past;
  /** The name that the run keeps for a renamed step, child or map, by its kind and all its names. */
  private keptNames?: Map<string, string>;
  private counts?: Map<string, number>;

  /** A copy only answers queries and supplies the bodies of steps. */
  constructor(
    readonly host: Host,
    readonly workflowId: string,
    readonly isCopy = false,
  ) {
    super();
  }

  /** None while the function or a saga runs, or an update waits for its work. Throws the function's bug. */
  abstract closingCommand(): Init<api.Command> | undefined;

  /** A logger that is silent during replay. */
  get logger(): Logger {
    const writer = (level: keyof Logger): Logger["info"] => this.log.bind(this, level);
    return { debug: writer("debug"), info: writer("info"), warn: writer("warn"), error: writer("error") };
  }

  /** Whether the calling code repeats what it has done before. The body of a step does not. */
  isRepeating(): boolean {
    return isIsolated() && (this.isReplaying || this.isCopy);
  }

  /** Code that asks on an assumption is discarded, and a real workflow task runs it again. */
  askIfReplaying(): boolean {
    this.needsRealTask ||= isIsolated();
    return this.heldLines !== undefined || this.isRepeating();
  }

  private log(level: keyof Logger, ...parts: Parameters<Logger["info"]>): void {
    if (this.heldLines) {
      // The code may change the arguments before the line is written.
      const copy = this.heldLines.length < HELD_LINE_COUNT_MAX && copyOf(parts);
      if (copy) this.heldLines.push(AsyncResource.bind(() => this.log(level, ...copy)));
      else this.needsRealTask = true;
    } else if (!this.isRepeating()) {
      this.isLogging = true;
      try {
        this.host.logger[level](...parts);
      } catch (error) {
        // A replay does not log, and must take the same path.
        console.error(`the logger has failed for the run ${JSON.stringify(this.workflowId)}:`, error);
      }
      this.isLogging = false;
    }
  }

  scope(): Branch | undefined {
    const scope = scopes.getStore();
    return scope?.run === this ? scope : undefined;
  }

  wake(): void {
    super.wake();
    if (this.undos.length) this.undos = [];
  }

  begin(operation: Operation): void {
    this.open.set(operation.id, operation);
    this.seen?.passed(operation.id);
    if (this.undos.length) this.undos = [];
    if (operation.command) this.unsent.add(operation);
    const owed = this.owed && [...this.owed].find((one) => this.isOwed(one, operation));
    const isCancelled = this.isCancelRequested && this.rules.skipsAfterCancellation && !operation.scope?.isShielded;
    // Compensations ignore this, as they do any cancellation.
    if (owed || isCancelled || operation.scope?.isClosed()) this.whenBlocked(() => operation.cancel(owed));
  }

  noteCancelled(): void {
    this.knowsCancellation = this.isCancelRequested;
  }

  /** A worker that has followed joins may have decided otherwise. What it has cancelled at once, it has never sent. */
  private isOwed(cancellation: Cancellation, { id, command, scope }: Operation): boolean {
    const isPast = this.isReplaying && command && cancellation.spared.has(this.moment) && cancellation.covers(scope);
    return isPast && this.isRecorded ? !this.isRecorded(id) : cancellation.isOwedTo(scope, this.moment);
  }

  /** Says that the code of this moment gets a result in the place of a cancellation. */
  owe(cancellation: Cancellation): void {
    cancellation.spared.add(this.moment);
    this.owed ??= new Set();
    this.owed.add(cancellation);
  }

  /** Whether the code continues from such a result. It may then register a compensation, although its branch has lost. */
  isSpared(): boolean {
    return [...(this.owed ?? [])].some((one) => one.spared.has(this.moment));
  }

  /** Says that code in this scope gets `Cancelled`, but not from an operation. */
  noteTold(scope: Branch | undefined): void {
    for (const one of this.owed ?? []) if (one.covers(scope)) one.tell(scope);
  }

  get originalId(): string {
    if (typeof this.base !== "string") this.base = this.base();
    return this.base;
  }

  /** For operations other than steps. Their ids do not end like `#1`, so they clash with none. */
  nextId(name: string): string {
    this.counts ??= new Map();
    const count = (this.counts.get(name) ?? 0) + 1;
    this.counts.set(name, count);
    return `${name}-${count}`;
  }

  /** The steps of an update are counted apart, because updates overlap. */
  countedName(name: string): string {
    const updateId = this.scope()?.updateId;
    return updateId ? `${updateId}/${name}` : name;
  }

  private storedId(given?: StepOptions["id"]): string | undefined {
    return given !== undefined && this.rules.hasStepIds && !this.hasPositionalKeys ? storable(String(given)) : undefined;
  }

  /** The first step of this name and id that the history has, and that the code has not reached. */
  firstUnreached(name: string, id?: StepOptions["id"]): RecordedStep | undefined {
    return this.past?.firstUnreached(this.countedName(name), this.storedId(id));
  }

  /** Of the names of a renamed step, the one with the earliest record counts. Its further calls keep that name, and so their keys. */
  recordedName(name: string, { id, formerNames }: StepOptions = {}, prefix = ""): string {
    if (!formerNames?.length) return name;
    const names = [name, ...formerNames];
    const eventIds = names.map((one) => this.firstUnreached(prefix + one, id)?.eventId ?? Infinity);
    const earliest = Math.min(...eventIds);
    return this.keptName(`step ${prefix}`, names, earliest < Infinity ? names[eventIds.indexOf(earliest)] : undefined);
  }

  /** A run that has started a function under a former name keeps that name, from which the ids and keys of its children derive. */
  asRecorded(fn: Startable, kind: "child" | "map"): Startable {
    if (!fn.declared.formerNames?.length) return fn;
    const names = [fn.name, ...fn.declared.formerNames];
    const isRecorded = (name: string): unknown => (kind === "map" ? this.pinned(`map ${name}-1`) : this.past?.hasChild(name));
    return fn.named(this.keptName(kind, names, names.find(isRecorded)));
  }

  private keptName(kind: string, names: string[], recorded: string | undefined): string {
    const key = JSON.stringify([kind, names]);
    this.keptNames ??= new Map();
    if (recorded) this.keptNames.set(key, recorded);
    return this.keptNames.get(key) ?? names[0];
  }

  /** Compensations and the SDK's own steps need no id for a key. */
  identify(name: string, given?: StepOptions["id"], alwaysHasKey = false): StepIdentity {
    const id = this.storedId(given);
    return (
      this.places.next(this.countedName(name), id, alwaysHasKey || this.hasPositionalKeys || !this.rules.needsStepIds) ??
      this.refuse(
        `two steps '${name}' have the id ${JSON.stringify(id)}, and would share a key: remove the duplicates from the items. ` +
          "If the step has to act again, add the position or the round to its id",
      )
    );
  }

  /** Whether the server lacks an ability. A replay without a server needs none. */
  lacks(ability: Ability): boolean {
    return this.host.client?.limits[ability] === false;
  }

  /** For a value that no completed workflow task has taken. Throws `Unfit` if it has not passed the worker's codec. */
  checkEncoded({ payloads }: api.Payloads, what: string, remedy = "send it with the codec"): void {
    const codec = this.host.client?.settings.codec;
    if (!codec || codec.acceptsUnencoded || !this.rules.hasFullCodec || !payloads.some((one) => one.metadata[UNENCODED_KEY]))
      return;
    const text = `${what} has not passed the codec: ${remedy}, or deploy the codec with acceptsUnencoded: true`;
    throw quoting(new Unfit(text), text);
  }

  /** Stalls the run if the server lacks an ability, unless the history has passed this point. */
  require(ability: Ability, message: string, readable?: string): void {
    if (this.isReplaying || !this.lacks(ability)) return;
    // An upgrade may have added it.
    this.host.client?.learnLimits();
    this.refuse(message, readable);
  }

  /** Gives the key of a new step to the compensation directly before it. A limiter may begin another saga's step there. */
  offerKey(identity: StepIdentity): void {
    if (this.undos.length === 1 && (this.undos[0].saga?.contains(this.scope()) ?? true)) this.undos[0].undone = identity;
  }

  /** Packs values of the function. Code that caught the error would take another path under other limits. */
  store(values: readonly unknown[], what: string, rules = this.rules): api.Payloads {
    try {
      return this.host.checked(rules.pack(values, what), what);
    } catch (error) {
      if (this.rules.stallsOnMistakes) this.stall(error);
      throw error;
    }
  }

  /** A child without a key of its own works for its parent's customer. */
  childKey(fn: Startable, args: readonly unknown[]): string | undefined {
    return this.keyOf(fn, args) ?? (fn.body && !fn.chosen.fairnessKey ? this.flowKey : undefined);
  }

  /** Code that caught the error of a changed key function would skip a child that it has started before. */
  keyOf(fn: Startable, args: readonly unknown[]): string | undefined {
    try {
      return fn.keyOf(args);
    } catch (error) {
      this.stall(error);
      throw error;
    }
  }

  read(operation: Operation, result: api.Payloads, schema?: Schema<unknown>): unknown {
    const { id, isStep } = operation;
    this.room.release(operation, sizeOf(result));
    const value = this.rules.unpack(result);
    if (!schema) return value;
    const reading = this.rules.validated(value, schema, `the value of ${id}`, { pins: this, key: id, isStep });
    if (!this.rules.stallsOnMistakes) return reading;
    return reading.then(undefined, (error) => {
      // The compensation of a bound step needs the result.
      if (this.mayCatch(id, error, !this.isReplaying && !operation.isBound)) return Promise.reject(error);
      this.stall(error);
      return new Promise(ignore);
    });
  }

  /**
   * Whether the code gets the error of a schema. After a change of the schema, it would take work that has succeeded for failed.
   * So some rules allow that only for a value that has never fitted, which a pin records.
   */
  mayCatch(name: string, error: unknown, isFirstRead: boolean): boolean {
    const key = `unfit ${name}`;
    if (isFirstRead && !this.rules.stallsOnUnfit && !this.pinned(key))
      this.pin(key, put(error instanceof Unfit ? cut(error.message, MESSAGE_BYTE_COUNT_MAX) : null));
    return this.pinned(key) !== undefined;
  }

  pinned(key: string): api.Payload | undefined {
    return this.pins?.get(key)?.payload;
  }

  keepPin(key: string, payload: api.Payload, eventId?: number): void {
    this.pins ??= new Map();
    this.pins.set(key, { payload, eventId });
  }

  pin(key: string, payload: api.Payload): void {
    this.keepPin(key, payload);
    this.notes.push(marker(PIN_MARKER, { key: pack(key), value: { payloads: [payload] } }));
  }
}
