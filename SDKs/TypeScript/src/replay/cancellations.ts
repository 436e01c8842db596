// A cancelled call of an object may succeed all the same. Its `await` then returns, and the next wait gets the cancellation.

interface Block {
  readonly parent: Block | undefined;
  readonly isShielded: boolean;
}

/** One request to cancel the operations of a run or of a scope. */
export class Cancellation {
  /** The moments in which code has got `Cancelled`, and of those in which it has got a result instead. */
  readonly told = new Set<number>();
  readonly spared = new Set<number>();

  constructor(
    private readonly since: number,
    private readonly scope?: Block,
  ) {}

  /** Whether it has arrived after the code of that moment. */
  follows(moment: number): boolean {
    return this.since >= moment;
  }

  covers(block: Block | undefined): boolean {
    if (!this.scope) return !block?.isShielded;
    return block !== undefined && (block === this.scope || this.covers(block.parent));
  }

  /**
   * Whether the code of this moment has yet to get it. Once a branch has got it, that may be cleaning up.
   * Then it is owed only to code that continues from a result.
   */
  isOwedTo(block: Block | undefined, moment: number): boolean {
    return this.covers(block) && (!this.told.size || (this.spared.has(moment) && !this.told.has(moment)));
  }
}
