// Writes a value as JSON, with the forms that restore what JSON lacks.

import { randomUUID } from "node:crypto";
import { isDeepStrictEqual, types } from "node:util";
import { VALUE_DEPTH_MAX } from "../wire/names";
import { type Form, parse, type Serializer } from "./forms";
import { hiddenWithin } from "./hidden";
import { type Entries, isCollection, isRecord, type Path, pathText } from "./paths";

// `Buffer.toJSON` makes a number of each byte. Beyond these bytes in one value, that would exhaust the lease or the heap.
const LISTED_BYTE_COUNT_MAX = 4 << 20;
// `JSON.stringify` has no way to write a bigint, so it gets a string that begins with this. No stored text contains it.
const BIGINT_MARK = randomUUID();
const MARKED_BIGINT = new RegExp(`"${BIGINT_MARK}(-?\\d+)"`, "g");

/** JSON has such a number without an exponent, so readers would take it for an exact integer. */
function looksLikeBigint(value: number): boolean {
  return Math.abs(value) > Number.MAX_SAFE_INTEGER && Math.abs(value) < 1e21;
}

function isPlainLeaf(value: unknown): boolean {
  if (typeof value === "number") return Number.isFinite(value) && !Object.is(value, -0) && !looksLikeBigint(value);
  return typeof value === "string" || typeof value === "boolean" || value === null;
}

/** Whether `next` is the form that `form` would have in the following item of the array at this depth. */
function continues([place, kind, name]: Form, next: Form, depth: number): boolean {
  if ((kind !== "Date" && kind !== "type") || kind !== next[1] || name !== next[2] || place.length !== next[0].length)
    return false;
  return place.every((step, at) => {
    if (at === depth) return (Array.isArray(step) ? step[1] : Number(step) + 1) === next[0][at];
    return step === next[0][at] || (Array.isArray(step) && isDeepStrictEqual(step, next[0][at]));
  });
}

/**
 * The serializer of a class with the name of one of the value's own. A module is loaded twice after a hot reload, or as ESM and
 * CommonJS, and `instanceof` then fails. `toJSON` would hide that, although the code expects an instance.
 */
export function missedSerializer(value: object, serializers: readonly Serializer[] = []): Serializer | undefined {
  if (!serializers.length) return undefined;
  for (let prototype = Object.getPrototypeOf(value); prototype; prototype = Object.getPrototypeOf(prototype)) {
    const name: unknown = prototype.constructor?.name;
    const found = serializers.find(({ type }) => name && type.name === name);
    if (found) return found;
  }
  return undefined;
}

/** Its walk copies only the parts that `JSON.stringify` cannot take as they are. */
export class Writer {
  readonly forms: Form[] = [];
  /** After an error, it leads to the cause. */
  readonly path: Path = [];
  /** The first part that does not come back as it is, with the remedy. */
  loss?: string;
  /** Whether the value is deep enough for a `RangeError` to be that of the stack. */
  isDeep = false;
  /** The same forms without ranges, so that a reader meets the instances in their order. */
  private readonly listed: Form[] = [];
  private readonly instances: { value: unknown; dumped: unknown; path: Path }[] = [];
  private readonly open: unknown[] = [];
  private bufferByteCount = 0;
  private hasBigint = false;

  /** Without `serializers`, it writes only the forms that release 0.6 reads. `findsAllLosses` is that of the format. */
  constructor(
    private readonly serializers?: readonly Serializer[],
    private readonly findsAllLosses = false,
  ) {}

  write(value: unknown): string {
    const marked = JSON.stringify(this.dataOf(value)) ?? "null";
    const text = this.hasBigint ? marked.replace(MARKED_BIGINT, "$1") : marked;
    if (this.instances.length) this.compareInstances(text);
    return text;
  }

