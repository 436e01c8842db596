// The kinds of operations: activities, steps, children and waits.

import { randomBytes } from "node:crypto";
import { UsageError } from "../errors";
import type { Duration, StepOptions } from "../options";
import type { StepBody } from "../types";
import { duration, lengthOf, milliseconds } from "../wire/durations";
import { COMPARES_HEADER, JOIN_HEADER, STEP_ID_KEY, TICKET_ENCODING, UNDOES_KEY } from "../wire/names";
import type { Init } from "../wire/protobuf";
import { type Command, CommandType, type Header, ParentClosePolicy, type Payload, type Payloads } from "../wire/schema";
import { checkNames } from "../wire/settings";
import { bytesOf, labelled, put, sizeOf, take } from "../wire/values";
import { command } from "./commands";
import { recordedId, type StepIdentity, storable } from "./ids";
import { Variables } from "./isolation";
import type { Start } from "./maps/messages";
import { type Branch, type Cancellation, Operation } from "./operation";
import { POLICY_OPTIONS, type Policy, policyOf } from "./policies";
import type { RunState } from "./state";

const ACTIVITY_OPTIONS = [...POLICY_OPTIONS, "schema", "formerNames"];
const STEP_OPTIONS = ["id", ...ACTIVITY_OPTIONS];
const TICKET = labelled(TICKET_ENCODING);
const TICKET_PREFIX = randomBytes(6).toString("base64");
/** Begins the id of `ctx.cancel`, which names the other run. So changed code cannot take it for a request to a third. */
export const CANCEL_PREFIX = "cancel ";
// Servers shorten very long timers, so all lengths beyond this count as equal.
const TIMER_MILLISECONDS_MAX = 50 * 365 * 86_400_000;
let ticketCount = 0;

export function checkChoice(onMaxAttempts: unknown): void {
  if (onMaxAttempts === undefined || onMaxAttempts === "pause" || onMaxAttempts === "fail") return;
  throw new UsageError(`the option onMaxAttempts is ${JSON.stringify(onMaxAttempts)}, and must be "pause" or "fail"`);
}

export function checkFormerNames(names: unknown): void {
  if (names === undefined || (Array.isArray(names) && names.every((name) => name && typeof name === "string"))) return;
  throw new UsageError(`the option formerNames is '${String(names)}': give an array of names, such as ["authorize"]`);
}

export function checkOptions(options: StepOptions, names = ACTIVITY_OPTIONS): void {
  checkNames(options, names);
  checkChoice(options.onMaxAttempts);
  checkFormerNames(options.formerNames);
  if (typeof (options.readOnly ?? false) !== "boolean") throw new UsageError("the option readOnly must be true or false");
  for (const name of ["attempts", "timeout", "backoff", "backoffMax", "lease"] as const) {
    if (milliseconds(options[name] ?? 1) < 1)
      throw new UsageError(`the option ${name} is ${options[name]}, and must be at least 1`);
  }
}

export function checkStep(run: RunState, name: string, body: unknown, options?: StepOptions): void {
  run.checkAccess();
  if (!name || typeof name !== "string" || typeof body !== "function") {
    run.refuse('a step needs a name and a function, as in ctx.step("charge", () => charge(order))');
  }
  if (!options) return;
  checkOptions(options, STEP_OPTIONS);
  checkId(run, name, options.id);
}

export function checkId(run: RunState, name: string, id: StepOptions["id"]): void {
  if (id !== undefined) requireId(run, id, `the step '${name}'`);
}

export function requireId(run: RunState, id: unknown, subject: string): void {
  if (typeof id === "string" ? id : typeof id === "bigint" || Number.isSafeInteger(id)) return;
  const shown = id === "" ? "empty" : typeof id === "number" || id === null ? id : `of the type ${typeof id}`;
  run.refuse(`the id of ${subject} is ${shown}: give a non-empty string, a safe integer or a bigint`);
}

/** A saga also waits for the clean-ups that were begun within it. */
export function isWithinSaga(scope: Branch | undefined): boolean {
  if (!scope) return false;
  return scope.run.sagas.has(scope) || isWithinSaga(scope.isShielded ? scope.origin : scope.parent);
}

/** An activity of a Temporal worker, or a step. */
export class Activity extends Operation {
  declare readonly run: RunState;
  readonly attributes: Policy["fields"] & { shared: Policy };
  readonly resultKind = "activity";
  readonly choosesPause: boolean;

