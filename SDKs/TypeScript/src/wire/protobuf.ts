// Protocol Buffers by a table of fields: https://protobuf.dev/programming-guides/encoding/. A decoded message inherits the
// defaults of its absent fields. Integers are numbers, and so exact up to 2^53.

import { Buffer } from "node:buffer";
import { Recent, textOf } from "./recent";
import { FIELDS, type Messages } from "./schema";
import { RECURRING_TYPES, UNREAD_FIELDS } from "./unread";

/** A message to be encoded, which may leave out any field. */
export type Init<T> = T extends Uint8Array
  ? Uint8Array
  : T extends (infer Item)[]
    ? Init<Item>[]
    : { [K in keyof T]?: Init<T[K]> };
export type Fields = Record<string, unknown>;

/** Further fields that many messages of one type have as their property `shared`. The first of them encodes these. */
export interface SharedFields<T> {
  readonly fields: Init<T>;
  data?: Uint8Array;
}

export enum Kind {
  message,
  string,
  bytes,
  integer,
  bool,
  float,
  double,
}
export enum Shape {
  one,
  list,
  map,
}
enum Wire {
  varint = 0,
  fixed64 = 1,
  sized = 2,
  fixed32 = 5,
}

export interface Field {
  name: string;
  kind: Kind;
  shape: Shape;
  tag: number;
  type: Type;
}

export interface Type {
  name: string;
  byNumber: (Field | undefined)[];
  /** Without the fields that no worker reads. */
  byNumberInTask: (Field | undefined)[];
  byName: Map<string, Field>;
  defaults: Fields;
  recent: Recent<Fields> | undefined;
}

const WIRES = [Wire.sized, Wire.sized, Wire.sized, Wire.varint, Wire.varint, Wire.fixed32, Wire.fixed64];
const DEFAULTS = [undefined, "", Buffer.alloc(0), 0, false, 0, 0];
// A longer message is decoded each time.
const RECURRING_BYTE_COUNT_MAX = 128;
const types = new Map<string, Type>();

export function typeOf(name: string): Type {
  let type = types.get(name);
  if (type) return type;
  const recent = RECURRING_TYPES.includes(name as keyof Messages) ? new Recent<Fields>() : undefined;
  type = { name, byNumber: [], byNumberInTask: [], byName: new Map(), defaults: {}, recent };
  types.set(name, type);
  const unread: string[] = UNREAD_FIELDS[name as keyof Messages] ?? [];
  for (const row of FIELDS[name].split(",").filter(Boolean)) {
    const [number, key, kindName, shapeName] = row.split(" ");
    const [kind, shape] = [Kind[kindName as "bool"] ?? Kind.message, Shape[shapeName as "one"]] as [Kind, Shape];
    const field: Field = { name: key, kind, shape, tag: +number * 8 + WIRES[kind], type: kind ? type : typeOf(kindName) };
    type.byNumber[+number] = field;
    if (!unread.includes(key)) type.byNumberInTask[+number] = field;
    type.byName.set(key, field);
    const empty = shape === Shape.list ? [] : Object.create(shape === Shape.map ? null : field.type.defaults);
    // It is not enumerable, so that the writer's loop need not visit it.
    Object.defineProperty(type.defaults, key, { value: kind && !shape ? DEFAULTS[kind] : Object.freeze(empty), writable: true });
  }
  return type;
}

export function has<T extends object>(message: T, field: keyof T): boolean {
  return Object.hasOwn(message, field);
}

/** A recurring message also belongs to other tasks, so a merge changes a copy. */
function mergeable(type: Type, message: Fields): Fields {
  if (!type.recent) return message;
  const copy: Fields = Object.create(type.defaults);
  for (const [name, value] of Object.entries(message)) copy[name] = Array.isArray(value) ? [...value] : value;
  return copy;
}

class Reader {
  at = 0;

  constructor(
    readonly data: Buffer,
    private readonly isTask: boolean,
  ) {}

  varint(): number {
    const byte = this.data[this.at++];
    return byte < 128 ? byte : this.longVarint(byte);
  }

  private longVarint(first: number): number {
    const start = this.at - 1;
    let byte = first;
    let value = byte & 127;
    for (let scale = 128; byte > 127; scale *= 128) {
      byte = this.data[this.at++];
      value += (byte & 127) * scale;
    }
    if (this.at - start < 10) return value;
    const bits = this.data.subarray(start, start + 10).reduceRight((sum, part) => (sum << 7n) | BigInt(part & 127), 0n);
    return Number(BigInt.asIntN(64, bits));
  }

