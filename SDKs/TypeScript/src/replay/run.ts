// One run in a worker: how its function begins, what it answers, and how it ends.

import { Cancelled, Failed, intended, stallingAs, Unfit, UsageError } from "../errors";
import { printable } from "../text";
import type { Context } from "../types";
import { failureOf } from "../values/failures";
import { keyAttribute, scheduledTime, storedKey } from "../wire/attributes";
import { SALT_HEADER, TRACE_HEADER } from "../wire/codec";
import { lengthOf } from "../wire/durations";
import { FORMAT_HEADERS } from "../wire/formats";
import { HELD_HEADER, KEYS_HEADER, SEED_HEADER, SEEN_MARKER, SIGNALS_HEADER, WAIT_MARKER } from "../wire/names";
import { objectIdOf } from "../wire/object-ids";
import type { Init } from "../wire/protobuf";
import * as api from "../wire/schema";
import { bytesOf, encodingOf, JSON_PLAIN, pack, put, take } from "../wire/values";
import { brief, command, marker, summarized } from "./commands";
import type { Startable } from "./host";
import { digest, POSITIONAL_MARK, seededBase, uuid5 } from "./ids";
import { MapState } from "./maps/messages";
import type { Holder } from "./objects/holder";
import type { Branch } from "./operation";
import { Wait } from "./operations";
import { Patches } from "./patches";
import { IO_REMEDY } from "./scheduler";
import { Signals } from "./signals";
import { RunState } from "./state";
import { Updates } from "./updates";

const CANCELLATION = command("cancelWorkflowExecution", {});
const STACK_QUERY = "__stack_trace";
// The open operations that the answer to that query lists.
const LISTED_COUNT_MAX = 100;
// Test servers give each run this timeout of 10 years.
const ENDLESS_MILLISECONDS = 315_360_000_000;

function isTimeout(span: api.Duration): boolean {
  return lengthOf(span) > 0 && lengthOf(span) < ENDLESS_MILLISECONDS;
}

function isInOpenBlock(scope: Branch | undefined): boolean {
  return scope !== undefined && (!scope.hasEnded || isInOpenBlock(scope.parent));
}

export class Run extends RunState {
  readonly signals = new Signals(this);
  readonly queries = new Map<string, (...args: never[]) => unknown>();
  readonly patches = new Patches(this);
  /** The search attributes that the next run inherits. */
  readonly attributes: Record<string, api.Payload> = {};
  /** By their promises, the errors of its code that nothing has handled so far. */
  unhandled?: Map<unknown, unknown>;
  updates?: Updates;
  holder?: Holder;
  /** The objects whose keys it or a waiting ancestor holds. */
  heldKeys?: string[];
  /** By their ids, its calls of objects: whether each is a compensation, and the digest of its first request. */
  calls?: Map<string, { isUndo: boolean; digest?: string }>;
  /** The recorded keys of calls whose arguments have gained or lost a default since. No further call may derive them. */
  formerKeys?: Set<unknown>;
  hasTimeout = false;
  private stateMarker?: Init<api.Command>;
  private maps?: MapState;
  private startTrace?: api.Payload;
  /** The id by which its parent knows it, also after a reset. */
  firstRunId = "";
  parent?: api.WorkflowExecution;
  /** The arguments of the next run. */
  continuation?: api.Payloads;
  nextKey?: string;
  /** The last event that it has read, apart from those of a workflow task that the server may discard. */
  readId = 0;
  /** Whether a completed workflow task has recorded its rules. */
  hasRecordedRules = false;
  /** Its replay has not ended, so the code may yet turn out not to fit. */
  awaitsVerdict = false;
  /** The summary of its last marker of a wait. */
  recordedWaits = "";
  /** The waits that its function has left behind. */
  readonly droppedWaits: Wait[] = [];