  constructor(
    run: RunState,
    id: string,
    readonly name: string,
    readonly options: StepOptions,
    input: Payloads,
    lease = options.lease,
    hasOwnTimeout = false,
  ) {
    const { timeout, backoff, backoffMax, readOnly } = options;
    const queue = options.queue ?? run.queue;
    const onMaxAttempts = options.onMaxAttempts ?? run.onMaxAttempts;
    // Where nothing can pause, an outage must not end a step.
    const attempts = options.attempts ?? (onMaxAttempts === "pause" && run.lacks("pausesSteps") ? Infinity : undefined);
    const attributes = {
      activityId: id,
      activityType: { name: storable(name) },
      header: run.header,
      // A step with a fairness key is never eager, so only those in other queues get one.
      priority: options.queue && run.flowKey ? { fairnessKey: run.flowKey } : undefined,
      input,
      shared: policyOf({ attempts, timeout, backoff, backoffMax, lease, queue, onMaxAttempts, readOnly, hasOwnTimeout }),
      requestEagerExecution: false,
    };
    super(run, id, { commandType: CommandType.SCHEDULE_ACTIVITY_TASK, scheduleActivityTaskCommandAttributes: attributes });
    this.attributes = attributes;
    this.choosesPause = onMaxAttempts === "pause";
  }

  withdrawal(): Init<Command> {
    return command("requestCancelActivityTask", { scheduledEventId: this.eventId });
  }
}

/** Its input is a unique ticket, by which a worker knows that its closure is of the same history as the task. */
export class Step extends Activity {
  ticket: string;
  isStep = true;
  isCompensation = false;
  /** A compensation may follow it, so its attempts end only with their bodies or their leases. */
  isInSaga = this.run.rules.hasSafeEnds && isWithinSaga(this.scope);
  /** The step of `ctx.now`. Its result is the time at which the server has started the attempt. */
  isClock = false;
  /** What the body sees: the stores of the code that has made the step. */
  variables = new Variables();
  /** The attempts of this process that have got its body. */
  attemptCount = 0;
  /** Of a bound step, also if it was cancelled too late. */
  storedResult?: Payloads;

  constructor(
    run: RunState,
    readonly identity: StepIdentity,
    name: string,
    public body: StepBody,
    options: StepOptions,
    readonly undone?: StepIdentity,
  ) {
    const ticket = TICKET_PREFIX + (ticketCount++).toString(36);
    const payload = TICKET(bytesOf(ticket));
    const { place, id } = identity;
    if (id !== undefined) payload.metadata = { ...payload.metadata, [STEP_ID_KEY]: Buffer.from(id) };
    if (undone) payload.metadata = { ...payload.metadata, [UNDOES_KEY]: Buffer.from(undone.place) };
    super(run, place, name, options, { payloads: [payload] }, options.lease ?? run.host.app.lease, run.rules.hasOwnTimeouts);
    this.ticket = ticket;
  }

  /** A scheduled step keeps its key, whatever id a deploy adds or removes. Only one without a key takes the id of the code. */
  noteRecord(input: Payloads): void {
    const { identity } = this;
    this.ticket = ticketOf(input);
    identity.id = recordedId(input) ?? (identity.hasKeyByPlace ? undefined : identity.id);
  }

  label(): string {
    return labelOf(this.id, this.identity.id);
  }

  bind(): void {
    this.isBound = true;
    this.isInSaga = true;
    this.attributes.shared = policyOf({ ...this.attributes.shared.choices, hasOwnTimeout: true });
  }

  /** Runs an attempt with the stores of its function, and with the client of its worker. */
  enter<T>(attempt: () => T): T {
    const { host } = this.run;
    this.isEntered = true;
    return this.variables.enter(() => host.app.clients.inStepOf(host, attempt));
  }

  complete(result: Payloads): void {
    if (this.isBound) this.storedResult = result;
    // The compensation will read it. If it is unfit, the run stalls before that uses an attempt up.
    if (this.isBound && this.isUnwanted && this.run.rules.stallsOnMistakes) this.run.read(this, result, this.schema);
    super.complete(result);
  }

  cancel(cancellation?: Cancellation): void {
    if (!this.isCompensation) super.cancel(cancellation);
  }
}

export function labelOf(place: string, id: string | undefined): string {
  return id === undefined ? place : `${place} with the id ${JSON.stringify(id)}`;
}

export function ticketOf(input: Payloads): string {
  return input.payloads[0]?.data.toString("latin1") ?? "";
}

/** The value of the header that delays a child or a call. */
export function delayOf(delay: Duration): Payload {
  return put(Math.min(Math.max(Math.ceil(milliseconds(delay)), 0), Number.MAX_SAFE_INTEGER));
}

