// What a function waits for. Most operations have a command, and an event of the history ends them.

import { Cancelled, ignore } from "../errors";
import type { Schema } from "../options";
import type { Init } from "../wire/protobuf";
import type { Command, Payloads } from "../wire/schema";
import type { ResultKind } from "./room";
import { findsRejections } from "./runtime";

/** A scope, as its operations and the scopes within it see it. */
export class Branch {
  readonly moment = this.run.moment;
  /** Where it was begun or registered. Handlers and clean-ups have no parent, because they outlast that scope. */
  origin: Branch | undefined = this.parent;
  updateId: string | undefined = this.parent?.updateId;
  /** Within a clean-up, which no cancellation from outside reaches. */
  isShielded: boolean = this.parent?.isShielded ?? false;
  isCancelled = false;
  /** Its code has got `Cancelled` since the run was cancelled. A block begins with what the code around it knows. */
  knowsCancellation: boolean = (this.parent ?? this.run).knowsCancellation;
  /** The first request to cancel its operations. */
  request?: Cancellation;
  hasEnded = false;
  /** A call of an object has completed within it. */
  hasCalled = false;
  /** Such a call has completed after the scope was stopped. */
  hasCalledLate = false;
  /** A call has completed within it, or a saga with compensations has ended. No cancellation undoes these. */
  hasEffect = false;
  protected hasStopped = false;
  /** Only the loser of a race has one. */
  protected loss?: "untold" | "told";

  constructor(
    readonly run: Owner,
    readonly parent: Branch | undefined,
  ) {}

  /** Then it cancels whatever its code still begins. */
  isClosed(): boolean {
    return this.hasStopped || this.loss !== undefined || (this.parent?.isClosed() ?? false);
  }

  /** Whether it is within the loser of a race, whose code has got `Cancelled`. */
  knowsItsLoss(): boolean {
    return this.loss === "told" || (this.parent?.knowsItsLoss() ?? false);
  }

  /** Says that its code gets `Cancelled`. The function itself learns nothing from a clean-up or an update handler. */
  noteCancelled(): void {
    this.loss &&= "told";
    this.knowsCancellation = this.run.isCancelRequested && !this.isShielded;
    if (this.parent) this.parent.noteCancelled();
    else if (!this.isShielded && !this.updateId) this.run.noteCancelled();
  }

  /** Says that its code gets the result of a call of an object. */
  noteCall(): void {
    this.hasCalled = true;
    this.hasCalledLate ||= this.isCancelled;
    this.hasEffect = true;
    this.parent?.noteCall();
  }

  noteEffect(): void {
    this.hasEffect = true;
    this.parent?.noteEffect();
  }

  /** Whether a cancellation of the run or of an enclosing scope has arrived. */
  isCancelledAbove(): boolean {
    if (this.parent) return this.parent.isCancelled || this.parent.isCancelledAbove();
    return this.run.isCancelRequested && !this.isShielded;
  }

  contains(other: Branch | undefined): boolean {
    return other !== undefined && (other === this || this.contains(other.parent));
  }
}

/**
 * One request to cancel the operations of a run or of a scope. The function itself is the block `undefined`.
 * A cancelled call of an object may succeed all the same. Its `await` then returns, and the next wait of its block gets the
 * cancellation, unless that block has got it already and may be cleaning up.
 */
export class Cancellation {
  /** The moments in which code has got a result instead of `Cancelled`. */
  readonly spared = new Set<number>();
  private readonly told = new Set<Branch | undefined>();

  constructor(
    private readonly since: number,
    private readonly scope?: Branch,
  ) {}

  /** Whether it has arrived after the code of that moment. */
  follows(moment: number): boolean {
    return this.since >= moment;
  }

  covers(block: Branch | undefined): boolean {
    if (!this.scope) return !block?.isShielded;
    return block !== undefined && (block === this.scope || this.covers(block.parent));
  }

  /** Says that code in this block gets `Cancelled`, which may reach the blocks around it. */
  tell(block: Branch | undefined): void {
    this.told.add(block);
    if (block) this.tell(block.parent);
  }

  /** Says that a race has kept the `Cancelled` of its losers from this block. */
  withhold(block: Branch | undefined): void {
    this.told.delete(block);
    if (block) this.withhold(block.parent);
  }

  /** Whether the code of this moment has yet to get it. A block that began after the request counts as the one around it. */
  isOwedTo(block: Branch | undefined, moment: number): boolean {
    if (!this.covers(block)) return false;
    if (!this.told.size) return true;
    let older = block;
    while (older && !this.follows(older.moment)) older = older.parent;
    return this.spared.has(moment) && !this.told.has(older);
  }
}

/** A run, as its operations see it. */
export interface Owner {
  readonly moment: number;
  readonly isCancelRequested: boolean;
  readonly knowsCancellation: boolean;
  readonly open: Map<string, Operation>;
  readonly unsent: Set<Operation>;
  readonly unwanted: Set<Operation>;
  readonly sagas: ReadonlyMap<Branch, unknown>;
  scope(): Branch | undefined;
  begin(operation: Operation): void;
  wake(): void;
  noteCancelled(): void;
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
      (this.scope ?? this.run).noteCancelled();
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