  private compareInstances(text: string): void {
    let count = 0;
    const compared = new Set<unknown>();
    const loadAndCompare = ({ name, dump, load, equal }: Serializer, data: unknown): unknown => {
      const { value, dumped, path } = this.instances[count++];
      this.path.splice(0, Infinity, ...path);
      const loaded = load(data as never) as never;
      const hasClass = Object.getPrototypeOf(Object(loaded)) === Object.getPrototypeOf(value);
      if (!hasClass || !(equal ?? isDeepStrictEqual)(loaded, value as never) || !isDeepStrictEqual(dump(loaded), dumped))
        this.lose(`comes back changed from the serializer '${name}'`, "Let dump and load keep its class and all of its fields");
      const hidden = equal ? undefined : hiddenWithin(value, compared);
      if (hidden) {
        const reason = `has the private state of the class ${hidden.constructor?.name}, which no comparison sees`;
        this.lose(reason, `Give the serializer '${name}' a function \`equal\``);
      }
      compared.add(value);
      return loaded;
    };
    parse(text, this.listed, this.serializers, { load: loadAndCompare });
  }

  private form<T>(data: T, kind: Form[1], name?: string): T {
    const form: Form = name ? [this.path.slice(), kind, name] : [this.path.slice(), kind];
    this.forms.push(form);
    this.listed.push(form);
    return data;
  }

  private lose(reason: string, remedy = "Copy what you need into a plain object", ...keys: Path): void {
    this.loss ??= `${pathText([...this.path, ...keys])} ${reason}. ${remedy}`;
  }

  private part(key: string | number, value: unknown): unknown {
    this.path.push(key);
    let data = this.dataOf(value);
    if (data === undefined && typeof key === "number") data = this.form(null, "undefined");
    this.path.pop();
    return data;
  }

  private dataOf(value: unknown): unknown {
    if (typeof value !== "object" || !value) return this.converted(value);
    if (this.open.includes(value)) throw new TypeError("it is a circular reference. Replace the reference with an id");
    if (this.open.push(value) > VALUE_DEPTH_MAX) this.isDeep = true;
    const prototype = Object.getPrototypeOf(value);
    let data: unknown;
    if (prototype !== Object.prototype && prototype !== Array.prototype) data = this.instance(value);
    else if ("toJSON" in value) data = this.converted(value);
    else data = Array.isArray(value) ? this.array(value, true) : this.record(value as Entries, prototype === Object.prototype);
    this.open.pop();
    return data;
  }

  private instance(value: object): unknown {
    const { serializers } = this;
    const serializer =
      serializers?.find(({ type }) => value.constructor === type) ?? serializers?.find(({ type }) => value instanceof type);
    if (serializer) {
      const dumped = serializer.dump(value as never);
      const data = this.dataOf(dumped) ?? null;
      this.instances.push({ value, dumped, path: this.path.slice() });
      return this.form(data, "type", serializer.name);
    }
    const missed = this.findsAllLosses ? missedSerializer(value, serializers) : undefined;
    if (missed) {
      const reason = `is of another class ${missed.type.name} than that of the serializer '${missed.name}'`;
      this.lose(reason, "Load the module of that class only once, or give this class a serializer, too");
    }
    if (types.isDate(value)) {
      const [key] = this.findsAllLosses ? Object.keys(value) : [];
      if (key !== undefined) this.lose("is a property of a Date, and is not stored", undefined, key);
      if (Number.isNaN(value.getTime())) this.lose("is an invalid Date, and comes back as null", "Store null, or a valid date");
      else if (!serializers) this.form(value, "Date");
      else return this.form(this.builtIn(value, "Date").toISOString(), "Date");
    } else if (serializers && isCollection(value)) {
      const name = types.isMap(value) ? "Map" : "Set";
      const [key] = Object.keys(this.builtIn(value, name));
      if (key !== undefined) this.lose(`is a property of a ${name}, and is not stored`, undefined, key);
      return this.form(this.array([...value]), "type", name);
    } else if (types.isUint8Array(value)) {
      const isBuffer = Buffer.isBuffer(value);
      if (isBuffer) this.bufferByteCount += value.length;
      if (isBuffer && this.bufferByteCount <= LISTED_BYTE_COUNT_MAX) return this.form(value, "Buffer");
      return this.form({ base64: Buffer.from(value).toString("base64") }, isBuffer ? "LongBuffer" : "Uint8Array");
    }
    return this.converted(value);
  }

