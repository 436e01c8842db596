// The parts of a value, and the paths that lead to them. A path passes a Map or a Set as it passes the array of its entries.

import { types } from "node:util";

export type Path = (string | number)[];
export type Entries = Record<string | number, unknown>;

export function pathText(path: readonly unknown[]): string {
  return `value${path.map((key) => (/^[a-z_$][\w$]*$/i.test(String(key)) ? `.${key}` : `[${JSON.stringify(key)}]`)).join("")}`;
}

/** Whether it is an object of no class. A test runner may have made it in another realm. */
export function isRecord(value: unknown): value is Entries {
  if (typeof value !== "object" || !value) return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype === Object.prototype || !prototype || !Object.getPrototypeOf(prototype);
}

export function isCollection(value: unknown): value is Iterable<unknown> {
  return typeof value === "object" && (types.isMap(value) || types.isSet(value));
}

export function fieldOf(holder: unknown, key: string | number): unknown {
  return Object.hasOwn(Object(holder), key) ? (holder as Entries)[key] : undefined;
}

/** Calls for one unchanged value can share `lists`, so that each collection is listed once. */
export function valueAt(value: unknown, path: Path, lists = new Map<unknown, unknown[]>()): unknown {
  return path.reduce((holder, key) => {
    if (isCollection(holder) && !lists.has(holder)) lists.set(holder, Array.from(holder));
    return fieldOf(lists.get(holder) ?? holder, key);
  }, value);
}

/** Copies the collections along the path, and what a schema has frozen. */
export function assigned(holder: Entries, [key, ...rest]: Path, value: unknown): Entries {
  if (isCollection(holder)) return Reflect.construct(holder.constructor, [assigned([...holder] as never, [key, ...rest], value)]);
  const own = Object.isFrozen(holder) ? ((Array.isArray(holder) ? [...holder] : { ...holder }) as Entries) : holder;
  own[key] = rest.length ? assigned(own[key] as Entries, rest, value) : value;
  return own;
}
