// How a run or a client writes and reads the user's values. `what` names a value in messages.

import { isDeepStrictEqual, types } from "node:util";
import { ignore, TooDeep, Unfit, Unloadable, Unstorable, UsageError } from "../errors";
import type { Schema, Validation } from "../options";
import { Format, NEWEST_FORMAT } from "../wire/formats";
import { NOTES_KEY, SEALED_NOTES_KEY } from "../wire/names";
import type { Payload, Payloads } from "../wire/schema";
import { BINARY, bytesOf, CODEC_REMEDY, encodingOf, JSON_PLAIN, pack, put, take } from "../wire/values";
import { type Default, Defaults, type Unset } from "./defaults";
import { type Form, ownBuffer, type Place, parse, type Serializer } from "./forms";
import { type Path, pathText } from "./paths";
import { gapsOf, type Pin, Pinning } from "./pins";
import { missedSerializer, Writer } from "./writer";

/** A run's record of what its reads have drawn. `key` names a stored value. */
export interface Pins {
  readonly isReplaying: boolean;
  readonly unset?: Unset;
  pinned(key: string): Payload | undefined;
  pin(key: string, payload: Payload): void;
}

export interface Reading {
  pins?: Pins;
  key?: string;
  isStep?: boolean;
}

export interface Notes {
  forms?: Form[];
  /** They stand apart, so that release 0.6 and its runs get text, as from their own writers. */
  dates?: Place[];
  /** `undefined` or bytes answer a paused step. Only then does Python compare them with its type hint. */
  answer?: boolean;
  /** The fields that a method has removed from a state. They get no defaults. */
  removed?: Path[];
  /** The fields that had defaults, in those parts of a state without a schema that also have others. */
  declared?: Path[];
  /** The constant defaults that fields of a state hold. */
  unset?: Default[];
}

export function notesOf(payload?: Payload): Notes {
  const notes = payload?.metadata[NOTES_KEY];
  return notes ? JSON.parse(notes.toString()) : {};
}

/** The first part of a value that the SDKs of format 1 have refused to write. Those ignore notes, also malformed ones. */
function newFormOf(payload: Payload): Form | undefined {
  try {
    const notes = notesOf(payload);
    // Only Python writes shapes, and its bytes are not those of `Buffer.toJSON`.
    const isBytes = (kind: Form[1]): boolean =>
      kind === "Uint8Array" || kind === "LongBuffer" || (kind === "Buffer" && "shapes" in notes);
    return notes.forms?.find(([path, kind]) => ["bigint", "number", "type"].includes(kind) || (isBytes(kind) && path.length > 0));
  } catch {
    return undefined;
  }
}

export function withNotes(payload: Payload, notes: Notes): Payload {
  const all = Buffer.from(JSON.stringify({ ...notesOf(payload), ...notes }));
  return { ...payload, metadata: { ...payload.metadata, [NOTES_KEY]: all } };
}

function read(payload: Payload, hasDates: boolean, hasExactIntegers: boolean, serializers?: readonly Serializer[]): unknown {
  const encoding = encodingOf(payload);
  if (payload.metadata[SEALED_NOTES_KEY]) throw new UsageError(`cannot decode a value: ${CODEC_REMEDY}`);
  if (encoding !== "binary/plain" && !encoding.startsWith("json/")) return take(payload);
  try {
    const { forms, dates } = notesOf(payload);
    // Bytes from elsewhere become a Buffer, which fits both types.
    if (encoding === "binary/plain") return forms ? take(payload) : ownBuffer(payload.data);
    const dated = hasDates && dates ? dates.map((place): Form => [place, "Date"]) : [];
    return parse(payload.data.toString(), dated.concat(forms ?? []), serializers, { hasExactIntegers });
  } catch (error) {
    if (error instanceof Unloadable) throw error;
    throw new Unfit(`a stored value is malformed: ${(error as Error).message}. Send it again as JSON`);
  }
}

/** What two requests are compared by. Dates stay text, as other clients send them, and instances stay as they were dumped. */
export function comparable(payload: Payload): unknown {
  return read(payload, false, true);
}

export function issueText({ message, path }: { message: string; path?: readonly unknown[] }): string {
  const keys = path?.map((step) => (step as { key?: unknown })?.key ?? step);
  return keys?.length ? `${pathText(keys.map((key) => (typeof key === "number" ? key : String(key))))}: ${message}` : message;
}

const DEFAULTS = new WeakMap<Schema<unknown>, Defaults>();

function defaultsOf(schema: Schema<unknown>): Defaults {
  const convert = (value: unknown): unknown => {
    const result = schema["~standard"].validate(value);
    return "then" in result ? void result.then(ignore, ignore) : result.issues ? undefined : result.value;
  };
  if (!DEFAULTS.has(schema)) DEFAULTS.set(schema, new Defaults(convert));
  return DEFAULTS.get(schema) as Defaults;
}

export class Rules extends Format {
  constructor(
    number: Format["number"],
    isStrict: boolean,
    private readonly serializers: readonly Serializer[] = [],
  ) {
    super(number, isStrict);
  }

  /** For the values that have notes in any run, and that are strict, or not, in any app. */
  withNotes(isStrict: boolean): Rules {
    const isSame = this.hasNotes && isStrict === this.refusesLosses;
    return isSame ? this : new Rules(this.notedNumber, isStrict, this.serializers);
  }