  /** Where the value that begins here ends. */
  end(wire: Wire): number {
    const size = wire === Wire.sized ? this.varint() : wire === Wire.fixed64 ? 8 : wire === Wire.fixed32 ? 4 : -1;
    if (size < 0 || this.at + size > this.data.length) throw new RangeError("a field is broken");
    return this.at + size;
  }

  /** A message that occurs again is merged into `former`, by the encoding's section "Last One Wins". */
  value({ kind, tag, type }: Field, former?: unknown): unknown {
    if (kind === Kind.integer) return this.varint();
    if (kind === Kind.bool) return this.varint() !== 0;
    const end = this.end(tag & 7);
    if (kind === Kind.message) {
      const mayRecur = this.isTask && !former && end - this.at <= RECURRING_BYTE_COUNT_MAX;
      return type.recent && mayRecur ? this.recurring(type, type.recent, end) : this.message(type, end, former as Fields);
    }
    const { at, data } = this;
    this.at = end;
    if (kind === Kind.string) return textOf(data, at, end);
    return kind === Kind.bytes ? data.subarray(at, end) : kind === Kind.float ? data.readFloatLE(at) : data.readDoubleLE(at);
  }

  private recurring(type: Type, recent: Recent<Fields>, end: number): Fields {
    let message = recent.find(this.data, this.at, end);
    if (!message) {
      const bytes = Buffer.from(this.data.subarray(this.at, end));
      message = new Reader(bytes, true).message(type, bytes.length);
      recent.add(bytes, message);
    }
    this.at = end;
    return message;
  }

  message(type: Type, end: number, former?: Fields): Fields {
    const message: Fields = former ? mergeable(type, former) : Object.create(type.defaults);
    const fields = this.isTask ? type.byNumberInTask : type.byNumber;
    // Fields usually come in order, and only the others can be repetitions.
    let highestTag = former ? Infinity : 0;
    while (this.at < end) {
      const tag = this.varint();
      const field = fields[tag >>> 3];
      const mayRepeat = tag <= highestTag;
      if (!mayRepeat) highestTag = tag;
      if (field !== undefined && field.tag === tag && field.shape === Shape.one) {
        message[field.name] = this.value(field, mayRepeat && has(message, field.name) ? message[field.name] : undefined);
      } else if (field?.shape && (field.tag === tag || (tag & 7) === Wire.sized)) this.repeat(message, field, field.tag !== tag);
      else if ((tag & 7) === Wire.varint) this.varint();
      else this.at = this.end(tag & 7);
    }
    if (this.at > end) throw new RangeError("a message is cut off");
    return message;
  }

  repeat(message: Fields, field: Field, isPacked: boolean): void {
    if (!has(message, field.name)) {
      // Most lists have one item, and `push` would make room for 17.
      const isFirstItem = field.shape === Shape.list && !isPacked;
      message[field.name] = isFirstItem ? [this.value(field)] : field.shape === Shape.map ? {} : [];
      if (isFirstItem) return;
    }
    const items = message[field.name] as unknown[] & Fields;
    if (isPacked) {
      for (const end = this.end(Wire.sized); this.at < end; ) items.push(this.value(field));
    } else if (field.shape === Shape.list) {
      items.push(this.value(field));
    } else {
      const { key, value } = this.value(field) as { key: string; value: unknown };
      if (key !== "__proto__") items[key] = value;
    }
  }
}

// The room for a tag, and a number or a length.
const HEAD_BYTE_COUNT = 16;
const constantMaps = new WeakMap<object, { field?: Field; data: Buffer }>();
const isOwn = Object.prototype.hasOwnProperty;
const scratchMemory = new ArrayBuffer(1 << 16);
const scratch = Buffer.from(scratchMemory);

class Writer {
  data = scratch;
  at = 0;

  reserve(count: number): void {
    if (this.at + count > this.data.length) this.data = Buffer.concat([this.data], 2 * (this.at + count));
  }

  varint(value: number): void {
    if (value >= 0 && value <= 127) this.data[this.at++] = value;
    else this.longVarint(value);
  }

