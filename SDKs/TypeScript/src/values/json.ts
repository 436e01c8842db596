// Parses JSON without changing a key or a digit.

import { type Entries, isRecord } from "./paths";

// A number with fewer digits is exact.
const LONG_DIGIT_COUNT = 16;

/** It looks at every 16th character, because a regular expression would take longer than the parser. */
function mayHaveLongInteger(text: string): boolean {
  const isDigit = (at: number): boolean => text.charCodeAt(at) >= 48 && text.charCodeAt(at) <= 57;
  for (let at = LONG_DIGIT_COUNT - 1; at < text.length; at += LONG_DIGIT_COUNT) {
    if (!isDigit(at)) continue;
    let start = at;
    while (isDigit(start - 1)) start--;
    while (isDigit(at)) at++;
    if (at - start >= LONG_DIGIT_COUNT && text[start - 1] !== "." && text[start - 1] !== '"') return true;
  }
  return false;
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

/**
 * With `hasExactIntegers`, each integer beyond 2^53 becomes a bigint. Otherwise only those do that a number would print with other
 * digits, because release 0.7 has stored such numbers without a form. Node.js 20 gives a reviver no source text.
 */
export function parseExactly(text: string, hasExactIntegers: boolean): unknown {
  const isBigint = (digits: string): boolean =>
    hasExactIntegers ? !Number.isSafeInteger(Number(digits)) : String(Number(digits)) !== digits;
  const rounded = parseKeys(text);
  if (typeof rounded === "string" || !mayHaveLongInteger(text)) return rounded;
  let isInString = false;
  const quoted = text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') isInString = !isInString;
    return !isInString && /^-?\d{16,}$/.test(token) && isBigint(token) ? `"${token}"` : token;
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
