// Packs the items of a map, and records what a replay must find again.

import { createHash } from "node:crypto";
import { Mismatch } from "../../errors";
import type { MapOptions } from "../../options";
import { keyAttribute } from "../../wire/attributes";
import { encode } from "../../wire/protobuf";
import { checkNames } from "../../wire/settings";
import { put, sizeOf, take } from "../../wire/values";
import { type Startable, USUAL_LIMITS } from "../host";
import { uuid5 } from "../ids";
import { requireId } from "../operations";
import type { Run } from "../run";
import { idDigest, itemDigest, START, type Start } from "./messages";

// The items of a map. Its run holds them and their results in memory.
const ITEM_COUNT_MAX = 250_000;
// The items that a map runs at a time.
const LIMIT_MAX = 1_000;
// A batch has at least this many items, and more if the map would otherwise have over `BATCH_COUNT` batches.
const BATCH_ITEM_COUNT_MIN = 500;
const BATCH_COUNT = 100;
// An item adds up to 9 events to its batch. The rest is for signals and cancellations.
const EVENTS_OF_ITEM = 20;
/** A batch has at most one item for so many bytes of its history's limit, so that small results always fit. */
export const HISTORY_BYTES_OF_ITEM = 16 << 10;
// The running items of a remote function fit into this part of a history, even with the largest results.
const REMOTE_SHARE_MAX = 0.8;
const BUNDLE_BYTE_COUNT_MAX = 512 << 10;
// A batch begins no further item once its results have this size.
const RESULT_BYTE_COUNT_MAX = 4 << 20;

interface MapRecord {
  count: number;
  digest: string;
  /** The digest without the defaults that nothing has set, if the run has met any. */
  given?: string;
  limit: number;
  size: number;
  bundleBytes: number;
  resultBytes: number;
}

export interface Plan extends MapRecord {
  id: string;
  /** The starts of the items, encoded: what all share, and what each adds. A string of Latin-1 is smaller than a Buffer. */
  template: Buffer;
  entries: string[];
  /** Those of the inputs alone, because options may change while the map runs. */
  byteCounts: number[];
}

export function limitsOf(run: Run): typeof USUAL_LIMITS {
  return run.host.client?.limits ?? USUAL_LIMITS;
}

function checkedItems(run: Run, fn: Startable, items: Iterable<unknown>, limit: number): unknown[] {
  const unfit = (["id", "reuse", "join", "delay", "signal", "signalId"] as const).find((name) => fn.chosen[name] !== undefined);
  if (unfit) run.refuse(`the function of a map cannot have the option ${unfit}: remove it`);
  if (!Number.isInteger(limit) || limit < 1 || limit > LIMIT_MAX)
    run.refuse(`the limit of a map is ${limit}, and must be a whole number from 1 to ${LIMIT_MAX}`);
  // A server lends a parent's slot only to its own child. The items are those of a batch.
  if (
    [fn.name, ...(fn.declared.formerNames ?? [])].includes(run.name) &&
    !run.isReplaying &&
    (fn.declared.limit || fn.declared.limitPerKey)
  )
    run.refuse(`${fn.name} has a limit, so its items could wait for its own slot: map another function, or use ctx.child`);
  // Another SDK does not hold its results back.
  const remoteLimitMax = Math.max(Math.floor((REMOTE_SHARE_MAX * limitsOf(run).historyBytes) / limitsOf(run).payloadBytes), 1);
  if (!fn.body && limit > remoteLimitMax && !run.isReplaying) {
    run.refuse(
      `${fn.name} is remote, so over ${remoteLimitMax} results at a time could overrun a history: ` +
        "lower the limit, or map a function of this app that calls it with ctx.child",
    );
  }
  const listed: unknown[] = [];
  for (const item of items) {
    if (listed.push(item) > ITEM_COUNT_MAX)
      run.refuse(`a map may have ${ITEM_COUNT_MAX} items: let each item stand for a page of the work`);
  }
  return listed;
}

