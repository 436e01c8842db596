// JSON, and the forms that restore what it lacks: bytes, big integers, NaN, and `undefined` in arrays.

import { types } from "node:util";

export type Path = (string | number)[];
/** Histories hold these kinds, and Python's SDK shares them. */
export type Form = [path: Path, kind: "Buffer" | "LongBuffer" | "Uint8Array" | "bigint" | "number" | "-0" | "undefined" | "Date"];
export type Entries = Record<string | number, unknown>;

// A deeper value takes the slow path, which finds cycles.
const PLAIN_DEPTH_MAX = 32;
// `Buffer.toJSON` makes a number of each byte. Beyond these bytes in one value, that would exhaust the lease or the heap.
const LISTED_BYTE_COUNT_MAX = 4 << 20;
const LONG_INTEGER = /(?:^|[\s:,[])-?\d{16}/;

export function pathText(path: Path): string {
  return `value${path.map((key) => (/^[a-z_$][\w$]*$/i.test(String(key)) ? `.${key}` : `[${JSON.stringify(key)}]`)).join("")}`;
}

/** Whether it is an object of no class. A test runner may have made it in another realm. */
export function isRecord(value: unknown): value is Entries {
  if (typeof value !== "object" || !value) return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype === Object.prototype || !prototype || !Object.getPrototypeOf(prototype);
}

export function isPlain(value: unknown, depth = 0): boolean {
  if (typeof value === "number") return Number.isFinite(value) && !Object.is(value, -0);
  if (typeof value === "string" || typeof value === "boolean" || value === null) return true;
  if (typeof value !== "object" || depth > PLAIN_DEPTH_MAX || "toJSON" in (value as object)) return false;
  const items = Object.values(value as object);
  const isBare = Array.isArray(value)
    ? value.constructor === Array && items.length === value.length
    : isRecord(value) && !(Symbol.toStringTag in value) && !Object.getOwnPropertySymbols(value).length;
  return isBare && items.every((item) => isPlain(item, depth + 1));
}

export class CircularReference extends TypeError {}

/** Writes the same text as `JSON.stringify`, wherever that has one, except for long Buffers. */
export class Writer {
  readonly forms: Form[] = [];
  /** After an error, it leads to the cause. */
  readonly path: Path = [];
  /** The first part that does not come back as its type says. */
  loss?: string;
  private readonly open = new Set<unknown>();
  private bufferByteCount = 0;

  constructor(private readonly keepsDates = false) {}

  write(given: unknown): string | undefined {
    if (types.isUint8Array(given)) {
      const isBuffer = Buffer.isBuffer(given);
      if (isBuffer) this.bufferByteCount += given.length;
      if (isBuffer && this.bufferByteCount <= LISTED_BYTE_COUNT_MAX) return this.form("Buffer", JSON.stringify(given));
      return this.form(isBuffer ? "LongBuffer" : "Uint8Array", JSON.stringify({ base64: Buffer.from(given).toString("base64") }));
    }
    if (types.isDate(given)) {
      if (Number.isNaN(given.getTime())) this.lose("is an invalid Date, and comes back as null");
      else if (this.keepsDates) return this.form("Date", JSON.stringify(given));
    }
    const convert = (given as { toJSON?: unknown } | undefined)?.toJSON;
    const value: unknown = typeof convert === "function" ? convert.call(given, String(this.path.at(-1) ?? "")) : given;
    if (typeof value === "bigint") return this.form("bigint", String(value));
    if (typeof value === "number" && !Number.isFinite(value)) return this.form("number", `"${value}"`);
    if (Object.is(value, -0)) return this.form("-0", "0");
    if (!value || ["string", "number", "boolean"].includes(typeof value)) return JSON.stringify(value);
    if (this.open.has(given)) throw new CircularReference("it is a circular reference");
    this.open.add(given);
    const text = Array.isArray(value) ? this.array(value) : this.object(value as Entries);
    this.open.delete(given);
    return text;
  }

  private form(kind: Form[1], text: string): string {
    this.forms.push([[...this.path], kind]);
    return text;
  }

  private lose(reason: string, ...keys: Path): void {
    this.loss ??= `${pathText([...this.path, ...keys])} ${reason}`;
  }

  private part(key: string | number, value: unknown): string | undefined {
    this.path.push(key);
    const text = this.write(value) ?? (typeof key === "number" ? this.form("undefined", "null") : undefined);
    this.path.pop();
    return text;
  }

  private array(value: unknown[]): string {
    // Indexes come first.
    const last = Object.keys(value).at(-1);
    if (last && !/^\d+$/.test(last)) this.lose("is a property of an array, and is not stored", last);
    if (!Array.isArray(Object.getPrototypeOf(value))) this.lose("is of a subclass of Array, and comes back as an array");
    return `[${Array.from(value, (item, index) => this.part(index, item)).join(",")}]`;
  }

  private object(value: Entries): string {
    const kind = Object.prototype.toString.call(value).slice(8, -1);
    if (kind !== "Object") throw new TypeError(`JSON has no ${kind}`);
    if (!isRecord(value as unknown)) this.lose(`is of the class ${value.constructor?.name}, and comes back as a plain object`);
    const entries: string[] = [];
    for (const key of Reflect.ownKeys(value)) {
      // Libraries hide their own state in properties that are not enumerable. Equality ignores them.
      if (!Object.prototype.propertyIsEnumerable.call(value, key)) continue;
      if (typeof key === "symbol") {
        this.lose("is not stored", String(key));
        continue;
      }
      const text = this.part(key, value[key]);
      if (text !== undefined) entries.push(`${JSON.stringify(key)}:${text}`);
    }
    return `{${entries.join(",")}}`;
  }
}

/** A `Buffer` with memory of its own, so that its `buffer` holds nothing else. */
export function ownBuffer(bytes: Iterable<number>): Buffer {
  return Buffer.from(new Uint8Array(bytes).buffer);
}

// `JSON.parse` of Node.js 26 takes a key with an escape for an earlier one with a backslash, if their texts begin alike.
const CONFUSES_KEYS = !("\n" in ["\\", "\n"].map((key) => JSON.parse(JSON.stringify({ raftoral: 0, [key]: 0 })))[1]);

/** Such a runtime gets the keys without escapes. */
function parseKeys(text: string): unknown {
  if (!CONFUSES_KEYS || !text.includes("\\")) return JSON.parse(text);
  const keys: string[] = [];
  const numbered = text.replace(/("[^"\\]*(?:\\.[^"\\]*)*"?)(\s*:)?/g, (token, key, colon) =>
    colon && /\\|^"#/.test(key) ? `"#${keys.push(JSON.parse(key)) - 1}":` : token,
  );
  if (!keys.length) return JSON.parse(text);
  const named = ([key, item]: [string, unknown]) => [key.startsWith("#") ? keys[Number(key.slice(1))] : key, item];
  return JSON.parse(numbered, (_, value) => (isRecord(value) ? Object.fromEntries(Object.entries(value).map(named)) : value));
}

/** An integer becomes a bigint if a number would change its digits. Node.js 20 gives a reviver no source text. */
function parseExactly(text: string): unknown {
  const rounded = parseKeys(text);
  if (!LONG_INTEGER.test(text)) return rounded;
  let isInString = false;
  const quoted = text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') isInString = !isInString;
    return !isInString && /^-?\d{16,}$/.test(token) && String(Number(token)) !== token ? `"${token}"` : token;
  });
  const merge = (value: unknown, exact: unknown): unknown => {
    if (typeof value === "number" && typeof exact === "string") return BigInt(exact);
    if (typeof value === "object" && value) {
      for (const [key, item] of Object.entries(value)) (value as Entries)[key] = merge(item, (exact as Entries)[key]);
    }
    return value;
  };
  return quoted === text ? rounded : merge(rounded, parseKeys(quoted));
}

