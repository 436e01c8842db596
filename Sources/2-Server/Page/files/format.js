// Numbers, times and names as people read them; text as filters and shells read it.

let clockOffset = 0;
const numbers = new Intl.NumberFormat("en-US", { maximumFractionDigits: 1 });

/**
 * Ages follow the cluster's clock, not the browser's.
 * @param {Int} milliseconds
 */
export function setClock(milliseconds) {
  const offset = Number(milliseconds) - Date.now();
  if (Math.abs(offset - clockOffset) > 1000) clockOffset = offset;
}

export const now = () => Date.now() + clockOffset;

/** @param {Int} value */
export const int = (value) => Number(value ?? 0);

/** @param {Int} value */
export const count = (value) => numbers.format(int(value));

/** @param {Int} value @param {string} noun */
export const plural = (value, noun) => `${count(value)} ${noun}${int(value) === 1 ? "" : "s"}`;

/**
 * Milliseconds of a timestamp or of Unix time; 0 for none.
 * @param {Int} time
 */
export const moment = (time) => (isNaN(int(time)) ? Date.parse(String(time)) : int(time));

/**
 * Milliseconds of a duration such as `1.5s`.
 * @param {string | undefined} text
 */
export const span = (text) => parseFloat(text ?? "0") * 1000;

/** @param {number} milliseconds */
export function duration(milliseconds) {
  if (milliseconds < 1000) return `${Math.max(0, Math.round(milliseconds))} ms`;
  return milliseconds < 10000 ? `${count(milliseconds / 1000)} s` : age(milliseconds);
}

/** @param {number} milliseconds */
export function age(milliseconds) {
  const seconds = Math.max(0, Math.floor(milliseconds / 1000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.round(seconds / 3600)} h` : `${count(Math.round(seconds / 86400))} days`;
}

/**
 * `2026-01-31 13:05:09`, in the browser's time zone.
 * @param {number} milliseconds
 */
export const localTime = (milliseconds) =>
  new Date(milliseconds - new Date(milliseconds).getTimezoneOffset() * 60000).toISOString().slice(0, -5).replace("T", " ");

/** @param {Int} value */
export function bytes(value) {
  const power = Math.min(4, Math.floor(Math.log2(int(value) || 1) / 10));
  return `${count(int(value) / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/**
 * `TIMED_OUT` of an enum becomes "timed out".
 * @param {string | undefined} name @param {string} prefix its last word
 */
export const words = (name, prefix) =>
  (name ?? "").replace(new RegExp(`^.*?${prefix}_`), "").replaceAll("_", " ").toLowerCase();

/** @param {string} text */
export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** @param {string} text @param {number} length */
export const clip = (text, length) => (text.length > length ? `${text.slice(0, length)}…` : text);

/**
 * A value of a list filter.
 * @param {string | undefined} text
 */
export const quote = (text = "") => `'${text.replace(/['\\]/g, "\\$&")}'`;

/**
 * All of these filters.
 * @param {...(string | undefined)} filters
 */
export function and(...filters) {
  const given = filters.filter(Boolean);
  return given.length > 1 ? given.map((filter) => `(${filter})`).join(" AND ") : (given[0] ?? "");
}

/**
 * One word of a shell. Control characters are escaped, since a terminal would obey them.
 * @param {string} text
 */
export function shellWord(text) {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(text)) return text;
  if (/[\p{Cc}\p{Cf}]/u.test(text)) {
    /** @param {string} character */
    const escape = (character) =>
      [...new TextEncoder().encode(character)].map((byte) => `\\x${byte.toString(16).padStart(2, "0")}`).join("");
    return `$'${text.replace(/[\p{Cc}\p{Cf}'\\!]/gu, escape)}'`;
  }
  return text.includes("'") && !/["$`\\!]/.test(text) ? `"${text}"` : `'${text.replaceAll("'", "'\\''")}'`;
}