  private longVarint(value: number): void {
    if (value < 0) {
      for (let bits = BigInt.asUintN(64, BigInt(value)); bits > 1n; bits >>= 7n) this.data[this.at++] = Number(bits & 127n) | 128;
      value = 1;
    }
    for (; value > 127; value = Math.floor(value / 128)) this.data[this.at++] = value | 128;
    this.data[this.at++] = value;
  }

  /** For short texts in ASCII, a loop is faster than a call into Node.js. */
  text(text: string): void {
    this.reserve(3 * text.length);
    const { data, at } = this;
    let count = 0;
    for (const end = text.length <= 64 ? text.length : 0; count < end; count++) {
      const code = text.charCodeAt(count);
      if (code > 127) break;
      data[at + count] = code;
    }
    this.at += count === text.length ? count : data.write(text, at);
  }

  bytes(bytes: Uint8Array): void {
    this.reserve(bytes.length);
    this.data.set(bytes, this.at);
    this.at += bytes.length;
  }

  shared(type: Type, shared: SharedFields<Fields>): void {
    const start = this.at;
    if (shared.data) this.bytes(shared.data);
    else this.message(type, shared.fields);
    shared.data ??= new Uint8Array(this.data.subarray(start, this.at));
  }

  value(field: Field, value: unknown): void {
    this.reserve(HEAD_BYTE_COUNT);
    this.varint(field.tag);
    if (field.kind <= Kind.bytes) this.sized(field, value);
    else if (field.kind === Kind.float) this.at = this.data.writeFloatLE(value as number, this.at);
    else if (field.kind === Kind.double) this.at = this.data.writeDoubleLE(value as number, this.at);
    else if (Math.abs(Number(value)) <= 2 ** 63) this.varint(Number(value));
    else throw new TypeError(`${field.name} is ${value}, and must be a whole number`);
  }

  /** Leaves one byte for the length, and moves the content if that needs more. */
  sized(field: Field, value: unknown): void {
    const start = ++this.at;
    if (field.kind === Kind.message) this.message(field.type, value as Fields);
    else if (typeof value === "string") this.text(value);
    else if (value instanceof Uint8Array) this.bytes(value);
    else throw new TypeError(`${field.name} is ${value}, and must be of the type ${Kind[field.kind]}`);
    const size = this.at - start;
    if (size > 127) {
      this.reserve(HEAD_BYTE_COUNT);
      this.data.copyWithin(start + Math.floor((31 - Math.clz32(size)) / 7), start, this.at);
    }
    this.at = start - 1;
    this.varint(size);
    this.at += size;
  }

  message(type: Type, message: Fields): void {
    // V8 runs exactly this form of the loop without a list of the keys, and without looking them up.
    for (const name in message) {
      if (!isOwn.call(message, name)) continue;
      const value = message[name];
      if (value === undefined || value === null) continue;
      const field = type.byName.get(name);
      if (!field) {
        if (name === "shared") this.shared(type, value as SharedFields<Fields>);
      } else if (field.shape === Shape.one) this.value(field, value);
      else if (field.shape === Shape.list) for (const item of value as unknown[]) this.value(field, item);
      else this.map(field, value as Fields);
    }
  }

  map(field: Field, entries: Fields): void {
    const constant = constantMaps.get(entries);
    if (constant?.field === field) this.bytes(constant.data);
    else for (const key of Object.keys(entries)) this.value(field, { key, value: entries[key] });
  }
}

export function decode<N extends keyof Messages>(name: N, data: Buffer, isTask = false): Messages[N] {
  return new Reader(data, isTask).message(typeOf(name), data.length) as never;
}

/** Encodes the value of a map field once and for all, so it must never change. */
export function keepEncoded<N extends keyof Messages>(name: N, field: keyof Messages[N] & string, entries: object): void {
  constantMaps.set(entries, { field: typeOf(name).byName.get(field), data: encode(name, { [field]: entries } as never) });
}

/** `further` has more fields of the same message, already encoded. */
export function encode<N extends keyof Messages>(name: N, message: Init<Messages[N]>, further?: Buffer): Buffer {
  const writer = new Writer();
  writer.message(typeOf(name), message as Fields);
  const data = Buffer.allocUnsafe(writer.at + (further?.length ?? 0));
  // `copy` makes the same view, but asks the runtime for the memory each time.
  data.set(writer.data === scratch ? new Uint8Array(scratchMemory, 0, writer.at) : writer.data.subarray(0, writer.at));
  if (further) data.set(further, writer.at);
  return data;
}
