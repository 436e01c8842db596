// Tells which code continues after `Promise.all` and its relatives, so that a step there can repeat a name and have a key.
//
// The native functions still decide. They are only observed, which leaves the order of all other microtasks as it is.

import type { Moment, Point } from "./ids";

// How many microtasks deep a continuation is followed. Beyond that, a repeated step may lack its key.
const DEPTH_MAX = 64;
const KINDS = ["all", "allSettled", "any", "race"] as const;
const RESOLVED = Promise.resolve();
type Kind = (typeof KINDS)[number];
type Combinator = (this: unknown, inputs: Iterable<unknown>) => unknown;

interface Joiner {
  moment: Moment;
  readonly stepIds: { readonly count: number };
}

let current: Joiner | undefined;

/** Says whose code executes from now on. */
export function followJoins(run: Joiner | undefined): void {
  current = run;
}

/**
 * Gives a moment to the microtasks between `open` and `close`, and to those that they cause. The queue keeps its order, so
 * these stay between the repetitions of both. Another branch that the same result has woken stays outside.
 */
class Bracket {
  private depth = 0;
  private outer = this.run.moment;

  constructor(
    private readonly run: Joiner,
    private readonly moment: Moment,
  ) {}

  readonly open = (): void => {
    this.outer = this.run.moment;
    // The end of `ctx.race` or of a saga may have begun a wider moment.
    if (this.outer.first === this.moment.first && this.outer.last === this.moment.last) this.run.moment = this.moment;
    if (++this.depth < DEPTH_MAX) RESOLVED.then(this.open);
  };

  readonly close = (): void => {
    if (this.run.moment === this.moment) this.run.moment = this.outer;
    if (this.depth < DEPTH_MAX) RESOLVED.then(this.close);
  };
}

/** Puts a reaction directly before and after the one that the native function adds to each input. */
function* observed(run: Joiner, kind: Kind, inputs: Iterable<unknown>): Iterable<unknown> {
  const here = (): Point => ({ moment: run.moment, stepCount: run.stepIds.count });
  const points = [here()];
  let pendingCount = 0;
  let bracket: Bracket | undefined;
  const before = (endsEarly: boolean) => (): void => {
    if (!pendingCount) return;
    points.push(here());
    pendingCount = endsEarly ? 0 : pendingCount - 1;
    if (pendingCount) return;
    // An early end follows the call, but the other inputs only by chance.
    bracket = new Bracket(run, { ...run.moment, cause: run.moment, joined: endsEarly ? [points[0]] : points });
    bracket.open();
  };
  const after = (): void => {
    bracket?.close();
    bracket = undefined;
  };
  const [fulfilled, rejected] = [before(kind === "race" || kind === "any"), before(kind === "race" || kind === "all")];
  for (const input of inputs) {
    // The `then` of anything else may have effects.
    const native = input instanceof Promise && input.constructor === Promise ? input : undefined;
    if (native) pendingCount++;
    native?.then(fulfilled, rejected);
    yield input;
    native?.then(after, after);
  }
}

/** Returns what ends the watch. */
export function watchJoins(): () => void {
  const outers = KINDS.map((kind) => {
    const outer: Combinator = Reflect.get(Promise, kind);
    Reflect.set(Promise, kind, function (this: unknown, inputs: Iterable<unknown>) {
      return outer.call(this, current && this === Promise ? observed(current, kind, inputs) : inputs);
    });
    return outer;
  });
  return () => {
    current = undefined;
    for (const [index, kind] of KINDS.entries()) Reflect.set(Promise, kind, outers[index]);
  };
}
