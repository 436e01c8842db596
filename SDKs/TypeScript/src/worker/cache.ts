// The runs that a worker has in memory, under one budget of bytes. The promises of an evicted run never settle, so none of its
// code runs.
//
// A run is at work during its workflow task, and for a few seconds after one that leaves a step of the app's own queue open.
// Runs at work stay, and they alone make a worker full. So long steps, and parents that wait for children, keep no run out.
// A run also stays while an attempt uses it, because its eviction would free nothing. All others are idle.

import type { Forecast } from "../replay/forecast";
import { Step } from "../replay/operations";
import type { Run } from "../replay/run";
import { Table } from "../wire/tables";

// The defaults of the options `cache` and `cacheBytes`.
const [CACHED_RUN_COUNT, CACHED_BYTE_COUNT] = [1_000, 64 << 20];
// How long a run is at work after its workflow task.
const WORK_MILLISECONDS = 5_000;
// The runs at work that fill a worker are this share of the largest of its `slots`, its `cache` and the minimum. If they took all
// slots, none would be left for polls, and each step would have to pass through the queue.
const [WORKING_SHARE, WORKING_RUN_COUNT_MIN] = [0.9, 1_000];
// How much a value from the store counts, compared with the same bytes in a history.
const LARGE_WEIGHT = 1 / 8;
// What each tick leaves of the size that the next task is expected to have.
const DECAY = 7 / 8;
// In development, a run is replayed for each task up to this number of events, and then after each further quarter.
const CLOSELY_REPLAYED_EVENT_COUNT_MAX = 600;

/** What the next span of a run begins with. */
export interface Lineage {
  name: string;
  facts: Record<string, string>;
  /** The propagated context: of the run's first span if that is known, and otherwise of its start. */
  parent: unknown;
  isParentOwn: boolean;
  hasBegun: boolean;
}

export interface Entry {
  run: Run;
  byteCount: number;
  largeByteCount: number;
  /** Of the last workflow task that it has completed, or 0. */
  startedId: number;
  /** Of the first workflow task that it has completed. Only a cache that forces replays sets it. */
  replayedId?: number;
  /** The size of that task's commands, and what is likely to follow them. */
  commandByteCount: number;
  /** When it stops being at work. */
  restsAt: number;
  forecast?: Forecast;
  lineage?: Lineage;
  /** Of a copy that may advance: the last event that it has read. */
  anchor?: { eventId: number; data: Buffer };
}

export function entryFor(run: Run): Entry {
  return { run, byteCount: 0, largeByteCount: 0, startedId: 0, commandByteCount: 0, restsAt: 0 };
}

function isReplayDue(entry: Entry): boolean {
  if (entry.run.isCopy) return false;
  entry.replayedId ??= entry.startedId;
  return entry.startedId <= CLOSELY_REPLAYED_EVENT_COUNT_MAX || 4 * entry.startedId >= 5 * entry.replayedId;
}

/** The keys of runs with their sizes. The oldest is first. */
class Group {
  readonly sizes = new Map<string, number>();
  byteCount = 0;

  constructor(private readonly sizeMax = Infinity) {}

  sizeOf(entry: Entry): number {
    return Math.min(entry.byteCount + LARGE_WEIGHT * entry.largeByteCount, this.sizeMax);
  }

  add(key: string, entry: Entry): void {
    const size = this.sizeOf(entry);
    this.sizes.set(key, size);
    this.byteCount += size;
  }

  delete(key: string): boolean {
    const size = this.sizes.get(key);
    this.byteCount -= size ?? 0;
    return size !== undefined && this.sizes.delete(key);
  }
}

