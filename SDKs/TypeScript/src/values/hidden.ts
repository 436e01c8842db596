// Finds the instances whose state `isDeepStrictEqual` cannot see.

import { types } from "node:util";
import { isCollection, isRecord } from "./paths";

const USES_PRIVATE_NAMES = new WeakMap<object, boolean>();

/** Reflection does not list private fields. Only the text of a class shows that it has some. */
function usesPrivateNames(prototype: object | null): boolean {
  if (!prototype) return false;
  let uses = USES_PRIVATE_NAMES.get(prototype);
  if (uses === undefined) {
    const type: unknown = prototype.constructor;
    uses = typeof type === "function" && Function.prototype.toString.call(type).includes(".#");
    uses ||= usesPrivateNames(Object.getPrototypeOf(prototype));
    USES_PRIVATE_NAMES.set(prototype, uses);
  }
  return uses;
}

function isTransparent(value: object): boolean {
  return isRecord(value) || Array.isArray(value) || isCollection(value) || types.isDate(value) || types.isRegExp(value);
}

/** The first instance with private fields, or without visible ones. Those in `compared` have passed their own serializers. */
export function hiddenWithin(value: unknown, compared: ReadonlySet<unknown>): object | undefined {
  const found = new Set([value]);
  for (const one of found) {
    if (typeof one !== "object" || !one || compared.has(one)) continue;
    if (usesPrivateNames(Object.getPrototypeOf(one))) return one;
    if (ArrayBuffer.isView(one) || types.isAnyArrayBuffer(one)) continue;
    const parts = isCollection(one) ? [...one] : Object.values(one);
    if (!parts.length && !isTransparent(one)) return one;
    for (const part of parts) if (typeof part === "object") found.add(part);
  }
  return undefined;
}