  start(started: api.WorkflowExecutionStartedEventAttributes, context: Context, fn: Pick<Startable, "body" | "declared">): void {
    const { body, declared } = fn;
    const { [TRACE_HEADER]: trace, [SIGNALS_HEADER]: carried, [KEYS_HEADER]: keys, [HELD_HEADER]: held } = started.header.fields;
    // A retry, a cron schedule and a copied start repeat the headers of another run.
    const isFresh = started.initiator <= api.ContinueAsNewInitiator.WORKFLOW;
    const isOwn = isFresh && (started.continuedExecutionRunId || started.parentInitiatedEventId);
    const seeded = started.header.fields[SEED_HEADER];
    const seed = this.rules.hasSeeds && seeded?.data.length ? String(take(seeded)) : "";
    this.hasPositionalKeys = seed === POSITIONAL_MARK;
    this.base = isOwn && keys ? String(take(keys)) : this.baseOf(started, seed);
    this.hasTimeout = isTimeout(started.workflowExecutionTimeout) || isTimeout(started.workflowRunTimeout);
    this.firstRunId = started.originalExecutionRunId;
    if (started.parentWorkflowExecution.workflowId) this.parent = started.parentWorkflowExecution;
    this.name = started.workflowType.name;
    this.queue = started.taskQueue.name;
    this.flowKey = storedKey(started.searchAttributes);
    this.scheduledMilliseconds = scheduledTime(started.searchAttributes);
    this.startTrace = trace;
    // A worker that traces has set that of the run's own span.
    if (trace) this.header ??= { fields: { [TRACE_HEADER]: trace } };
    if (isOwn && carried) this.signals.inherit(carried);
    if (isOwn && held) this.heldKeys = take(held) as string[];
    const { holder } = this;
    if (holder) {
      this.heldKeys = [...(this.heldKeys ?? []), objectIdOf(this.name, holder.key)];
      this.onMaxAttempts = "pause";
    }
    const args = holder ? [] : this.rules.unpackAll(started.input);
    const reading = { pins: this, key: "input" };
    const main = async (): Promise<void> => {
      try {
        try {
          if (declared.schema)
            args[0] = await this.rules.validated(args[0], declared.schema, `the input of ${this.name}`, reading);
        } catch (error) {
          throw error instanceof Unfit ? stallingAs(error, "UnfitInput") : error;
        }
        this.finish({ value: await (holder ? holder.perform(context, started.input) : body?.(context, ...args)) });
      } catch (error) {
        this.finish({ error });
      }
    };
    this.wake();
    main();
  }

  private baseOf(started: api.WorkflowExecutionStartedEventAttributes, seed: string): Run["base"] {
    const isFirst = !started.continuedExecutionRunId && !started.parentWorkflowExecution.workflowId;
    const [runId, salt] = [started.originalExecutionRunId, this.rules.hasFullCodec && started.header.fields[SALT_HEADER]];
    if (this.hasPositionalKeys) return runId;
    if (!seed || !isFirst) return salt ? uuid5(runId, String(take(salt))) : runId;
    // The payloads would keep the whole history in memory.
    const parts = started.input.payloads.map((one) =>
      encodingOf(one) === "json/plain" ? one.data.toString() : Buffer.from(one.data),
    );
    return () => seededBase(seed, this.name, this.workflowId, parts);
  }

  private finish(outcome: NonNullable<Run["outcome"]>): void {
    if (!this.isActive) this.disturb(new UsageError(IO_REMEDY, { cause: "error" in outcome ? outcome.error : undefined }));
    this.outcome ??= outcome;
    if (this.sagas.size || this.updates) this.abandonSagas();
  }

  /** A return that still waits for its work is cancelled, as if the function had awaited that. */
  cancel(): void {
    if (this.isCancelRequested) return;
    this.isCancelRequested = true;
    this.signals.waive();
    if (this.awaitsWork()) this.outcome = { error: new Cancelled() };
    this.cancelAll([...this.open.values()].filter((operation) => !operation.scope?.isShielded));
    this.wake();
  }

