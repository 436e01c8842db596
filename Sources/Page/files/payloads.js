// Payloads and failures as text. JSON is never parsed and written again, so its numbers keep all digits.
import { clip, plural, words } from "./format.js";

const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"?|[{}[\],:]|[^\s{}[\],:"]+/g;
const SHOWN_CHARACTER_COUNT_MAX = 50000;
const decoder = new TextDecoder();

/** @param {string} base64 */
function decode(base64 = "") {
  const binary = atob(base64);
  return /[\x80-\xff]/.test(binary) ? decoder.decode(Uint8Array.from(binary, (byte) => byte.charCodeAt(0))) : binary;
}

/** @param {string} text */
const encode = (text) => btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(""));

/** @param {Payload | undefined} payload */
export function payloadText(payload) {
  if (!payload) return "";
  const encoding = decode(payload.metadata?.encoding);
  if (encoding === "binary/null") return "null";
  if (!encoding || /^(json|text)\//.test(encoding)) return decode(payload.data);
  return `(${encoding}, ${plural(atob(payload.data ?? "").length, "byte")})`;
}

/**
 * The value of a payload whose numbers do not matter.
 * @param {Payload | undefined} payload @returns {any}
 */
export function payloadValue(payload) {
  try {
    return JSON.parse(payloadText(payload));
  } catch {
    return undefined;
  }
}

/** @type {WeakMap<Payloads, string>} */
const texts = new WeakMap();

/** @param {Payloads | undefined} list */
export function listText(list) {
  if (!list) return "";
  if (!texts.has(list)) texts.set(list, (list.payloads ?? []).map(payloadText).join(", "));
  return texts.get(list) ?? "";
}

/**
 * A memo or search attributes.
 * @param {Record<string, Payload>} fields
 */
export const fieldsText = (fields = {}) =>
  Object.entries(fields).map(([name, value]) => `${name}: ${clip(payloadText(value), 2000)}`).sort().join("\n");

/**
 * Indents JSON that is too long for a line.
 * @param {string} text
 */
export function pretty(text) {
  if (text.length > SHOWN_CHARACTER_COUNT_MAX) return `${clip(text, SHOWN_CHARACTER_COUNT_MAX)}\nDownload the history for all.`;
  if (text.length <= 60 || !/^[[{]/.test(text)) return text;
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.max(0, Math.min(depth, 20)))}`;
  return (text.match(TOKENS) ?? []).map((token, index, all) => {
    if (token === "{" || token === "[") return ++depth && /^[\]}]/.test(all[index + 1]) ? token : token + line();
    if (token === "}" || token === "]") return depth-- && /^[[{]/.test(all[index - 1]) ? token : line() + token;
    return token === "," ? `,${line()}` : token === ":" ? ": " : token;
  }).join("");
}

/**
 * The JSON values of an input field, which commas separate.
 * @param {string} text
 */
export function splitArguments(text) {
  try {
    JSON.parse(`[${text}]`);
  } catch {
    throw new Error('The input is not JSON. Write text in double quotes, as in "Ada", and commas between arguments.');
  }
  const values = [""];
  let depth = 0;
  for (const token of text.match(TOKENS) ?? []) {
    depth += Number("{[".includes(token)) - Number("}]".includes(token));
    if (token === "," && depth === 0) values.push("");
    else values[values.length - 1] += token;
  }
  return values.filter(Boolean);
}

/** @param {string} text of an input field @returns {Payloads | undefined} */
export function toPayloads(text) {
  const payloads = splitArguments(text).map((json) => ({ metadata: { encoding: encode("json/plain") }, data: encode(json) }));
  return payloads.length ? { payloads } : undefined;
}

/**
 * A failure and its causes, the outermost first.
 * @param {Failure | undefined} failure @returns {Failure[]}
 */
export const causes = (failure) => (failure ? [failure, ...causes(failure.cause)] : []);

/** @param {Failure | undefined} failure */
export function failureText(failure) {
  const type = failure?.applicationFailureInfo?.type ?? words(failure?.timeoutFailureInfo?.timeoutType, "TYPE");
  return [type, failure?.message].filter(Boolean).join(": ");
}
