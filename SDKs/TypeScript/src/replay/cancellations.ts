// A cancelled call of an object may succeed all the same. Its `await` then returns, and the next wait gets the cancellation.

import type { Moment } from "./ids";

interface Block {
  readonly parent: Block | undefined;
  readonly isShielded: boolean;
}

/** One request to cancel the operations of a run or of a scope. */
export class Cancellation {
  /** The numbers of the moments in which code has got `Cancelled`, and of those in which it has got a result instead. */
  readonly told = new Set<number>();
  readonly spared = new Set<number>();

  constructor(
    private readonly since: number,
    private readonly scope?: Block,
  ) {}

  /** Whether it has arrived after the code of that moment. */
  follows(moment: Moment): boolean {
    return this.since >= moment.last;
  }

  covers(block: Block | undefined): boolean {
    if (!this.scope) return !block?.isShielded;
    return block !== undefined && (block === this.scope || this.covers(block.parent));
  }

  /**
   * Whether the code of this moment has yet to get it. Once a branch has got it, that may be cleaning up.
   * Then it is owed only to code that continues from a result, and has not waited for such a branch.
   */
  isOwedTo(block: Block | undefined, moment: Moment): boolean {
    if (!this.covers(block)) return false;
    if (!this.told.size) return true;
    if (!this.spared.has(moment.last)) return false;
    const causes = new Set([moment]);
    for (const one of causes) {
      if (this.told.has(one.last)) return false;
      if (one.last < this.since) continue;
      if (one.cause) causes.add(one.cause);
      for (const point of one.joined ?? []) causes.add(point.moment);
    }
    return true;
  }
}
