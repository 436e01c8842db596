// Copies of runs, which answer queries and supply the bodies of steps. One for steps stays in the cache, and advances.

import { ignore, UsageError } from "../errors";
import { Feed } from "../replay/feed";
import { decidedPart, mayAdvance, reachesBack } from "../replay/follower";
import { isolated } from "../replay/isolation";
import type { Step } from "../replay/operations";
import { Run } from "../replay/run";
import { encode } from "../wire/protobuf";
import type { HistoryEvent, PollActivityTaskQueueResponse } from "../wire/schema";
import { type Entry, entryFor } from "./cache";
import type { Shared } from "./decisions";

// The workflow tasks on the pages of a history that is read backwards. A copy usually lacks only one or two.
const [FIRST_PAGE_SIZE, PAGE_SIZE] = [3, 64];

function keyOf(workflowId: string): string {
  return `copy ${workflowId}`;
}

export class Copies {
  /** Those that are under way. */
  readonly replays = new Map<string, { current: Promise<Run>; next?: Promise<Run> }>();

  constructor(private readonly runs: Shared) {}

  /** After a repair the task names the former run, but its step is open in the current one. */
  async findStep(task: PollActivityTaskQueueResponse, search: (run?: Run) => Step | undefined): Promise<Step> {
    const { cache } = this.runs;
    const { workflowId } = task.workflowExecution;
    const key = keyOf(workflowId);
    const former = cache.entries.get(key)?.run;
    cache.hold(key);
    const known = search(former);
    if (known) return known;
    let copy = await this.replay(workflowId);
    let step = search(copy);
    // Only a replay from the start may refuse a step.
    if (!step && copy === former) {
      cache.take(key);
      copy = await this.replay(workflowId);
      step = search(copy);
    }
    if (step) return step;
    throw copy.mistake ?? new UsageError(`${task.activityId} is no open step: give Temporal's activities another queue`);
  }

  /**
   * A copy of the run with a history that is read after this call. Callers share it. Its `mistake` is the error.
   * A query names its run, and gets a new copy with all events.
   */
  replay(workflowId: string, runId = ""): Promise<Run> {
    const key = `${runId} ${workflowId}`;
    const begin = (): Promise<Run> => {
      const current = this.copy(workflowId, runId).finally(() => {
        if (!this.replays.get(key)?.next) this.replays.delete(key);
      });
      this.replays.set(key, { current });
      return current;
    };
    const known = this.replays.get(key);
    if (known) known.next ??= known.current.then(begin);
    return known?.next ?? begin();
  }

  private async copy(workflowId: string, runId: string): Promise<Run> {
    const { worker, cache } = this.runs;
    const former = runId ? undefined : cache.entries.get(keyOf(workflowId));
    if (former && (await this.advance(former).catch(ignore))) return former.run;
    const entry = entryFor(new Run(worker, workflowId, true));
    try {
      const events = await worker.client.history({ execution: { workflowId, runId } });
      const decided = !runId && cache.countMax && worker.client.isRaftoral ? decidedPart(events) : undefined;
      await (decided?.length ? this.feed(entry, decided, true) : this.feed(entry, events, false));
      if (!runId) cache.put(keyOf(workflowId), entry);
    } catch (error) {
      entry.run.stall(error);
    }
    return entry.run;
  }

  /** Unless it returns true, the run needs a replay. */
  private async advance(entry: Entry): Promise<boolean> {
    const { run, anchor } = entry;
    const later = anchor && !run.mistake && (await this.eventsAfter(run.workflowId, anchor));
    const decided = later && !later.some(reachesBack) && decidedPart(later);
    if (!decided) return false;
    if (decided.length) await this.feed(entry, decided, true);
    this.runs.cache.put(keyOf(run.workflowId), entry);
    return true;
  }

  /** None if the current history lacks that very event, as after a restore, or in another run with the same id. */
  private async eventsAfter(workflowId: string, anchor: NonNullable<Entry["anchor"]>): Promise<HistoryEvent[] | undefined> {
    const later: HistoryEvent[] = [];
    let nextPageToken: Buffer | undefined;
    do {
      const request = { execution: { workflowId }, nextPageToken, maximumPageSize: nextPageToken ? PAGE_SIZE : FIRST_PAGE_SIZE };
      const page = await this.runs.worker.client.ask("GetWorkflowExecutionHistoryReverse", request);
      for (const event of page.history.events) {
        if (later.length && event.eventId !== later[0].eventId - later.length) return undefined;
        if (event.eventId <= anchor.eventId)
          return encode("HistoryEvent", event).equals(anchor.data) ? later.reverse() : undefined;
        later.push(event);
      }
      nextPageToken = page.nextPageToken;
    } while (nextPageToken.length);
    return undefined;
  }

  private async feed(entry: Entry, events: HistoryEvent[], areDecided: boolean): Promise<void> {
    const { run } = entry;
    const last = events[events.length - 1];
    // Large values are about to replace their references.
    const anchor = areDecided ? { eventId: last.eventId, data: encode("HistoryEvent", last) } : undefined;
    const isAdvance = entry.anchor !== undefined;
    entry.anchor = undefined;
    entry.largeByteCount = await this.runs.large.load(run.workflowId, events, entry.largeByteCount);
    // Attempts can find a cached copy at any time, so it stalls within the macrotask of its code.
    await isolated(async () => {
      await new Feed(run, events).advance();
      entry.byteCount = run.room.byteCount;
      if (mayAdvance(run)) entry.anchor = anchor;
      else if (isAdvance) run.refuse("the copy differs from its history");
    }, this.runs.variables);
  }
}