export class Child extends Operation {
  declare readonly run: RunState;
  readonly resultKind = "child";
  readonly isAwaited: boolean;
  workflowId: string;
  isStarted = false;
  readonly mayJoin: boolean;
  /** It has got the run that somebody else has started under its id. */
  isJoined = false;
  /** Only one that has asked for the first input of its id keeps its own. */
  readonly comparedInput?: Payloads;

  /** Without `start` it has no command, and its caller ends it. */
  constructor(run: RunState, control: string, isAwaited: boolean, start?: Start) {
    const parentClosePolicy = isAwaited ? ParentClosePolicy.REQUEST_CANCEL : ParentClosePolicy.ABANDON;
    super(run, control, start && command("startChildWorkflowExecution", { ...start, control, parentClosePolicy }));
    this.isAwaited = isAwaited;
    this.workflowId = start?.workflowId ?? "";
    if (start) this.inputByteCount = sizeOf(start.input as Payloads);
    this.mayJoin = Boolean(start?.header?.fields?.[JOIN_HEADER]);
    if (start?.header?.fields?.[COMPARES_HEADER]) this.comparedInput = start.input as Payloads;
  }

  noteRecord(workflowId: string, _header: Header): void {
    this.workflowId = workflowId;
  }

  noteStart(_runId: string): void {
    this.isStarted = true;
  }

  noteRefusal(error: unknown, _isIdUsed: boolean): void {
    this.end(undefined, error);
  }

  /** A parent never cancels a run that it has only joined. It stops waiting, and needs no command for that. */
  leave(): void {
    if (!this.isJoined || !this.isUnwanted) return;
    this.run.recorded.delete(this.eventId);
    this.end();
  }

  cancel(cancellation?: Cancellation): void {
    super.cancel(cancellation);
    this.leave();
  }

  withdrawal(): Init<Command> | undefined {
    if (!this.isStarted) return undefined;
    return command("requestCancelExternalWorkflowExecution", {
      workflowId: this.workflowId,
      control: this.id,
      childWorkflowOnly: true,
    });
  }
}

/**
 * A sleep, or a wait for a signal or a condition. With a `span` it has a timer.
 * The history decides how long that runs. If it fires before the length that the code asks for, it starts again for the rest.
 */
export class Wait extends Operation {
  declare readonly run: RunState;
  isWork = false;
  /** Of its timer, in milliseconds. */
  readonly span: number;
  /** The sum of the timer's recorded lengths. */
  recordedSpan = 0;
  signalName?: string;
  /** Other waits for its signal may be open beside it. */
  isShared = false;
  expire = (): void => this.end();

  /** Each `purpose` has its own counter, so the timer of a sleep never becomes the timeout of a signal. */
  constructor(
    run: RunState,
    readonly purpose: string,
    private readonly line: () => string,
    span?: number,
  ) {
    const id = storable(run.nextId(purpose));
    const timer = span === undefined ? undefined : { timerId: id, startToFireTimeout: duration(span) };
    super(run, id, timer && command("startTimer", timer));
    this.span = timer ? lengthOf(timer.startToFireTimeout) : Infinity;
  }

  /** The milliseconds that the code asks for beyond the recorded ones. Rounding does not count. */
  excess(): number {
    const excess = Math.min(this.span, TIMER_MILLISECONDS_MAX) - Math.min(this.recordedSpan, TIMER_MILLISECONDS_MAX);
    return Math.abs(excess) > 1 ? excess : 0;
  }

  /**
   * The first workflow task that completes after this event decides for all versions of the code.
   * A pin records a longer wait, because something else may end that before its further timer is sent.
   */
  fire(): void {
    const { run, id } = this;
    const key = `timer ${this.eventId}`;
    const mayContinue = run.rules.extendsWaits && run.open.has(id);
    if (mayContinue && !run.isReplaying && this.excess() > 0) run.pin(key, put(this.excess()));
    const rest = mayContinue && run.pinned(key);
    if (rest) {
      this.eventId = 0;
      this.command = command("startTimer", { timerId: id, startToFireTimeout: duration(Number(take(rest))) });
      run.unsent.add(this);
    } else {
      this.expire();
    }
  }

  describe(): string {
    const subject = this.signalName === undefined ? `a ${this.purpose}` : `signal '${this.signalName}'`;
    const line = this.line();
    return line ? `${subject} at ${line}` : subject;
  }

  withdrawal(): Init<Command> {
    return command("cancelTimer", { timerId: this.id });
  }

  end(value?: unknown, error?: unknown): void {
    super.end(value, error);
    this.run.polled.delete(this);
    if (this.run.recorded.has(this.eventId)) this.run.unwanted.add(this);
  }
}
