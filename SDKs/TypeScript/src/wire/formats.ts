// The table of history formats: 1 is that of release 0.5, 2 that of 0.6, 3 that of 0.7, and 4 that of all new runs.
// A run keeps the rules with which it began. No other file asks for the number of a format.

import { FORMAT_HEADER_PREFIX, SDK_PREFIX } from "./names";
import type { Payload } from "./schema";

export const NEWEST_FORMAT = 4;
/** Keeps a run only from workers that cannot read references. It suits starts that must outlast a rollback, as those of schedules. */
export const REFERENCES_HEADER = `${FORMAT_HEADER_PREFIX}2`;
/**
 * The newest keeps a new run from the workers of older SDKs. By that of format 2, `readers.ts` knows that the run reads
 * references. By that of format 3, the node knows that the input lacks the defaults of parameters.
 */
export const FORMAT_HEADERS = Object.fromEntries([2, 3, 4].map((number) => [FORMAT_HEADER_PREFIX + number, {} as Payload]));
/** The server gives the tasks of a run only to workers whose key ends with its history format, or a newer one. */
export const WORKER_KEY_SUFFIX = `/${SDK_PREFIX}${NEWEST_FORMAT}`;
const STRICT_FLAG = 1_000;

export class Format {
  /** The number and the strictness that these flags record. */
  static recorded(flags: number[]): [number: Format["number"], isStrict: boolean] | undefined {
    const [number = 1, ...others] = flags.filter((flag) => flag !== STRICT_FLAG);
    const isStrict = flags.includes(STRICT_FLAG);
    const isKnown = number === 2 || number === 3 || number === 4 || (number === 1 && !isStrict);
    return isKnown && !others.length ? [number, isStrict] : undefined;
  }

  constructor(
    protected readonly number: 1 | 2 | 3 | 4,
    private readonly isStrict: boolean,
  ) {}

  /** The first workflow task records these. */
  readonly flags = this.isStrict ? [this.number, STRICT_FLAG] : [this.number];

  /** Notes restore what JSON loses, pins keep what schemas draw, and the errors of schemas have paths. */
  readonly hasNotes = this.number >= 2;
  /** The nearest format that has notes. */
  protected readonly notedNumber = this.number === 1 ? 2 : this.number;
  /** Large values move to a store. */
  readonly hasReferences = this.number >= 2;
  /** Markers record draws, signals and waits, a replay ends with a verdict, and a worker can wake the run. */
  readonly recordsSeen = this.number >= 2;
  /** The worker reports the timeouts of attempts. */
  readonly hasOwnTimeouts = this.number >= 2;
  /** Code that continues by `process.nextTick` runs before the next event. */
  readonly followsTicks = this.number >= 2;
  /** The code cannot catch an unstorable value, a changed schema, or a pause that the server has not made. */
  readonly stallsOnMistakes = this.number >= 2;
  /** A saga without compensations cancels its open work after a library's `AggregateError`, too. */
  readonly knowsAggregates = this.number >= 2;
  /** Its first workers watched `Promise.all` to tell which code had got a cancellation. Only the history shows that now. */
  readonly followedJoins = this.number === 2;

  /** The code cannot catch the error of a schema, even for a value that has never fitted. */
  readonly stallsOnUnfit = this.number >= 3 || this.isStrict;
  /** A replay checks patches and the work of each task. Pins keep constants. All reserved attributes are refused. */
  readonly checksChanges = this.number >= 3 || this.isStrict;
  /** A block must use its own context, and the loser of a race must not continue. */
  readonly checksBlocks = this.number >= 3 || this.isStrict;

  /** A `Date`, a `Map`, a `Set` and the instances of a serializer come back. Otherwise a `Date` is text. */
  readonly keepsTypes = this.number >= 3;
  /** The option `id` decides a step's key. Otherwise all keys go by position. */
  readonly hasStepIds = this.number >= 3;
  /** Keys derive from the seed of the start, if it has one. */
  readonly hasSeeds = this.number >= 3;
  /** A return waits for steps, and a compensation for running bodies. No timeout or continue-as-new skips a compensation. */
  readonly hasSafeEnds = this.number >= 3;
  /** Two calls of objects with one id must have the same method and input. */
  readonly comparesCalls = this.number >= 3;
  /** Calls and maps are compared without the defaults that nothing has set. A map pins the lengths of its batches. */
  readonly hasLenientDigests = this.number >= 3;
  /** An unfit signal waits for other code. Otherwise it is set aside for good. */
  readonly keepsUnfitSignals = this.number >= 3;
  /** In development, clocks, random values and I/O in a function stall the run. */
  readonly checksMistakes = this.number >= 3;
  /** The length of a wait may change. Without this, a running wait of another length is a change like any other. */
  readonly extendsWaits = this.number >= 3;
  /** A codec also encodes progress and the texts of failures, and values that have not passed it are refused. */
  readonly hasFullCodec = this.number >= 3;
  /** A copy can read a history in parts: each part gets a verdict, and no code depends on the commands of later tasks. */
  readonly advancesCopies = this.number >= 3;

  /** Each integer beyond 2^53 is a bigint, unless its notes say otherwise. Without this, only if a number prints other digits. */
  readonly hasExactIntegers = this.number >= 4;
  /** A step that throws `UsageError` pauses at once. Without this, that is its final failure. */
  readonly pausesOnMisuse = this.number >= 4;
  /** A call or a joining child is compared with the first request of its id, if a codec keeps the node from that. */
  readonly comparesFirstInputs = this.number >= 4;
  /** No signal overtakes a timer that an unfit signal holds back. Without this, one that fits ends the wait at any time. */
  readonly holdsLateSignals = this.number >= 4;
  /** It counts as a loss if a second copy of a class misses its serializer, or if a `Date` has a property. */
  readonly findsAllLosses = this.number >= 4;
  /** A cancelled context begins nothing. Without this, a cancellation of the run arrives once, and a loser that continues stalls. */
  readonly skipsAfterCancellation = this.number >= 4;
  /** Two open waits for one signal stall the run, unless both are shared. */
  readonly checksOpenWaits = this.number >= 4;

  /** A value that would lose a part is refused. */
  readonly refusesLosses = this.isStrict;
  /** Without an id, only the first step of a name has a key. */
  readonly needsStepIds = this.number >= 3 && this.isStrict;
}
