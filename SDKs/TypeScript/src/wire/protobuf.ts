// Protocol Buffers by a table of fields: https://protobuf.dev/programming-guides/encoding/. A decoded message inherits the
// defaults of its absent fields. Integers are numbers, and so exact up to 2^53.

import { FIELDS, type Messages } from "./schema";
import { UNREAD_FIELDS } from "./unread";

/** A message to be encoded, which may leave out any field. */
export type Init<T> = T extends Uint8Array
  ? Uint8Array
  : T extends (infer Item)[]
    ? Init<Item>[]
    : { [K in keyof T]?: Init<T[K]> };
export type Fields = Record<string, unknown>;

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
}

const WIRES = [Wire.sized, Wire.sized, Wire.sized, Wire.varint, Wire.varint, Wire.fixed32, Wire.fixed64];
const DEFAULTS = [undefined, "", Buffer.alloc(0), 0, false, 0, 0];
const types = new Map<string, Type>();

export function typeOf(name: string): Type {
  let type = types.get(name);
  if (type) return type;
  type = { name, byNumber: [], byNumberInTask: [], byName: new Map(), defaults: {} };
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
    type.defaults[key] = kind && !shape ? DEFAULTS[kind] : Object.freeze(empty);
  }
  return type;
}

export function has<T extends object>(message: T, field: keyof T): boolean {
  return Object.hasOwn(message, field);
}

class Reader {
  at = 0;

  constructor(
    readonly data: Buffer,
    private readonly isTask: boolean,
  ) {}

  varint(): number {
    const start = this.at;
    let byte = this.data[this.at++];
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
    if (kind === Kind.message) return this.message(type, end, former as Fields | undefined);
    const { at, data } = this;
    this.at = end;
    if (kind === Kind.string) return data.toString(undefined, at, end);
    return kind === Kind.bytes ? data.subarray(at, end) : kind === Kind.float ? data.readFloatLE(at) : data.readDoubleLE(at);
  }

  message(type: Type, end: number, former?: Fields): Fields {
    const message: Fields = former ?? Object.create(type.defaults);
    const fields = this.isTask ? type.byNumberInTask : type.byNumber;
    // Fields usually come in order, and only the others can be repetitions.
    let highestTag = former ? Infinity : 0;
    while (this.at < end) {
      const tag = this.varint();
      const field = fields[tag >>> 3];
      const earlier = field && tag <= highestTag && has(message, field.name) ? message[field.name] : undefined;
      highestTag = Math.max(highestTag, tag);
      if (field?.tag === tag && field.shape === Shape.one) message[field.name] = this.value(field, earlier);
      else if (field?.shape && (field.tag === tag || (tag & 7) === Wire.sized)) this.repeat(message, field, field.tag !== tag);
      else if ((tag & 7) === Wire.varint) this.varint();
      else this.at = this.end(tag & 7);
    }
    if (this.at > end) throw new RangeError("a message is cut off");
    return message;
  }

  repeat(message: Fields, field: Field, isPacked: boolean): void {
    if (!has(message, field.name)) message[field.name] = field.shape === Shape.map ? {} : [];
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
const scratch = Buffer.allocUnsafeSlow(1 << 16);

class Writer {
  data = scratch;
  at = 0;

  reserve(count: number): void {
    if (this.at + count > this.data.length) this.data = Buffer.concat([this.data], 2 * (this.at + count));
  }

  varint(value: number): void {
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
    for (; count < text.length && count < 64 && text.charCodeAt(count) < 128; count++) data[at + count] = text.charCodeAt(count);
    this.at += count === text.length ? count : data.write(text, at);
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
    else if (value instanceof Uint8Array) {
      this.reserve(value.length);
      this.data.set(value, start);
      this.at += value.length;
    } else throw new TypeError(`${field.name} is ${value}, and must be of the type ${Kind[field.kind]}`);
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
    for (const name of Object.keys(message)) {
      const value = message[name];
      const field = value === undefined || value === null ? undefined : type.byName.get(name);
      if (field?.shape === Shape.one) this.value(field, value);
      else if (field?.shape === Shape.list) for (const item of value as unknown[]) this.value(field, item);
      else if (field) for (const key of Object.keys(value as Fields)) this.value(field, { key, value: (value as Fields)[key] });
    }
  }
}

export function decode<N extends keyof Messages>(name: N, data: Buffer, isTask = false): Messages[N] {
  return new Reader(data, isTask).message(typeOf(name), data.length) as never;
}

/** `further` has more fields of the same message, already encoded. */
export function encode<N extends keyof Messages>(name: N, message: Init<Messages[N]>, further?: Buffer): Buffer {
  const writer = new Writer();
  writer.message(typeOf(name), message as Fields);
  const data = Buffer.allocUnsafe(writer.at + (further?.length ?? 0));
  writer.data.copy(data, 0, 0, writer.at);
  if (further) data.set(further, writer.at);
  return data;
}
