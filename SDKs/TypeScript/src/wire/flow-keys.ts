// The key by which limits tell customers apart. A run has it as a search attribute, and its queued steps as their fairness key.

import { createHash } from "node:crypto";
import { UsageError } from "../errors";
import { KEY_ATTRIBUTE } from "./names";
import type { Payload, SearchAttributes } from "./schema";
import { put } from "./values";

// The most that a fairness key may have. A longer key is replaced by its SHA-256, as in the other SDK.
const KEY_BYTE_COUNT_MAX = 64;

export function keyText(key: unknown, functionName: string): string {
  if (typeof key !== "string" && typeof key !== "bigint" && !Number.isSafeInteger(key)) {
    const shown = typeof key === "number" ? key : `of the type ${key === null ? "null" : typeof key}`;
    throw new UsageError(`the key of ${functionName} is ${shown}: return a string, a safe integer or a bigint`);
  }
  const data = Buffer.from(String(key));
  const fits = data.length <= KEY_BYTE_COUNT_MAX && !data.includes(0);
  return fits ? data.toString() : createHash("sha256").update(data).digest("hex");
}

export function keyAttribute(key: string | undefined): Record<string, Payload> {
  return key === undefined ? {} : { [KEY_ATTRIBUTE]: put(key) };
}

/** Any client can set the attribute, so it may hold no key. */
export function storedKey(attributes: SearchAttributes): string | undefined {
  const payload = attributes.indexedFields[KEY_ATTRIBUTE];
  try {
    return payload && keyText(JSON.parse(payload.data.toString()), "a run");
  } catch {
    return undefined;
  }
}