export class Cache {
  /** A run is not among them during its workflow task. */
  readonly entries = new Table<string, Entry>();
  readonly countMax = Math.max(0, this.options.cache ?? CACHED_RUN_COUNT);
  /** It drops runs after their tasks, so that in development each run behaves as it would after a restart. */
  forcesReplays = false;
  /** Is called when a workflow task has ended. */
  onRoom?: () => void;
  private readonly budget = this.options.cacheBytes ?? CACHED_BYTE_COUNT;
  private readonly workingCountMax = Math.round(
    WORKING_SHARE * Math.max(WORKING_RUN_COUNT_MIN, this.countMax, this.options.slots ?? 0),
  );
  /** One huge run must not make a worker full. */
  private readonly working = new Group(this.budget / 4);
  /** Those at work whose task replays a history. */
  private readonly loading = new Group(this.budget / 4);
  /** They stay until a tick finds that no attempt uses them. */
  private readonly held = new Group();
  private readonly idle = new Group();
  /** A poll cannot know the size of its task, so it claims that of the recent ones. */
  private pollByteCount = 1;

  constructor(private readonly options: { cache?: number; cacheBytes?: number; slots?: number } = {}) {}

  take(key: string): Entry | undefined {
    const entry = this.entries.get(key);
    this.entries.delete(key);
    if (!this.working.delete(key) && !this.held.delete(key)) this.idle.delete(key);
    return entry;
  }

  put(key: string, entry: Entry): void {
    this.take(key);
    if (!this.countMax || (this.forcesReplays && isReplayDue(entry))) return;
    const group = this.groupOf(entry.run);
    entry.restsAt = performance.now() + WORK_MILLISECONDS;
    this.entries.set(key, entry);
    group.add(key, entry);
    this.evict();
  }

  private groupOf(run: Run): Group {
    let group = this.idle;
    for (const operation of run.open.values()) {
      if (!(operation instanceof Step)) continue;
      if (!operation.options.queue && !run.isCopy) return this.working;
      group = this.held;
    }
    return group;
  }

  /** The last idle run stays even if it is beyond the budget, or each of its tasks would need a replay. */
  private evict(): void {
    const { idle, budget } = this;
    const byteCountMax = Math.max(budget - this.working.byteCount - this.held.byteCount, budget / 2);
    while (idle.sizes.size > this.countMax || (idle.byteCount > byteCountMax && idle.sizes.size > 1)) {
      this.take(idle.sizes.keys().next().value);
    }
  }

  /** Counts a run that `take` has returned, or a new one, until `endTask`. */
  beginTask(key: string, entry: Entry): void {
    this.working.add(key, entry);
    if (entry.startedId) return;
    this.loading.add(key, entry);
    this.pollByteCount = Math.max(this.pollByteCount, this.loading.sizeOf(entry));
  }

  endTask(key: string): void {
    this.loading.delete(key);
    if (!this.entries.get(key)) this.working.delete(key);
    this.onRoom?.();
  }

  /** Says that an attempt is about to use the run. */
  hold(key: string): void {
    this.move(key, this.idle, this.held);
  }

  /** Says that a step of the run has failed. Otherwise the backoffs of one service would keep all other functions out. */
  rest(key: string): void {
    this.move(key, this.working, this.held);
  }

  private move(key: string, from: Group, to: Group): void {
    const entry = this.entries.get(key);
    if (entry && from.delete(key)) to.add(key, entry);
  }

  tick(now: number, attempts: Iterable<{ step?: Step }>): void {
    this.pollByteCount = Math.max(1, DECAY * this.pollByteCount);
    for (const key of this.working.sizes.keys()) if (now >= (this.entries.get(key)?.restsAt ?? Infinity)) this.rest(key);
    const used = new Set(this.held.sizes.size ? Array.from(attempts, (one) => one.step?.run) : []);
    for (const key of this.held.sizes.keys()) if (!used.has(this.entries.get(key)?.run)) this.move(key, this.held, this.idle);
    this.evict();
  }

  /**
   * How many polls of a workflow queue may be open. The sticky queue waits only for replays, which end by themselves.
   * A full worker still opens one poll at each tick, because its runs may be waiting for a run in the queue.
   */
  pollCount(isSticky: boolean, isTick = false): number {
    const countBeside = ({ byteCount }: Group): number => Math.ceil((this.budget / 2 - byteCount) / this.pollByteCount);
    const stickyCount = countBeside(this.loading);
    if (isSticky) return stickyCount;
    const count = Math.min(countBeside(this.working), this.workingCountMax - this.working.sizes.size);
    return Math.max(count, Math.min(Number(isTick), stickyCount));
  }
}
