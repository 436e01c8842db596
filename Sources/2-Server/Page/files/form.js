// Forms that edit a message. Only the fields that the user has changed are written, so all else in the message stays as it is.
import { asCallError } from "./api.js";
import { NoCommand } from "./dialog.js";
import { span } from "./format.js";

/** @type {Record<string, number>} */
const UNITS = { d: 86400000, h: 3600000, m: 60000, s: 1000, ms: 1 };
const TERM = /(\d+(?:\.\d+)?)\s*(ms|d(?:ays?)?|h(?:ours?|rs?)?|m(?:in(?:ute)?s?)?|s(?:ec(?:ond)?s?)?)\s*/gy;

/**
 * A duration of the API as commands take it: `1h30m`. Empty for none.
 * @param {string | undefined} duration
 */
export function durationText(duration) {
  let rest = Math.round(span(duration));
  return Object.entries(UNITS).map(([unit, size]) => {
    const whole = Math.floor(rest / size);
    rest %= size;
    return whole ? `${whole}${unit}` : "";
  }).join("");
}

/** @param {string} typed */
function parseDuration(typed) {
  const text = typed.trim().toLowerCase();
  if (text !== "0" && text.replace(TERM, "")) throw new Error("write a duration with its unit, such as 30s, 5m, 1h30m or 7d.");
  const total = [...text.matchAll(TERM)].reduce((sum, [, number, unit]) => sum + Number(number) * (UNITS[unit] ?? UNITS[unit[0]]), 0);
  if (total > 36500 * UNITS.d) throw new Error("the longest duration is 36500d.");
  return total ? `${Math.max(1, Math.round(total)) / 1000}s` : undefined;
}

/** @param {string} text */
export const lines = (text) => text.split("\n").map((line) => line.trim()).filter(Boolean);

/** @type {Format<string>} */
export const TEXT = { show: (value) => value ?? "", parse: (text) => text || undefined };
/** @type {Format<string>} */
export const DURATION = { show: durationText, parse: parseDuration };
/** @type {Format<boolean>} */
export const CHECK = { show: (value) => (value ? "yes" : ""), parse: Boolean, words: Boolean, field: { isCheck: true } };
/** @type {Format<string>} */
export const TIME = {
  show: (value) => value?.slice(0, 19).replace(/:00$/, "") ?? "",
  parse: (text) => (text ? new Date(`${text}Z`).toISOString().replace(".000", "") : undefined),
  words: (text) => TIME.parse(text) ?? "",
  field: { isTime: true },
};

/** @param {number} least @param {number} most @returns {Format<number>} */
export const number = (least, most = 2147483647, isWhole = true) => ({
  show: (value) => (value ? String(value) : ""),
  parse(text) {
    if (!text.trim()) return undefined;
    const value = (isWhole ? /^\d+$/ : /^\d*\.?\d+$/).test(text.trim()) ? Number(text) : NaN;
    if (value >= least && value <= most) return value;
    throw new Error(`write a ${isWhole ? "whole " : ""}number from ${least} to ${most}.`);
  },
});

/**
 * The policies of an enum, by the words that commands take.
 * @template {string} Value @param {readonly (readonly [Value, string])[]} labels the default first @returns {Format<Value>}
 */
export function policy(labels) {
  const word = (value = "") => value.replace(/^.*POLICY_/, "").replaceAll("_", "-").toLowerCase();
  const show = (/** @type {Value | undefined} */ value) => (value === labels[0][0] ? "" : word(value));
  const parse = (/** @type {string} */ text) => labels.find(([value]) => show(value) === text)?.[0];
  return { show, parse, words: (text) => word(parse(text)), field: { choices: labels.map(([value, label]) => [show(value), label]) } };
}

/**
 * Makes the options for one part of a message.
 * @template Message, Part @param {(message: Message) => Part} part creates it if it is missing @param {Partial<Field>} common
 */
export function optionsOf(part, common = {}) {
  /**
   * @template {keyof Part} Key @param {Key} key @param {Format<NonNullable<Part[Key]>>} format @param {string} flag
   * @param {string} label @param {Partial<Field>} field @returns {FormOption<Message>}
   */
  function option(key, format, flag, label, field = {}) {
    return {
      flag,
      field: { name: flag, label, isOptional: true, isHalf: true, ...common, ...format.field, ...field },
      get: (message) => format.show(part(message)[key] ?? undefined),
      set: (message, text) => (part(message)[key] = /** @type {Part[Key]} */ (format.parse(text, part(message)[key] ?? undefined))),
      words: format.words ?? ((text) => format.show(format.parse(text))),
    };
  }
  return option;
}

/**
 * A deep copy that shares the payloads, because their decoded values are found by identity.
 * @template Value @param {Value} value @returns {Value}
 */
function copy(value) {
  if (!value || typeof value !== "object" || typeof Reflect.get(value, "data") === "string") return value;
  const entries = Object.entries(value).map(([name, inner]) => [name, copy(inner)]);
  return Array.isArray(value) ? entries.map(([, inner]) => inner) : Object.fromEntries(entries);
}

/**
 * Names the field in the message of a mistake.
 * @template Result @param {string} label @param {() => Result} read
 */
export function labeled(label, read) {
  try {
    return read();
  } catch (error) {
    const { message } = asCallError(error);
    throw error instanceof NoCommand || /^[A-Z]/.test(message) ? error : new Error(`${label}: ${message}`);
  }
}

/** @template Message */
export class Form {
  /** @param {FormOption<Message>[]} options @param {Message} original */
  constructor(options, original) {
    this.options = options;
    this.original = original;
    this.initial = this.valuesOf(original);
    /** @type {Field[]} */
    this.fields = options.map(({ field }) => ({ value: this.initial[field.name], ...field }));
  }

  /** @param {Message} message @returns {Values} */
  valuesOf(message) {
    const own = copy(message);
    return Object.fromEntries(this.options.map(({ field, get }) => [field.name, get(own)]));
  }

  /** @param {Values} values */
  changed(values) {
    return this.options.filter(({ field }) => values[field.name] !== this.initial[field.name] && (field.isShown?.(values) ?? true));
  }

  /** @param {Values} values @param {Message} base */
  apply(values, base = this.original) {
    const message = copy(base);
    for (const { field, set } of this.changed(values)) labeled(field.label, () => set(message, values[field.name]));
    return message;
  }

  /**
   * The flags for the changes, and the options that were emptied, for which each command has its own way.
   * @param {Values} values
   */
  flags(values) {
    this.apply(values);
    /** @type {Flags} */
    const flags = {};
    const emptied = this.changed(values).filter(({ field: { name }, flag, words }) => {
      flags[flag] = words(values[name], this.initial[name]);
      return this.initial[name] && flags[flag] !== undefined && ![flags[flag]].flat().some(Boolean);
    });
    return { flags, emptied };
  }
}

/** @param {{field: Field}[]} options */
export const labelsOf = (options) => options.map(({ field }) => field.label).join(", ");
