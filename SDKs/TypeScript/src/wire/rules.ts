// How a run or a client writes and reads the user's values. `what` names a value in messages.

import { types } from "node:util";
import { Unfit, Unstorable, UsageError } from "../errors";
import type { Schema, Validation } from "../options";
import { Format, NEWEST_FORMAT } from "./formats";
import { CircularReference, type Form, isPlain, ownBuffer, type Path, parse, pathText, Writer } from "./json";
import { NOTES_KEY, SEALED_NOTES_KEY } from "./names";
import { gapsOf, type Pin, Pinning } from "./pins";
import type { Payload, Payloads } from "./schema";
import { BINARY, bytesOf, CODEC_REMEDY, encodingOf, JSON_PLAIN, pack, put, take } from "./values";

/** A run's record of what its reads have drawn. `key` names a stored value. */
export interface Pins {
  readonly isReplaying: boolean;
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
  /** `undefined` or bytes answer a paused step. Only then does Python compare them with its type hint. */
  answer?: boolean;
  /** The fields that a method has removed from a state. They get no defaults. */
  removed?: Path[];
  /** The fields that had defaults, in those parts of a state without a schema that also have others. */
  declared?: Path[];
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
    return notes.forms?.find(([path, kind]) => kind === "bigint" || kind === "number" || (isBytes(kind) && path.length > 0));
  } catch {
    return undefined;
  }
}

export function withNotes(payload: Payload, notes: Notes): Payload {
  const all = Buffer.from(JSON.stringify({ ...notesOf(payload), ...notes }));
  return { ...payload, metadata: { ...payload.metadata, [NOTES_KEY]: all } };
}

function noted(payload: Payload, forms: Form[]): Payload {
  return forms.length ? withNotes(payload, { forms }) : payload;
}

export function issueText({ message, path }: { message: string; path?: readonly unknown[] }): string {
  const keys = path?.map((step) => (step as { key?: unknown })?.key ?? step);
  return keys?.length ? `${pathText(keys.map((key) => (typeof key === "number" ? key : String(key))))}: ${message}` : message;
}

export class Rules extends Format {
  /** Throws `Unstorable`. */
  pack(values: readonly unknown[], what: string): Payloads {
    return this.hasNotes ? { payloads: values.map((value) => this.put(value, what)) } : pack(...values);
  }

  private put(value: unknown, what: string): Payload {
    if (value === undefined) return put(value);
    let writer: Writer | undefined;
    let text: string;
    try {
      if (isPlain(value)) return JSON_PLAIN(bytesOf(JSON.stringify(value)));
      if (types.isUint8Array(value)) return noted(BINARY(Buffer.from(value)), Buffer.isBuffer(value) ? [] : [[[], "Uint8Array"]]);
      writer = new Writer();
      text = writer.write(value) ?? "null";
    } catch (error) {
      const reason = `${pathText(writer?.path ?? [])}: ${(error as Error)?.message}`;
      const remedy =
        error instanceof CircularReference
          ? "Replace the reference with an id"
          : "Convert it to a JSON type, a bigint, a Buffer or a Uint8Array";
      throw new Unstorable(`${what} cannot be stored: ${reason}. ${remedy}`);
    }
    if (writer.loss && this.refusesLosses) {
      throw new Unstorable(`${what} cannot be stored: ${writer.loss}. Copy what you need into a plain object`);
    }
    return noted(JSON_PLAIN(Buffer.from(text)), writer.forms);
  }

  /** Throws `Unfit` for a malformed value, and another `UsageError` for a wrong codec. */
  take(payload: Payload): unknown {
    if (!this.hasNotes && !newFormOf(payload)) return take(payload);
    const encoding = encodingOf(payload);
    if (payload.metadata[SEALED_NOTES_KEY]) throw new UsageError(`cannot decode a value: ${CODEC_REMEDY}`);
    if (encoding !== "binary/plain" && !encoding.startsWith("json/")) return take(payload);
    try {
      const { forms } = notesOf(payload);
      // Bytes from elsewhere become a Buffer, which fits both types.
      if (encoding === "binary/plain") return forms ? take(payload) : ownBuffer(payload.data);
      return parse(payload.data.toString(), forms ?? []);
    } catch (error) {
      throw new Unfit(`a stored value is malformed: ${(error as Error).message}. Send it again as JSON`);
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
    if (!pins || !(gaps.length || pinned)) return result.value;
    const isRepeated = validation === result && gaps.some((gap) => gap.added.length);
    const second = isRepeated ? (schema["~standard"].validate(value) as Validation<T>) : undefined;
    const pinning = new Pinning(gaps, second, refuse);
    if (pinned || pins.isReplaying) {
      return pinning.apply(pinned ? (take(pinned) as Pin) : { ignored: [], absent: [], defaults: {} }, box).value as T;
    }
    pins.pin(key, put(pinning.record(this.checksChanges)));
    return result.value;
  }
}

export const FORMAT_1 = new Rules(1, false);
export const FORMAT_2 = new Rules(2, false);
export const FORMAT_2_STRICT = new Rules(2, true);
export const LENIENT = new Rules(NEWEST_FORMAT, false);
export const STRICT = new Rules(NEWEST_FORMAT, true);

/** The rules that a run's first workflow task has recorded. None if a newer SDK has written the flags. */
export function recordedRules(flags: number[]): Rules | undefined {
  if (!flags.length) return FORMAT_1;
  return [STRICT, LENIENT, FORMAT_2_STRICT, FORMAT_2, FORMAT_1].find(
    (rules) => rules.flags.length === flags.length && rules.flags.every((flag) => flags.includes(flag)),
  );
}

/** The values as format 1 writes them, because a reset can change a run's format, but not its keys. */
export function withoutNotes(packed: Payloads): Payloads {
  return {
    payloads: packed.payloads.map(({ metadata, data }) => ({ metadata: { encoding: metadata.encoding }, data }) as never),
  };
}
