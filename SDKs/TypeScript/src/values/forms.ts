// The forms that restore what JSON lacks. Histories hold them, and Python's SDK shares them.

import { Unloadable } from "../errors";
import { parseExactly } from "./json";
import { type Entries, pathText } from "./paths";

/** A path through the JSON. A step may be a range of indexes, without its end. */
export type Place = (string | number | [first: number, end: number])[];
type Kind = "Buffer" | "LongBuffer" | "Uint8Array" | "bigint" | "number" | "-0" | "undefined" | "Date" | "type";
/**
 * Inner parts come first. Only "type" has a name, for which both SDKs of release 0.6 refuse the value.
 * `unshared` is a kind in the data of a Python serializer that would return there as another type.
 */
export type Form = [place: Place, kind: Kind, name?: string, unshared?: string];

export interface Serializer {
  readonly type: abstract new (...args: never) => unknown;
  readonly name: string;
  readonly dump: (value: never) => unknown;
  readonly load: (data: never) => unknown;
  readonly equal?: (one: never, other: never) => boolean;
}

// Bounds the work that the ranges of malformed forms can ask for.
const PARTS_OF_CHARACTER_MAX = 16;

/** A `Buffer` with memory of its own, so that its `buffer` holds nothing else. */
export function ownBuffer(bytes: Iterable<number>): Buffer {
  return Buffer.from(new Uint8Array(bytes).buffer);
}

function restored(data: unknown, [, kind, name]: Form): unknown {
  if (kind === "Date" && typeof data === "string") return new Date(data);
  if (kind === "type" && Array.isArray(data)) return name === "Map" ? new Map(data) : new Set(data);
  if (kind === "bigint") return BigInt(String(data));
  if (kind === "number") return Number(data);
  if (kind === "-0") return -0;
  if (kind === "undefined") return undefined;
  if (!["Buffer", "LongBuffer", "Uint8Array"].includes(kind)) throw new TypeError(`its form ${kind} is unknown, or does not fit`);
  const { base64, data: numbers } = data as Entries;
  const bytes = Array.isArray(numbers) ? numbers : Buffer.from(String(base64), "base64");
  return kind === "Uint8Array" ? new Uint8Array(bytes) : ownBuffer(bytes);
}

function loaded({ name, load }: Serializer, data: unknown): unknown {
  try {
    return load(data as never);
  } catch (cause) {
    throw new Unloadable(`the serializer '${name}' cannot load a stored value (${cause}): let it take its former data`, {
      cause,
    });
  }
}

/** Without `serializers`, an instance stays as it was dumped. `hasExactIntegers` is for text that other writers may have made. */
export function parse(
  text: string,
  forms: readonly Form[],
  serializers?: readonly Serializer[],
  { load = loaded, hasExactIntegers = false } = {},
): unknown {
  const top: Entries = { value: parseExactly(text, hasExactIntegers) };
  let partCount = forms.length + text.length * PARTS_OF_CHARACTER_MAX;
  for (const form of forms) {
    const [place, kind, name, unshared] = form;
    const isInstance = kind === "type" && name !== "Map" && name !== "Set";
    if (isInstance && !serializers) continue;
    const serializer = isInstance ? serializers?.find((one) => one.name === name) : undefined;
    if (isInstance && !serializer)
      throw new Unloadable(`a stored value needs the serializer '${name}': add it with app.serializer in every process`);
    if (unshared)
      throw new Unloadable(
        `Python's serializer '${name}' has dumped a type that TypeScript lacks (${unshared}): ` +
          "let its dump return only JSON's types and bytes, with lists for tuples",
      );
    const visit = (holder: Entries, key: string | number, depth: number): void => {
      // The forms come from outside, and must not reach a prototype or the length of an array.
      if (!Object.prototype.propertyIsEnumerable.call(holder, key)) throw new TypeError(`${pathText(place)} is missing`);
      const [data, step] = [holder[key] as Entries, place[depth]];
      if (depth === place.length) {
        if (!partCount--) throw new TypeError("its forms repeat each other");
        holder[key] = serializer ? load(serializer, data) : restored(data, form);
      } else if (Array.isArray(step)) {
        for (let index = step[0]; index === step[0] || index < step[1]; index++) visit(data, index, depth + 1);
      } else {
        visit(data, step, depth + 1);
      }
    };
    visit(top, "value", 0);
  }
  return top.value;
}
