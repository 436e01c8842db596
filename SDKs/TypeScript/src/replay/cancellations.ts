// A cancelled call of an object may succeed all the same. Its `await` then returns, and the next wait of its block gets the
// cancellation, unless that block has got it already and may be cleaning up.

interface Block {
  readonly parent: Block | undefined;
  readonly isShielded: boolean;
  /** When it began. */
  readonly moment: number;
}

/** One request to cancel the operations of a run or of a scope. The function itself is the block `undefined`. */
export class Cancellation {
  /** The moments in which code has got a result instead of `Cancelled`. */
  readonly spared = new Set<number>();
  private readonly told = new Set<Block | undefined>();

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

  /** Says that code in this block gets `Cancelled`, which may reach the blocks around it. */
  tell(block: Block | undefined): void {
    this.told.add(block);
    if (block) this.tell(block.parent);
  }

  /** Says that a race has kept the `Cancelled` of its losers from this block. */
  withhold(block: Block | undefined): void {
    this.told.delete(block);
    if (block) this.withhold(block.parent);
  }

  /** Whether the code of this moment has yet to get it. A block that began after the request counts as the one around it. */
  isOwedTo(block: Block | undefined, moment: number): boolean {
    if (!this.covers(block)) return false;
    if (!this.told.size) return true;
    let older = block;
    while (older && !this.follows(older.moment)) older = older.parent;
    return this.spared.has(moment) && !this.told.has(older);
  }
}
