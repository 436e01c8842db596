// The ids of steps, from which their idempotency keys follow.
//
// An id is a name and its occurrence. If the occurrence depends on which of several results came first, a restore or a reset can
// give it to another step. Such a step runs, but has no key.

import { createHash } from "node:crypto";
import { StringDecoder } from "node:string_decoder";
import { encode } from "../wire/protobuf";
import { withoutNotes } from "../wire/rules";
import type { Payloads } from "../wire/schema";

// Servers refuse a longer id or name of a step or a timer.
const ID_BYTE_COUNT_MAX = 1_000;
// What a longer one keeps of its beginning.
const KEPT_BYTE_COUNT = 200;
const LONE_SURROGATE = /\p{Surrogate}/u;

/** The beginning of a text, without half a character. */
export function cut(text: string, byteCountMax: number): string {
  return new StringDecoder().write(Buffer.from(text).subarray(0, byteCountMax));
}

/** Names come from data. One that a server would refuse or change is cut, and a hash keeps it apart from others. */
export function storable(name: string, suffix = ""): string {
  const id = name + suffix;
  const isShort = 3 * id.length <= ID_BYTE_COUNT_MAX || Buffer.byteLength(id) <= ID_BYTE_COUNT_MAX;
  if (isShort && !LONE_SURROGATE.test(name)) return id;
  return `${cut(name, KEPT_BYTE_COUNT)}~${createHash("sha256").update(name, "utf16le").digest("hex").slice(0, 32)}${suffix}`;
}

/** What the code does between two waits. Its cause is the moment that began the operation which has woken it. */
export interface Moment {
  first: number;
  /** The moment after a race or a saga stands for all those within it. */
  last: number;
  cause?: Moment;
  /** What else it has waited for, if it is the part of its cause that follows `Promise.all` or a relative. */
  joined?: Point[];
}

/** A place within a moment. */
export interface Point {
  moment: Moment;
  stepCount: number;
}

/** The last step of a name. */
interface Use extends Point {
  count: number;
  hasKey: boolean;
  /** Whether it or a former one owes its key to a join. */
  needsJoin: boolean;
}

function followsByCauses(moment: Moment, former: Use): boolean {
  // Numbers do not tell the code after a join from the other branches of its moment.
  if (former.needsJoin && former.moment.joined) return false;
  let cause: Moment | undefined = moment;
  while (cause && cause.first > former.moment.last) cause = cause.cause;
  return cause !== undefined && cause.last >= former.moment.last;
}

function followsByJoins(moment: Moment, former: Use): boolean {
  const found = new Set([moment]);
  for (const one of found) {
    if (one === former.moment) return true;
    if (one.cause && one.cause.last >= former.moment.last) found.add(one.cause);
    for (const point of one.joined ?? []) if (point.stepCount >= former.stepCount) found.add(point.moment);
  }
  return false;
}

export interface StepID {
  id: string;
  hasKey: boolean;
}

export class StepIDs {
  count = 0;
  private readonly uses = new Map<string, Use>();

  /** A repeated name keeps its key if its former use has led to this one. */
  next(name: string, moment: Moment): StepID {
    const former = this.uses.get(name);
    const isDirect = !former || followsByCauses(moment, former);
    const hasKey = !former || (former.hasKey && (isDirect || followsByJoins(moment, former)));
    const count = (former?.count ?? 0) + 1;
    this.count++;
    this.uses.set(name, { count, moment, stepCount: this.count, hasKey, needsJoin: former?.needsJoin || !isDirect });
    return { id: storable(name, `#${count}`), hasKey };
  }
}

/** It is the same in all history formats. */
export function digest(input: Payloads): string {
  return createHash("sha256")
    .update(encode("Payloads", withoutNotes(input)))
    .digest("hex");
}

/** RFC 9562 §5.5. */
export function uuid5(namespace: string, name: string): string {
  const bytes = createHash("sha1").update(namespace.replaceAll("-", ""), "hex").update(name).digest();
  bytes[6] = (bytes[6] & 0x0f) | 0x50;
  bytes[8] = (bytes[8] & 0x3f) | 0x80;
  return bytes.toString("hex", 0, 16).replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}
