// What a function waits for. Most operations have a command, and an event of the history ends them.

import { randomBytes } from "node:crypto";
import { Cancelled, ignore, UsageError } from "../errors";
import type { Schema, StepOptions } from "../options";
import type { StepBody } from "../types";
import { duration, milliseconds } from "../wire/durations";
import { unfitResults } from "../wire/failures";
import type { Init } from "../wire/protobuf";
import { type Command, CommandType, type Payloads, type ScheduleActivityTaskCommandAttributes } from "../wire/schema";
import { checkNames } from "../wire/settings";
import { labelled, unpack, validated } from "../wire/values";
import type { StepID } from "./ids";
import type { Run } from "./run";
import { currentScope } from "./scopes";
import { Variables } from "./variables";

const STEP_OPTIONS = ["attempts", "timeout", "backoff", "backoffMax", "lease", "queue", "onMaxAttempts", "schema"];
const TICKET = labelled("raftoral/ticket");
const TICKET_PREFIX = randomBytes(6).toString("base64");
let ticketCount = 0;

export class Operation {
  readonly scope = currentScope(this.run);
  readonly moment = this.run.moment;
  readonly promise: Promise<never>;
  /** Of the event that records its command. */
  eventId = 0;
  isUnwanted = false;
  /** Whether it ends by itself, and counts toward the run's open work. */
  isWork = true;
  inputByteCount = 0;
  schema?: Schema<unknown>;
  private resolve!: (value: never) => void;
  private reject!: (error: unknown) => void;

  constructor(
    readonly run: Run,
    readonly id: string,
    public command?: Init<Command>,
  ) {
    this.promise = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
    run.open.set(id, this);
    if (run.undos.length) run.dropUndos();
    if (command) run.unsent.add(this);
    if (this.scope?.isClosed()) run.whenBlocked(() => this.cancel());
  }

  /** The command that cancels it, if that is possible now. */
  withdrawal(): Init<Command> | undefined {
    return undefined;
  }

  /** Once work is recorded, its caller gets `Cancelled` only with its end. */
  cancel(): void {
    if (this.isUnwanted || !this.run.open.has(this.id)) return;
    this.isUnwanted = true;
    if (!this.eventId || !this.isWork) this.end();
    if (this.eventId) this.run.unwanted.add(this);
  }

  end(value?: unknown, error?: unknown): void {
    this.run.unwanted.delete(this);
    if (!this.run.open.delete(this.id)) return;
    this.run.unsent.delete(this);
    this.run.wake(this.moment);
    if (this.isUnwanted || error) {
      this.promise.catch(ignore);
      this.reject(this.isUnwanted ? new Cancelled(`${this.id} was cancelled`) : error);
    } else {
      this.resolve(value as never);
    }
  }

  complete(result: Payloads): void {
    const value = unpack(result);
    this.end(this.schema && !this.isUnwanted ? this.read(value, this.schema) : value);
  }

  protected read(value: unknown, schema: Schema<unknown>): Promise<unknown> {
    return validated(value, schema, `the value of ${this.id}`);
  }
}

export function checkChoice(onMaxAttempts: unknown): void {
  if (onMaxAttempts === undefined || onMaxAttempts === "pause" || onMaxAttempts === "fail") return;
  throw new UsageError(`the option onMaxAttempts is ${JSON.stringify(onMaxAttempts)}, and must be "pause" or "fail"`);
}

export function checkOptions(options: StepOptions): void {
  checkNames(options, STEP_OPTIONS);
  checkChoice(options.onMaxAttempts);
  for (const name of ["attempts", "timeout", "backoff", "backoffMax", "lease"] as const) {
    if (milliseconds(options[name] ?? 1) < 1)
      throw new UsageError(`the option ${name} is ${options[name]}, and must be at least 1`);
  }
}

/** An activity of a Temporal worker, or a step. */
export class Activity extends Operation {
  readonly attributes: Init<ScheduleActivityTaskCommandAttributes>;
  readonly choosesPause: boolean;
  /** A step with the option `undo`. Its attempts end only with their bodies or their leases. */
  isBound = false;