export function planMap(run: Run, fn: Startable, items: Iterable<unknown>, options: MapOptions<never>): Plan {
  const listed = checkedItems(run, fn, items, options?.limit);
  checkNames(options, ["limit", "id"]);
  const id = run.nextId(`map ${fn.name}`);
  const header = run.headerFor(id, Boolean(fn.body));
  const template = encode(START, { ...fn.startFields(`${fn.name}-${uuid5(run.originalId, id)}`), header });
  const { occurrences } = run.ownMaps();
  const whole = createHash("sha256");
  const byteCounts: number[] = [];
  // A reset can change a run's format, but must not change its keys.
  const rules = run.rules.withNotes(run.rules.refusesLosses);
  const entries = listed.map((item, index) => {
    const input = run.store([item], `the item of ${fn.name}#${index}`, rules);
    const itemId = options.id?.(item as never);
    if (options.id) requireId(run, itemId, `item ${index} of ${id}`);
    const digest = options.id ? idDigest(fn.name, String(itemId)) : itemDigest(fn.name, input);
    const count = (occurrences.get(digest) ?? 0) + 1;
    if (options.id && count > 1) {
      run.refuse(
        `two items of ${fn.name} have the id '${itemId}', so they would share their keys. Remove duplicates from the items. ` +
          "If both must act, add what tells them apart to the id, such as the position or the number of the try",
      );
    }
    occurrences.set(digest, count);
    whole.update(digest, "hex");
    byteCounts.push(sizeOf(input));
    // A batch knows no ids, so it gets the digest of such an item.
    const entry: Start = { input, control: options.id ? `${digest} 1` : count > 1 ? String(count) : "" };
    const key = run.childKey(fn, [item]);
    if (key !== undefined) entry.searchAttributes = { indexedFields: keyAttribute(key) };
    return encode(START, entry).toString("latin1");
  });
  const given = (): string | undefined => {
    if (options.id || !run.rules.hasLenientDigests || !run.unset.forms.size) return undefined;
    const hash = createHash("sha256");
    for (const item of listed) hash.update(itemDigest(fn.name, rules.pack([run.unset.strip(item)], "an item")), "hex");
    return hash.digest("hex");
  };
  return { ...recordOf(run, id, listed.length, whole.digest("hex"), options.limit, given), id, template, entries, byteCounts };
}

/** The limit and the sizes decide where batches begin, so a map keeps those with which it began. */
function recordOf(
  run: Run,
  id: string,
  count: number,
  digest: string,
  limit: number,
  given: () => string | undefined,
): MapRecord {
  const pinned = run.pinned(id);
  if (pinned) {
    const record = take(pinned) as MapRecord;
    if (record.digest === digest || (record.given ?? record.digest) === (given() ?? digest)) return record;
    const error = new Mismatch(
      `[TMPRL1100] Event ${run.pins?.get(id)?.eventId} records ${id} with ${record.count} items, but the function now gives it ` +
        `${count} that differ in a value, an id or their order. Restore the former code, or guard the change with ctx.patched. ` +
        "Read the items in a step, so that each replay gets the same",
    );
    run.stall(error);
    throw error;
  }
  if (run.isReplaying && run.rules.checksChanges)
    run.refuse(`the run has passed ${id} without it: restore the former code, or guard the change with ctx.patched`);
  const { historyEvents, historyBytes, payloadBytes } = limitsOf(run);
  const wantedSize = Math.max(BATCH_ITEM_COUNT_MIN, Math.ceil(count / BATCH_COUNT));
  const sizeMax = Math.floor(Math.min(historyEvents / EVENTS_OF_ITEM, historyBytes / HISTORY_BYTES_OF_ITEM));
  const record = {
    count,
    digest,
    given: given(),
    limit,
    size: Math.min(wantedSize, Math.max(sizeMax, 1)),
    bundleBytes: Math.floor(Math.min(BUNDLE_BYTE_COUNT_MAX, payloadBytes / 4, historyBytes / 16)),
    resultBytes: Math.floor(Math.min(RESULT_BYTE_COUNT_MAX, historyBytes / 12)),
  };
  run.pin(id, put(record));
  return record;
}