function restored(data: unknown, kind: Form[1]): unknown {
  switch (kind) {
    case "Buffer":
    case "LongBuffer":
    case "Uint8Array": {
      const { base64, data: numbers } = data as { base64: unknown; data: unknown };
      const bytes = Array.isArray(numbers) ? numbers : Buffer.from(String(base64), "base64");
      return kind === "Uint8Array" ? new Uint8Array(bytes) : ownBuffer(bytes);
    }
    case "bigint":
      return BigInt(String(data));
    case "number":
      return Number(data);
    case "-0":
      return -0;
    case "undefined":
      return undefined;
    case "Date":
      return new Date(data as string);
    default:
      throw new TypeError(`its form ${kind} is unknown`);
  }
}

export function parse(text: string, forms: readonly Form[]): unknown {
  if (!forms.length) return parseExactly(text);
  const top: Entries = { value: parseExactly(text) };
  for (const [path, kind] of forms) {
    let holder = top;
    let key: string | number = "value";
    for (const step of path) {
      holder = holder[key] as Entries;
      key = step;
      // The forms come from outside, and must not reach a prototype or the length of an array.
      if (!Object.prototype.propertyIsEnumerable.call(holder, key)) throw new TypeError(`${pathText(path)} is missing`);
    }
    holder[key] = restored(holder[key], kind);
  }
  return top.value;
}
