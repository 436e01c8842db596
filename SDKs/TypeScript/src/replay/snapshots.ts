// Copies the arguments of a log line, which is written after the function has continued and may have changed them.

import { inspect, types } from "node:util";

// The objects of one log line that are copied, nearest first. The logger gets further ones as they are.
const COPIED_OBJECT_COUNT_MAX = 100_000;
// The objects of these checks show nothing that a copy of their properties would keep.
const OPAQUE = [types.isPromise, types.isRegExp, types.isBoxedPrimitive, types.isWeakMap, types.isWeakSet, types.isDataView];

type Copier = (value: unknown) => unknown;

/** A copy without the properties and the entries. Dates and bytes are complete. */
function shellOf(value: object): object {
  if (types.isDate(value)) return new Date(value);
  if (types.isTypedArray(value)) return Reflect.apply(Object.getPrototypeOf(Uint8Array.prototype).slice, value, []);
  if (types.isAnyArrayBuffer(value)) return value.slice(0);
  if (types.isMap(value)) return new Map();
  if (types.isSet(value)) return new Set();
  if (Array.isArray(value)) return [];
  return types.isNativeError(value) ? new Error() : {};
}

/** Getters and formatters may read private fields, which a copy lacks. So it gets their results. */
function keepResults(value: object, copy: object, copyOf: Copier): void {
  const keep = (key: PropertyKey, read: () => unknown): void => {
    try {
      if (!Object.hasOwn(copy, key)) Object.defineProperty(copy, key, { value: read() });
    } catch {
      // The logger may never ask for it.
    }
  };
  const constant = (result: unknown) => (): unknown => result;
  for (let kind = Object.getPrototypeOf(value); kind && Object.getPrototypeOf(kind); kind = Object.getPrototypeOf(kind)) {
    for (const key of Reflect.ownKeys(kind)) {
      if (Object.getOwnPropertyDescriptor(kind, key)?.get) keep(key, () => Reflect.get(value, key));
      else if (key === "toJSON") keep(key, () => constant(copyOf(kind.toJSON.call(value))));
      else if (key === "toString") keep(key, () => constant(String(value)));
      else if (key === inspect.custom) keep(key, () => constant(inspect(value)));
    }
  }
}

function fill(value: object, copy: object, copyOf: Copier): void {
  if (types.isDate(value) || types.isTypedArray(value) || types.isAnyArrayBuffer(value)) return;
  if (types.isMap(value)) for (const [key, item] of value) (copy as Map<unknown, unknown>).set(copyOf(key), copyOf(item));
  if (types.isSet(value)) for (const item of value) (copy as Set<unknown>).add(copyOf(item));
  for (const key of Reflect.ownKeys(value)) {
    const enumerable = Object.prototype.propertyIsEnumerable.call(value, key);
    Object.defineProperty(copy, key, { value: copyOf(Reflect.get(value, key)), enumerable, writable: true });
  }
  Object.setPrototypeOf(copy, Object.getPrototypeOf(value));
  if (!Array.isArray(value) && !types.isMap(value) && !types.isSet(value)) keepResults(value, copy, copyOf);
}

/** Keeps classes and cycles. It never throws, because a replay does not log, and must take the same path. */
export function snapshot<T extends unknown[]>(parts: T): T {
  const copies = new Map<object, object>();
  const copyOf: Copier = (value) => {
    if (typeof value !== "object" || !value || OPAQUE.some((is) => is(value))) return value;
    if (!copies.has(value) && copies.size < COPIED_OBJECT_COUNT_MAX) copies.set(value, shellOf(value));
    return copies.get(value) ?? value;
  };
  try {
    const result = parts.map(copyOf) as T;
    for (const [value, copy] of copies) fill(value, copy, copyOf);
    return result;
  } catch (error) {
    return [parts[0], "(its details cannot be read)", error] as T;
  }
}
