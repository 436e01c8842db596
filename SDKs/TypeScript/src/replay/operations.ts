// The kinds of operations: activities, steps, children and waits.

import { randomBytes } from "node:crypto";
import { UsageError } from "../errors";
import type { StepOptions } from "../options";
import type { StepBody } from "../types";
import { duration, lengthOf, milliseconds } from "../wire/durations";
import { TICKET_ENCODING } from "../wire/names";
import type { Init } from "../wire/protobuf";
import {
  type Command,
  CommandType,
  type Header,
  type Payloads,
  type ScheduleActivityTaskCommandAttributes,
} from "../wire/schema";
import { checkNames } from "../wire/settings";
import { bytesOf, labelled } from "../wire/values";
import type { Cancellation } from "./cancellations";
import { type StepID, storable } from "./ids";
import { Operation } from "./operation";
import { type Policy, policyOf } from "./policies";
import type { RunState } from "./state";
import { Variables } from "./variables";

const STEP_OPTIONS = ["attempts", "timeout", "backoff", "backoffMax", "lease", "queue", "onMaxAttempts", "schema"];
const TICKET = labelled(TICKET_ENCODING);
const TICKET_PREFIX = randomBytes(6).toString("base64");
let ticketCount = 0;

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

export function checkStep(run: RunState, name: string, body: unknown, options?: StepOptions): void {
  run.checkAccess();
  if (!name || typeof name !== "string" || typeof body !== "function") {
    run.refuse('a step needs a name and a function, as in ctx.step("charge", () => charge(order))');
  }
  if (options) checkOptions(options);
}

/** An activity of a Temporal worker, or a step. */
export class Activity extends Operation {
  declare readonly run: RunState;
  readonly attributes: Init<ScheduleActivityTaskCommandAttributes> & { shared: Policy };
  readonly resultKind = "activity";
  readonly choosesPause: boolean;
  /** A step with the option `undo`. Its attempts end only with their bodies or their leases. */
  isBound = false;

  constructor(
    run: RunState,
    id: string,
    readonly name: string,
    readonly options: StepOptions,
    input: Payloads,
    lease = options.lease,
    hasOwnTimeout = false,
  ) {
    const { attempts, timeout, backoff, backoffMax } = options;
    const queue = options.queue ?? run.queue;
    const onMaxAttempts = options.onMaxAttempts ?? run.onMaxAttempts;
    const attributes = {
      activityId: id,
      activityType: { name: storable(name) },
      header: run.header,
      // A step with a fairness key is never eager, so only those in other queues get one.
      priority: options.queue && run.flowKey ? { fairnessKey: run.flowKey } : undefined,
      input,
      shared: policyOf({ attempts, timeout, backoff, backoffMax, lease, queue, onMaxAttempts, hasOwnTimeout }),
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
  isStep = true;
  isCompensation = false;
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
    { id, hasKey }: StepID,
    name: string,
    public body: StepBody,
    options: StepOptions,
    readonly undone?: StepID,
  ) {
    const ticket = TICKET_PREFIX + (ticketCount++).toString(36);
    const payload = TICKET(bytesOf(ticket));
    if (undone) payload.metadata = { ...payload.metadata, undoes: Buffer.from(undone.id) };
    super(run, id, name, options, { payloads: [payload] }, options.lease ?? run.host.app.lease, run.rules.format > 1);
    this.ticket = ticket;
    this.hasKey = hasKey;
  }

  bind(): void {
    this.isBound = true;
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
    if (this.isBound && this.isUnwanted && this.run.rules.format > 1) this.run.read(this, result, this.schema);
    super.complete(result);
  }

  cancel(cancellation?: Cancellation): void {
    if (!this.isCompensation) super.cancel(cancellation);
  }
}

export function ticketOf(input: Payloads): string {
  return input.payloads[0]?.data.toString("latin1") ?? "";
}

export class Child extends Operation {
  readonly resultKind = "child";
  workflowId = "";
  isAwaited = true;
  isStarted = false;

  noteRecord(workflowId: string, _header: Header): void {
    this.workflowId = workflowId;
  }

  noteStart(_runId: string): void {
    this.isStarted = true;
  }

  /** This is why the start is about to be refused. */
  noteUsedId(): void {}

  noteRefusal(error: unknown): void {
    this.end(undefined, error);
  }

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

/** Its id names the other run, so changed code cannot take it for a request to a third. */
export class CancelRequest extends Operation {
  static readonly PREFIX = "cancel ";

  constructor(run: RunState, workflowId: string) {
    const control = storable(run.nextId(CancelRequest.PREFIX + workflowId));
    super(run, control, {
      commandType: CommandType.REQUEST_CANCEL_EXTERNAL_WORKFLOW_EXECUTION,
      requestCancelExternalWorkflowExecutionCommandAttributes: { workflowId, control },
    });
  }
}

/** A sleep, or a wait for a signal or a condition. With a `span` it has a timer. */
export class Wait extends Operation {
  declare readonly run: RunState;
  isWork = false;
  /** Of its timer, in milliseconds. */
  readonly span: number;
  signalName?: string;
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
    super(run, id, timer && { commandType: CommandType.START_TIMER, startTimerCommandAttributes: timer });
    this.span = timer ? lengthOf(timer.startToFireTimeout) : Infinity;
  }

  describe(): string {
    const subject = this.signalName === undefined ? `a ${this.purpose}` : `signal '${this.signalName}'`;
    const line = this.line();
    return line ? `${subject} at ${line}` : subject;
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