  constructor(
    run: Run,
    id: string,
    readonly name: string,
    readonly options: StepOptions,
    input: Payloads,
    lease = options.lease,
  ) {
    const backoff = milliseconds(options.backoff ?? 1_000);
    const onMaxAttempts = options.onMaxAttempts ?? run.host.app.onMaxAttempts;
    const attributes = {
      activityId: id,
      activityType: { name },
      taskQueue: { name: options.queue ?? run.queue },
      header: run.header,
      input,
      startToCloseTimeout: duration(options.timeout ?? 600_000),
      heartbeatTimeout: lease ? duration(lease) : undefined,
      retryPolicy: {
        initialInterval: duration(backoff),
        maximumInterval: duration(Math.max(backoff, milliseconds(options.backoffMax ?? 100_000))),
        maximumAttempts: Math.min(options.attempts ?? 10, 2 ** 31 - 1),
        nonRetryableErrorTypes: onMaxAttempts && [`RaftoralOnMaxAttempts:${onMaxAttempts}`],
      },
      requestEagerExecution: false,
    };
    super(run, id, { commandType: CommandType.SCHEDULE_ACTIVITY_TASK, scheduleActivityTaskCommandAttributes: attributes });
    this.attributes = attributes;
    this.choosesPause = onMaxAttempts === "pause";
  }

  withdrawal(): Init<Command> {
    return {
      commandType: CommandType.REQUEST_CANCEL_ACTIVITY_TASK,
      requestCancelActivityTaskCommandAttributes: { scheduledEventId: this.eventId },
    };
  }
}

/** Its input is a unique ticket, by which a worker knows that its closure is of the same history as the task. */
export class Step extends Activity {
  ticket: string;
  readonly hasKey: boolean;
  isCompensation = false;
  /** The step of `ctx.now`. Its result is the time at which the server has started the attempt. */
  isClock = false;
  /** What the body sees: the stores of the code that has made the step. */
  variables = new Variables();
  /** Of a bound step, also if it was cancelled too late. */
  storedResult?: Payloads;

  constructor(
    run: Run,
    { id, hasKey }: StepID,
    name: string,
    public body: StepBody,
    options: StepOptions,
    readonly undone?: StepID,
  ) {
    const ticket = TICKET_PREFIX + (ticketCount++).toString(36);
    const payload = TICKET(Buffer.from(ticket));
    if (undone) payload.metadata = { ...payload.metadata, undoes: Buffer.from(undone.id) };
    super(run, id, name, options, { payloads: [payload] }, options.lease ?? run.host.app.lease);
    this.ticket = ticket;
    this.hasKey = hasKey;
  }

  bind(): void {
    const { retryPolicy } = this.attributes;
    this.isBound = true;
    this.attributes.retryPolicy = {
      ...retryPolicy,
      nonRetryableErrorTypes: [...(retryPolicy?.nonRetryableErrorTypes ?? []), "RaftoralOnTimeout:wait"],
    };
  }

  complete(result: Payloads): void {
    if (this.isBound) this.storedResult = result;
    super.complete(result);
  }

  protected read(value: unknown, schema: Schema<unknown>): Promise<unknown> {
    return validated(value, schema, `the value of ${this.id}`, unfitResults);
  }

  cancel(): void {
    if (!this.isCompensation) super.cancel();
  }
}

export function ticketOf(input: Payloads): string {
  return input.payloads[0]?.data.toString("latin1") ?? "";
}

export class Child extends Operation {
  workflowId = "";
  isAwaited = true;
  isStarted = false;

  withdrawal(): Init<Command> | undefined {
    if (!this.isStarted) return undefined;
    return {
      commandType: CommandType.REQUEST_CANCEL_EXTERNAL_WORKFLOW_EXECUTION,
      requestCancelExternalWorkflowExecutionCommandAttributes: {
        workflowId: this.workflowId,
        control: this.id,
        childWorkflowOnly: true,
      },
    };
  }
}

/** A sleep, or a wait for a signal or a condition. With a `span` it has a timer. */
export class Wait extends Operation {
  isWork = false;
  /** Is asked whenever the code is blocked. It calls `end` or `complete` if the wait is over. */
  poll?: () => void;
  expire = (): void => this.end();

  constructor(run: Run, id: string, span?: number) {
    const timer = span === undefined ? undefined : { timerId: id, startToFireTimeout: duration(span) };
    super(run, id, timer && { commandType: CommandType.START_TIMER, startTimerCommandAttributes: timer });
  }

  withdrawal(): Init<Command> {
    return { commandType: CommandType.CANCEL_TIMER, cancelTimerCommandAttributes: { timerId: this.id } };
  }

  end(value?: unknown, error?: unknown): void {
    super.end(value, error);
    this.run.polled.delete(this);
    if (this.run.recorded.has(this.eventId)) this.run.unwanted.add(this);
  }
}