  /** A test runner may have made it in another realm, so only the name of its class tells. */
  private builtIn<T extends object>(value: T, name: string): T {
    if (value.constructor?.name !== name) this.loseClass(value, `a plain ${name}`);
    return value;
  }

  private loseClass(value: object, form: string): void {
    this.lose(`is of the class ${value.constructor?.name}, and comes back as ${form}`, "Convert it, or add an app.serializer");
  }

  private converted(given: unknown): unknown {
    const convert = (given as { toJSON?: unknown } | undefined)?.toJSON;
    const value: unknown = typeof convert === "function" ? convert.call(given, String(this.path.at(-1) ?? "")) : given;
    if (isPlainLeaf(value) || value === undefined) return value;
    if (typeof value === "number" && looksLikeBigint(value)) return this.form(value, "number");
    if (typeof value === "number") return value === 0 ? this.form(0, "-0") : this.form(String(value), "number");
    if (typeof value === "bigint") {
      this.hasBigint = true;
      return this.form(BIGINT_MARK + value, "bigint");
    }
    const data = Array.isArray(value) ? this.array(value) : this.record(value as Entries);
    if (typeof convert !== "function") return data;
    // A copy has no `toJSON`, which `JSON.stringify` would call again.
    return Array.isArray(data) ? Array.from(data) : { ...data };
  }

  private array(value: unknown[], isBare = false): unknown[] {
    const { forms } = this;
    if (!isBare && !Array.isArray(Object.getPrototypeOf(value))) this.loseClass(value, "an array");
    let data = value;
    // Where the forms of the former item begin.
    let former = forms.length;
    for (let index = 0; index < value.length; index++) {
      const item = value[index];
      if (isPlainLeaf(item)) continue;
      const start = forms.length;
      const part = this.part(index, item);
      if (part !== item && data === value) data = Array.from(value);
      if (part !== item) data[index] = part;
      if (forms.length > start && !(this.serializers && this.extend(former, start, index))) former = start;
    }
    // Indexes come first. Listing them is slow, so that is left to the arrays that may have a further key.
    const last = data === value && Object.values(value).length === value.length ? undefined : Object.keys(value).at(-1);
    if (last && !/^\d+$/.test(last)) this.lose("is a property of an array, and is not stored", undefined, last);
    return data;
  }

  /** Items with equal forms share them by a range, so that the notes do not grow with the array. */
  private extend(former: number, start: number, index: number): boolean {
    const { forms } = this;
    const [count, depth] = [start - former, this.path.length];
    if (forms.length - start !== count) return false;
    for (let at = former; at < start; at++) if (!continues(forms[at], forms[at + count], depth)) return false;
    for (let at = former; at < start; at++) {
      const step = forms[at][0][depth];
      if (Array.isArray(step)) {
        step[1] = index + 1;
      } else {
        const [place, ...kind] = forms[at];
        forms[at] = [[...place.slice(0, depth), [index - 1, index + 1], ...place.slice(depth + 1)], ...kind];
      }
      forms.pop();
    }
    return true;
  }

  private record(value: Entries, isBare = false): Entries {
    const symbols = Object.getOwnPropertySymbols(value);
    if (symbols.length || !isBare) {
      const kind = Object.prototype.toString.call(value).slice(8, -1);
      if (kind !== "Object") throw new TypeError(`JSON has no ${kind}. Convert it to a JSON type, or add an app.serializer`);
      if (!isRecord(value as unknown)) this.loseClass(value, "a plain object");
      // Libraries hide their own state in properties that are not enumerable. Equality ignores them.
      const symbol = symbols.find((key) => Object.prototype.propertyIsEnumerable.call(value, key));
      if (symbol) this.lose("is not stored", undefined, String(symbol));
    }
    let data = value;
    for (const key of Object.keys(value)) {
      const item = value[key];
      if (isPlainLeaf(item)) continue;
      const part = this.part(key, item);
      if (part !== item && data === value) data = { ...value };
      if (part !== item) data[key] = part;
    }
    return data;
  }
}
