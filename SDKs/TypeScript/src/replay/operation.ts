// What a function waits for. Most operations have a command, and an event of the history ends them.

import { Cancelled, ignore } from "../errors";
import type { Schema } from "../options";
import type { Init } from "../wire/protobuf";
import type { Command, Payloads } from "../wire/schema";
import type { Cancellation } from "./cancellations";
import type { ResultKind } from "./room";
import { findsRejections } from "./runtime";

/** A scope, as its operations and the scopes within it see it. */
export interface Branch {
  readonly run: Owner;
  readonly parent: Branch | undefined;
  /** Where it was begun or registered. Handlers and clean-ups have no parent, because they outlast that scope. */
  readonly origin: Branch | undefined;
  /** Within a clean-up, which no cancellation from outside reaches. */
  readonly isShielded: boolean;
  readonly moment: number;
  readonly hasEnded: boolean;
  readonly updateId: string | undefined;
  readonly isCancelled: boolean;
  /** The first request to cancel its operations. */
  request?: Cancellation;
  isClosed(): boolean;
  isCancelledAbove(): boolean;
  /** Whether it is within the loser of a race, whose code has got `Cancelled`. */
  knowsItsLoss(): boolean;
  /** Says that its code gets `Cancelled`. */
  noteCancelled(): void;
  /** Says that its code gets the result of a call of an object. */
  noteCall(): void;
}

/** A run, as its operations see it. */
export interface Owner {
  readonly open: Map<string, Operation>;
  readonly unsent: Set<Operation>;
  readonly unwanted: Set<Operation>;
  readonly sagas: ReadonlyMap<Branch, unknown>;
  scope(): Branch | undefined;
  begin(operation: Operation): void;
  wake(): void;
  read(operation: Operation, result: Payloads, schema?: Schema<unknown>): unknown;
}

export class Operation {
  readonly scope = this.run.scope();
  readonly promise: Promise<never>;
  /** Of the event that records its command. */
  eventId = 0;
  isUnwanted = false;
  cancellation?: Cancellation;
  /** Whether it ends by itself, and counts toward the run's open work. */
  isWork = true;
  isStep = false;
  /** A step with the option `undo`. */
  isBound = false;
  /** A call of an object. */
  isCall = false;
  /** A map has begun it, cancels it, and checks its own replay. After a repair, it begins items that the failure has held back. */
  isPart = false;
  /** Whether this process has called its body. */
  isEntered = false;
  inputByteCount = 0;
  resultKind?: ResultKind;
  schema?: Schema<unknown>;
  /** Is asked whenever the code is blocked, if the run polls it. It calls `end` or `complete` if the wait is over. */
  poll?: () => void;
  private resolve!: (value: never) => void;
  private reject!: (error: unknown) => void;

  constructor(
    readonly run: Owner,
    readonly id: string,
    public command?: Init<Command>,
  ) {
    this.promise = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
    run.begin(this);
  }

  /** What an operator reads after "waits for". */
  describe(): string {
    return this.isStep ? `step ${this.id}` : this.id;
  }

  /** What a mismatch calls it. */
  label(): string {
    return this.id;
  }

  /** The command that cancels it, if that is possible now. */
  withdrawal(): Init<Command> | undefined {
    return undefined;
  }

  /** Once work is recorded, its caller gets `Cancelled` only with its end. */
  cancel(cancellation?: Cancellation): void {
    if (this.isUnwanted || this.isPart || !this.run.open.has(this.id)) return;
    this.isUnwanted = true;
    this.cancellation = cancellation;
    if (!this.eventId || !this.isWork) this.end();
    if (this.eventId) this.run.unwanted.add(this);
  }

  end(value?: unknown, error?: unknown): void {
    if (this.run.unwanted.size) this.run.unwanted.delete(this);
    if (!this.run.open.delete(this.id)) return;
    if (this.run.unsent.size) this.run.unsent.delete(this);
    this.run.wake();
    if (this.isUnwanted) {
      this.scope?.noteCancelled();
      this.cancellation?.tell(this.scope);
    }
    if (this.isUnwanted || error) {
      // Failed work that nothing awaits stalls the run at its end.
      if (this.isUnwanted || !this.isWork || !findsRejections) this.promise.catch(ignore);
      this.reject(this.isUnwanted ? new Cancelled(`${this.id} was cancelled`) : error);
    } else {
      this.resolve(value as never);
    }
  }

  complete(result: Payloads): void {
    this.end(this.run.read(this, result, this.isUnwanted ? undefined : this.schema));
  }
}