  /** The rules that the first workflow task of a run of this app has recorded. None if a newer SDK has written the flags. */
  recorded(flags: number[]): Rules | undefined {
    const found = Format.recorded(flags);
    return found && new Rules(...found, this.serializers);
  }

  /** Throws `Unstorable`. */
  pack(values: readonly unknown[], what: string): Payloads {
    return this.hasNotes ? { payloads: values.map((value) => this.put(value, what)) } : pack(...values);
  }

  private put(value: unknown, what: string): Payload {
    if (value === undefined) return put(value);
    const isSerialized = (bytes: object): unknown =>
      this.serializers.some(({ type }) => bytes instanceof type) ||
      (this.findsAllLosses && missedSerializer(bytes, this.serializers));
    if (types.isUint8Array(value) && !isSerialized(value)) {
      const payload = BINARY(Buffer.from(value));
      return Buffer.isBuffer(value) ? payload : withNotes(payload, { forms: [[[], "Uint8Array"]] });
    }
    const writer = new Writer(this.keepsTypes ? this.serializers : undefined, this.findsAllLosses);
    let payload: Payload;
    try {
      payload = JSON_PLAIN(bytesOf(writer.write(value)));
    } catch (error) {
      if (error instanceof RangeError && writer.isDeep) throw new TooDeep(`${what} is nested too deeply: flatten it`);
      throw new Unstorable(`${what} cannot be stored: ${pathText(writer.path)}: ${(error as Error)?.message}`);
    }
    if (writer.loss && this.refusesLosses) throw new Unstorable(`${what} cannot be stored: ${writer.loss}`);
    const forms = writer.forms.filter(([, kind]) => kind !== "Date");
    const dates = this.keepsTypes ? writer.forms.filter(([, kind]) => kind === "Date").map(([place]) => place) : [];
    return dates.length || forms.length ? withNotes(payload, { forms, dates: dates.length ? dates : undefined }) : payload;
  }

  /** Throws `Unfit` for a malformed value, `Unloadable` for want of a serializer, and another `UsageError` for a wrong codec. */
  take(payload: Payload, hasExactIntegers = this.hasExactIntegers): unknown {
    if (!this.hasNotes && !newFormOf(payload)) return take(payload);
    return read(payload, this.keepsTypes, hasExactIntegers, this.serializers);
  }

  /** Equality sees no private fields, so instances that a serializer tells apart are different. */
  dumpsAlike(one: unknown, other: unknown): boolean {
    try {
      const [left, right] = this.withNotes(false).pack([one, other], "a value").payloads.map(comparable);
      return isDeepStrictEqual(left, right);
    } catch {
      return true;
    }
  }

  unpack(packed: Payloads): unknown {
    return packed.payloads[0] && this.take(packed.payloads[0]);
  }

  unpackAll(packed: Payloads): unknown[] {
    return packed.payloads.map((payload) => this.take(payload));
  }

  /** It has exactly one `await`, because the number of microtasks decides the races of recorded runs. */
  async validated<T>(value: unknown, schema: Schema<T>, what: string, reading: Reading = {}): Promise<T> {
    const refuse: (reason: string) => never = (reason) => {
      const error = new Unfit(`${what} does not fit its schema: ${reason}`);
      throw Object.defineProperty(error, "isResult", { value: reading.isStep });
    };
    const validation = schema["~standard"].validate(value);
    const result = await validation;
    if (result.issues) refuse(result.issues.map((issue) => (this.hasNotes ? issueText(issue) : issue.message)).join("; "));
    const { pins, key = "" } = reading;
    const box = { value: result.value };
    const gaps = this.hasNotes && pins ? gapsOf({ value }, box) : [];
    const pinned = pins?.pinned(key);
    const isFirst = pins && !pinned && !pins.isReplaying;
    const unset = isFirst && this.keepsTypes && validation === result ? this.unsetIn(value, schema) : [];
    if (!pins || !(gaps.length || pinned || unset.length)) return result.value;
    const isRepeated = validation === result && gaps.some((gap) => gap.added.length);
    const second = isRepeated ? (schema["~standard"].validate(value) as Validation<T>) : undefined;
    const pinning = new Pinning(gaps, second, refuse, this.keepsTypes ? this.serializers : undefined);
    const pin: Pin = pinned ? (take(pinned) as Pin) : { ignored: [], absent: [], defaults: {} };
    pins.unset?.add(pin.unset ?? unset);
    if (isRepeated && this.hasLenientDigests) pins.unset?.add(this.unsetIn(result.value, schema));
    if (!isFirst) return pinning.apply(pin, box).value as T;
    pins.pin(key, put({ ...pinning.record(this.checksChanges), unset: unset.length ? unset : undefined }));
    return result.value;
  }

  private unsetIn(value: unknown, schema: Schema<unknown>): Default[] {
    try {
      return defaultsOf(schema).scan(value, () => this.take(this.put(value, "a value"))).unset;
    } catch {
      // The schema has changed its argument into what cannot be stored.
      return [];
    }
  }
}

export const FORMAT_1 = new Rules(1, false);
/** Reads what has no instances, such as progress and the values of a stream. */
export const LENIENT = new Rules(NEWEST_FORMAT, false);

/** The values as format 1 writes them, because a reset can change a run's format, but not its keys. */
export function withoutNotes(packed: Payloads): Payloads {
  return {
    payloads: packed.payloads.map(({ metadata, data }) => ({ metadata: { encoding: metadata.encoding }, data }) as never),
  };
}
