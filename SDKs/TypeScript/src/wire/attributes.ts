// Search attributes as payloads, and as conditions of a filter. docs/reference/lists.md has the syntax of filters.

import { createHash } from "node:crypto";
import { inspect } from "node:util";
import { UsageError } from "../errors";
import type { Attributes } from "../runs";
import { KEY_ATTRIBUTE, SCHEDULED_TIME_ATTRIBUTE } from "./names";
import type { Payload, SearchAttributes } from "./schema";
import { put } from "./values";

// The server and the SDK set these. A start could set some, but filters would ignore its values.
const RESERVED = new RegExp(
  "^(Raftoral|Temporal|((Parent|Root)?(Workflow|Run)Id|WorkflowType|TaskQueue|(Start|Execution|Close)Time|" +
    "Execution(Status|Duration)|History(Length|SizeBytes)|StateTransitionCount|BuildIds|BinaryChecksums)$)",
);

/** UTF-8 has no lone surrogates, and the server would take different ones for the same character. */
function isText(value: unknown): boolean {
  return typeof value === "string" && !/\p{Surrogate}/u.test(value);
}

function isValue(value: unknown): boolean {
  return Array.isArray(value) ? [...value].every(isText) : isText(value) || Number.isFinite(value) || typeof value === "boolean";
}

function shown(value: unknown): string {
  return inspect(value).slice(0, 100);
}

// The most that a fairness key may have. A longer key is replaced by its SHA-256, as in the other SDK.
const KEY_BYTE_COUNT_MAX = 64;

/** The key by which limits tell customers apart. A run has it as an attribute, and its queued steps as their fairness key. */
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

/** In milliseconds since 1970. Any client can set the attribute, so it may hold no time. */
export function scheduledTime(attributes: SearchAttributes): number | undefined {
  const payload = attributes.indexedFields[SCHEDULED_TIME_ATTRIBUTE];
  try {
    return payload && (Date.parse(JSON.parse(payload.data.toString())) || undefined);
  } catch {
    return undefined;
  }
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

/** The form in which a run stores its key. */
function plainKey(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(plainKey);
  try {
    return keyText(value, "a run");
  } catch {
    throw new UsageError(`the attribute '${KEY_ATTRIBUTE}' is ${shown(value)}: give a key as the function's \`key\` returns it`);
  }
}

function checkedEntries(attributes: Attributes): [string, unknown][] {
  // A Map or a promise has no entries, and as a filter would match all runs.
  const isRecord = Object.prototype.toString.call(attributes) === "[object Object]";
  if (!isRecord || !Object.keys(attributes).every((name) => name && isText(name))) {
    throw new UsageError(`the attributes are ${shown(attributes)}: give names with values, such as { Customer: "ada" }`);
  }
  const entries = Object.entries(attributes)
    .map(([name, value]): [string, unknown] => [name, name === KEY_ATTRIBUTE ? plainKey(value) : value])
    .sort(([one], [other]) => (one < other ? -1 : 1));
  for (const [name, value] of entries) {
    if (isValue(value)) continue;
    throw new UsageError(`the attribute '${name}' is ${shown(value)}: give a string, a number, a boolean or a list of strings`);
  }
  return entries;
}

/** The message that refuses the first reserved name, if there is one. */
export function reservedRefusal(names: string[]): string | undefined {
  const reserved = names.find((name) => RESERVED.test(name));
  return reserved && `the attribute '${reserved}' has a reserved name: choose another one`;
}

export function packAttributes(attributes: Attributes): Record<string, Payload> {
  const entries = checkedEntries(attributes);
  const refusal = reservedRefusal(entries.map(([name]) => name));
  if (refusal) throw new UsageError(refusal);
  return Object.fromEntries(entries.map(([name, value]) => [name, put(value)]));
}

/** Only the user's own. */
export function unpackAttributes(stored: SearchAttributes): Attributes {
  const own = Object.entries(stored.indexedFields).filter(([name]) => !RESERVED.test(name));
  const found = own.map(([name, { data }]) => [name, JSON.parse(data.toString() || "null")]);
  return Object.fromEntries(found.filter(([, value]) => value !== null));
}

function literal(value: unknown): string {
  return typeof value === "string" ? `'${value.replace(/['\\]/g, "$&$&").replaceAll("\0", "\\0")}'` : String(value);
}

/** One for each name. A list matches any of its values, so an empty one matches no run. */
export function conditions(attributes: Attributes): string[] {
  return checkedEntries(attributes).map(([name, value]) => {
    const quoted = `\`${name.replace(/`/g, "``")}\``;
    if (!Array.isArray(value)) return `${quoted} = ${literal(value)}`;
    return value.length ? `${quoted} IN (${value.map(literal).join(", ")})` : "WorkflowId = ''";
  });
}