  /** A branch that the function leaves behind within a saga compensates before the run ends. */
  abandonSagas(): void {
    this.until(() => !this.isWindingUp()).then(() => {
      for (const abandon of this.sagas.values()) abandon();
    });
  }

  /** Whether the function has returned, and has left work behind that nothing has cancelled. */
  private awaitsWork(): boolean {
    if (!this.rules.hasSafeEnds || !this.outcome || !("value" in this.outcome)) return false;
    for (const operation of this.open.values()) if (operation.isWork && !operation.isUnwanted) return true;
    // A branch continues once the losers of its race have ended. Only their clean-ups could wait forever.
    return this.racers.size > 0 && !this.cleanUps.size;
  }

  /** Whether work, a handler or a clean-up can still continue. After the function's end, only operations with commands end. */
  private isWindingUp(): boolean {
    if (this.awaitsWork() || this.updates?.areWorking()) return true;
    return this.cleanUps.size > 0 && [...this.open.values()].some((one) => one.command || one.eventId);
  }

  /**
   * A wait that is left over never ends. It gets no `Cancelled`, because a `catch` could take that for a timeout, and act.
   * A block keeps its timers: they may be the deadlines of its work.
   */
  protected dropWaits(): void {
    if (!this.rules.hasSafeEnds) return;
    for (const wait of this.open.values()) {
      if (!(wait instanceof Wait) || isInOpenBlock(wait.scope)) continue;
      this.droppedWaits.push(wait);
      this.open.delete(wait.id);
      this.unsent.delete(wait);
      this.polled.delete(wait);
    }
  }

  protected waitsForNothing(): void {
    // Only a handler of updates could still resolve the promise that the function awaits.
    if (!this.updates?.handlers.size) this.refuse(IO_REMEDY);
    if (this.isCancelRequested) {
      this.wake();
      this.finish({ error: new Cancelled() });
    }
  }

  ownUpdates(): Updates {
    this.updates ??= new Updates(this);
    return this.updates;
  }

  ownMaps(): MapState {
    this.maps ??= new MapState();
    return this.maps;
  }

  answer({ queryType, queryArgs }: api.WorkflowQuery): api.Payloads {
    const handler = this.queries.get(queryType);
    if (!handler && queryType === STACK_QUERY) return pack(this.stack());
    if (!handler) throw new UsageError(`the function has no query '${queryType}' now, but [${[...this.queries.keys()]}]`);
    this.checkEncoded(queryArgs, `the input of the query ${queryType}`);
    let answer: unknown;
    let intrusion: Error | undefined;
    this.holder?.beginReading();
    try {
      answer = this.inspect(handler, this.rules.unpackAll(queryArgs));
    } finally {
      intrusion = this.holder?.endReading();
    }
    if (intrusion) throw intrusion;
    const what = `the answer to ${queryType}`;
    return this.host.checked(this.rules.pack([answer], what), what);
  }

  private stack(): string {
    if (this.hasEnded()) return `${this.name} has ended`;
    const lines = [...this.open.values()].slice(0, LISTED_COUNT_MAX).map((operation) => printable(operation.describe()));
    if (this.open.size > lines.length) lines.push(`and ${this.open.size - lines.length} more`);
    return `${this.name} waits for\n  ${lines.join("\n  ") || "an update"}`;
  }

  /** The markers that end a workflow task, once its operations have left `unsent`. */
  markers(): Init<api.Command>[] {
    if (this.maps && !this.hasEnded()) for (const window of this.maps.windows) window.checkRoom();
    if (!this.seen) return [];
    this.signals.checkStuck();
    const isOver = this.hasEnded();
    const record = this.seen.flush(this.rules.checksChanges && !isOver ? this.unsent.size : 0);
    const markers = record ? [marker(SEEN_MARKER, { seen: { payloads: [JSON_PLAIN(bytesOf(JSON.stringify(record)))] } })] : [];
    if (this.stateMarker) markers.push(this.stateMarker);
    // A server sees timers and work by itself.
    if (isOver || this.open.size > this.polled.size) return markers;
    const waits = [...this.polled].filter((one): one is Wait => one instanceof Wait && one.signalName !== undefined);
    if (waits.some((wait) => wait.span < Infinity)) return markers;
    const text = brief([...new Set(waits.slice(0, LISTED_COUNT_MAX).map((wait) => wait.describe()))].join(", "));
    if (text !== this.recordedWaits) markers.push(summarized(marker(WAIT_MARKER), text));
    this.recordedWaits = text;
    return markers;
  }

