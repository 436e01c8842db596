// The ids of objects and of their calls: `raftoral/object/CLASS/KEY/ID`.

import { UsageError } from "../errors";
import { OBJECT_PREFIX } from "./names";

const KEY_BYTE_COUNT_MAX = 256;
// UTF-8 would give all lone surrogates the same bytes.
const UNSTORABLE = /[\0\p{Surrogate}]/u;

export function checkText(text: unknown, what: string): void {
  if (typeof text === "string" && text && !UNSTORABLE.test(text)) return;
  const shown = typeof text === "string" ? JSON.stringify(text.slice(0, 100)) : `of the type ${typeof text}`;
  throw new UsageError(`${what} is ${shown}: give a non-empty string without U+0000 or a lone surrogate`);
}

export function checkKey(className: string, key: string): void {
  checkText(key, `the key of ${className}`);
  const byteCount = Buffer.byteLength(key);
  if (byteCount <= KEY_BYTE_COUNT_MAX) return;
  throw new UsageError(`the key of ${className} has ${byteCount} bytes, and may have ${KEY_BYTE_COUNT_MAX}: use a hash of it`);
}

export function objectIdOf(className: string, key: string): string {
  return `${OBJECT_PREFIX}${className}/${key.replace(/[%/]/g, encodeURIComponent)}`;
}

export function isCallId(workflowId: string): boolean {
  return workflowId.startsWith(OBJECT_PREFIX) && workflowId.slice(OBJECT_PREFIX.length).split("/").length > 2;
}

/** None unless a run with this id and type is a call. */
export function calledKey(workflowId: string, className: string): string | undefined {
  if (!workflowId.startsWith(OBJECT_PREFIX) || !workflowId.startsWith(`${className}/`, OBJECT_PREFIX.length)) return undefined;
  return workflowId.split("/")[3].replace(/%25|%2F/g, decodeURIComponent);
}
