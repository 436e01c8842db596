// The places and the ids of steps, from which their idempotency keys follow.
//
// A place is a name and its occurrence, such as `charge#2`, and names the step in the history. A reset, a restore or a deploy can
// give a later place to another item. So only an id, or the first place of a name, makes a safe key.

import { createHash } from "node:crypto";
import { StringDecoder } from "node:string_decoder";
import { isCollection, isRecord } from "../values/paths";
import { LENIENT, withoutNotes } from "../values/rules";
import { STEP_ID_KEY } from "../wire/names";
import { encode } from "../wire/protobuf";
import type { Payloads } from "../wire/schema";

// Servers refuse a longer id or name of a step or a timer.
const ID_BYTE_COUNT_MAX = 1_000;
// What a longer one keeps of its beginning.
const KEPT_BYTE_COUNT = 200;
const LONE_SURROGATE = /\p{Surrogate}/u;
/** In the place of the seed: a reset has dropped the record of a format whose keys go by position. */
export const POSITIONAL_MARK = "positional";

/** The beginning of a text, without half a character. */
export function cut(text: string, byteCountMax: number): string {
  return new StringDecoder().write(Buffer.from(text).subarray(0, byteCountMax));
}

function shortened(name: string): string {
  return `${cut(name, KEPT_BYTE_COUNT)}~${createHash("sha256").update(name, "utf16le").digest("hex").slice(0, 32)}`;
}

/** Names come from data. One that a server would refuse or change is cut, and a hash keeps it apart from others. */
export function storable(name: string, suffix = ""): string {
  const id = name + suffix;
  const isShort = 3 * id.length <= ID_BYTE_COUNT_MAX || Buffer.byteLength(id) <= ID_BYTE_COUNT_MAX;
  return isShort && !LONE_SURROGATE.test(name) ? id : shortened(name) + suffix;
}

export interface StepIdentity {
  readonly place: string;
  /** With the prefix of its compensation or its update. */
  readonly name: string;
  /** What the code has given. Once the step is scheduled, the record decides. */
  id: string | undefined;
  readonly hasKeyByPlace: boolean;
}

/** None for a repeated step that needs an id. */
export function keyOf(base: string, { place, name, id, hasKeyByPlace }: StepIdentity): string | undefined {
  if (id !== undefined) return uuid5(uuid5(base, `id ${storable(name)}`), id);
  return hasKeyByPlace ? uuid5(base, place) : undefined;
}

/** The id in the ticket of a scheduled step. */
export function recordedId(input: Payloads): string | undefined {
  return input.payloads[0]?.metadata[STEP_ID_KEY]?.toString();
}

/** The places that a history gives to ids, and those that the code has taken since. */
class Reservations {
  /** By name and id. */
  readonly places = new Map<string, string>();
  readonly reserved = new Set<string>();
  readonly taken = new Set<string>();
  /** By name, the last number of a step whose id has no record. It skips the reserved places. */
  readonly numbers = new Map<string, number>();
}

export class Places {
  count = 0;
  private readonly numbers = new Map<string, number>();
  private usedIds?: Set<string>;
  private reservations?: Reservations;

  /** A replay calls it for all recorded ids before the code begins, so that their steps may come in any order. */
  reserve(place: string, id: string): void {
    this.reservations ??= new Reservations();
    this.reservations.places.set(JSON.stringify([place.slice(0, place.lastIndexOf("#")), id]), place);
    this.reservations.reserved.add(place);
  }

  hasTaken(name: string, number: number): boolean {
    return this.reservations?.taken.has(storable(name, `#${number}`)) ?? number <= (this.numbers.get(name) ?? 0);
  }

  /** None if another step has this name and id. With `isPositional`, each place makes a key. */
  next(name: string, id: string | undefined, isPositional: boolean): StepIdentity | undefined {
    this.count++;
    if (id === undefined) return this.nextFree(name, id, isPositional);
    const { places, taken } = this.reservations ?? {};
    const both = JSON.stringify([name, id]);
    const place = places?.get(both) ?? places?.get(JSON.stringify([shortened(name), id]));
    this.usedIds ??= new Set();
    if (this.usedIds.has(both) || (place && taken?.has(place))) return undefined;
    this.usedIds.add(both);
    if (!place) return this.nextFree(name, id, isPositional);
    taken?.add(place);
    return { place, name, id, hasKeyByPlace: false };
  }

  private nextFree(name: string, id: string | undefined, isPositional: boolean): StepIdentity {
    const { reservations } = this;
    const avoided = id === undefined ? undefined : reservations;
    const numbers = avoided?.numbers ?? this.numbers;
    for (let number = (numbers.get(name) ?? 0) + 1; ; number++) {
      const place = storable(name, `#${number}`);
      if (reservations?.taken.has(place) || avoided?.reserved.has(place)) continue;
      numbers.set(name, number);
      reservations?.taken.add(place);
      return { place, name, id, hasKeyByPlace: isPositional || number === 1 };
    }
  }
}

/** It is the same in all history formats. */
export function digest(input: Payloads): string {
  return createHash("sha256")
    .update(encode("Payloads", withoutNotes(input)))
    .digest("hex");
}

function withSortedKeys(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withSortedKeys);
  if (isCollection(value)) return [...value].map((entry) => digestOfValues([entry])).sort();
  if (!isRecord(value)) return value;
  const keys = Object.keys(value).sort();
  return Object.fromEntries(keys.map((key) => [key, withSortedKeys(value[key])]));
}

/** Equal arguments make the same call, whatever the order of their keys. */
export function digestOfValues(values: unknown[]): string {
  return digest(LENIENT.pack(values.map(withSortedKeys), "the input of a call"));
}

/** A start that a restore has lost gets the same keys when a client repeats it, however that client writes its JSON. */
export function seededBase(seed: string, type: string, workflowId: string, parts: (string | Buffer)[]): string {
  const hash = createHash("sha256");
  for (const part of parts) {
    const data = typeof part === "string" ? JSON.stringify(withSortedKeys(JSON.parse(part))) : part;
    hash.update(Buffer.byteLength(data).toString(16).padStart(16, "0"), "hex").update(data);
  }
  return uuid5(seed, `${type}\n${workflowId}\n${hash.digest("hex")}`);
}

/** RFC 9562 §5.5. */
export function uuid5(namespace: string, name: string): string {
  const bytes = createHash("sha1").update(namespace.replaceAll("-", ""), "hex").update(name).digest();
  bytes[6] = (bytes[6] & 0x0f) | 0x50;
  bytes[8] = (bytes[8] & 0x3f) | 0x80;
  return bytes.toString("hex", 0, 16).replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}