  hasEnded(): boolean {
    return Boolean(this.outcome) && !this.sagas.size && !this.isWindingUp();
  }

  /** Whether the function's result would hide a failure. The runtime tells that only after the macrotask of its code. */
  hidesFailure(): boolean {
    if (!this.unhandled?.size || !this.rules.hasSafeEnds || this.isCancelRequested) return false;
    return this.hasEnded() && "value" in Object(this.outcome);
  }

  closingCommand(): Init<api.Command> | undefined {
    if (this.mistake) throw this.mistake;
    const closing = this.outcome && this.commandFor(this.outcome);
    return this.hasEnded() ? closing : undefined;
  }

  private commandFor(outcome: NonNullable<Run["outcome"]>): Init<api.Command> {
    if ("value" in outcome) {
      if (this.continuation && outcome.value !== this.continuation)
        this.refuse("the function has to return ctx.continueAsNew(…)");
      // A request to cancel does not pass to the next run.
      if (this.continuation) return this.isCancelRequested ? CANCELLATION : this.nextRun(this.continuation);
      const result = this.store([outcome.value], `the result of ${this.name}`);
      // Handlers and clean-ups may change the state after the method has returned.
      const written = this.holder && this.hasEnded() ? this.holder.write() : undefined;
      if (written instanceof Failed) return this.commandFor({ error: written });
      this.stateMarker = written;
      return { commandType: api.CommandType.COMPLETE_WORKFLOW_EXECUTION, completeWorkflowExecutionCommandAttributes: { result } };
    }
    const cause = intended(outcome.error);
    if (!cause) throw outcome.error;
    if (!(cause instanceof Cancelled)) return command("failWorkflowExecution", { failure: failureOf(cause, this) });
    const remedy = "by a race or a saga: do not await it afterwards";
    if (!this.isCancelRequested) this.refuse(`${cause.message} ${remedy}`, `an operation was cancelled ${remedy}`);
    return CANCELLATION;
  }

  /** For a child or the next run. If a reset or a restore starts that again under this name, it has the same keys. */
  headerFor(name: string, isOwn: boolean, isAwaited = true): api.Header {
    const fields: api.Header["fields"] = { ...this.header?.fields, [KEYS_HEADER]: put(uuid5(this.originalId, name)) };
    if (isAwaited && this.heldKeys) fields[HELD_HEADER] = put(this.heldKeys);
    if (isOwn) Object.assign(fields, FORMAT_HEADERS);
    return { fields };
  }

  private nextRun(input: api.Payloads): Init<api.Command> {
    const header = this.headerFor(`next ${this.places.count} ${digest(input)}`, true);
    // The next run is a sibling of this one, or a loop would nest its spans without end.
    if (this.startTrace) header.fields[TRACE_HEADER] = this.startTrace;
    else delete header.fields[TRACE_HEADER];
    const carried = this.signals.carried();
    if (carried) header.fields[SIGNALS_HEADER] = carried;
    const indexedFields = { ...this.attributes, ...keyAttribute(this.nextKey ?? this.flowKey) };
    // A run that has begun under a former name continues under today's.
    const { name } = this.host.app.definition(this.name);
    const workflowType = name === this.name ? undefined : { name };
    return command("continueAsNewWorkflowExecution", {
      workflowType,
      input,
      header,
      memo: this.memo,
      searchAttributes: { indexedFields },
    });
  }
}
