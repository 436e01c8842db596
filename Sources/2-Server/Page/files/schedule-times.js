// The times of a schedule: in words, and as lines that can be edited.
import { durationText } from "./form.js";
import { count, span } from "./format.js";

const DAYS = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"];

/**
 * A field of a cron string.
 * @param {CalendarRange[] | undefined} ranges @param {number} size of all its values @param {string[]} names
 */
const cronField = (ranges = [], size = Infinity, names = []) => ranges.map(({ start = 0, end = 0, step = 1 }) => {
  const [first, last] = [start, end].map((value) => names[value] ?? String(value));
  return (end - start + 1 >= size ? "*" : end > start || step > 1 ? `${first}-${last}` : first) + (step > 1 ? `/${step}` : "");
}).join(",") || "*";

/** @param {Calendar} calendar */
const cronFields = (calendar) => [cronField(calendar.second, 60), cronField(calendar.minute, 60), cronField(calendar.hour, 24),
  cronField(calendar.dayOfMonth, 31), cronField(calendar.month, 12), cronField(calendar.dayOfWeek, 7, DAYS), cronField(calendar.year)];

/** The day, month and year of the calendars in which a node stores `L`, the last day of each month. */
const LAST_DAYS = ["31 1,3,5,7,8,10,12 *", "30 4,6,9,11 *", "29 2 *", "28 2 2001-2100/4,2002-2100/4,2003-2100/4,2100-2100/4"];

/**
 * The fields of each calendar. Those that together mean `L` all get the fields that the user wrote.
 * @param {Calendar[]} calendars
 */
function foldedFields(calendars) {
  const all = calendars.map(cronFields);
  all.forEach(([second, minute, hour, , , weekday], at) => {
    const on = (/** @type {string[]} */ [day, month, year]) => [second, minute, hour, day, month, weekday, year];
    const isLast = LAST_DAYS.every((date, next) => all[at + next]?.join(" ") === on(date.split(" ")).join(" "));
    if (isLast) all.fill(on(["L", "*", "*"]), at, at + LAST_DAYS.length);
  });
  return all;
}

/** @param {string[]} fields from the minute on */
const namesBothDays = (fields) => [fields[2], fields[4]].every((field) => field !== "*" && field !== "?");

/** @param {string[]} fields */
const cronText = (fields) =>
  (fields[0] === "0" && fields[6] === "*" && !namesBothDays(fields.slice(1)) ? fields.slice(1, 6) : fields).join(" ");

/**
 * Refuses the two forms that other programs read differently than a schedule does.
 * @param {string} line
 */
function requireUnambiguous(line) {
  const fields = line.replace(/#.*/, "").split(/\s+/).filter((word) => word && !word.includes("="));
  const five = fields.slice(0, 5).join(" ");
  if (fields.length === 6 && !/\d{4}/.test(fields[5])) {
    throw new Error(`"${line}" has 6 fields, which begin with the minute and end with the year. `
      + `Write "${fields.join(" ")} *" if the first field means seconds, or else "${five}".`);
  }
  if ([5, 6].includes(fields.length) && namesBothDays(fields)) {
    throw new Error(`"${line}" names days of the month and of the week. Cron fires if either matches, but a schedule only if both do. `
      + `Write "0 ${five} ${fields[5] ?? "*"}" for both, or two lines for either.`);
  }
}

/**
 * In words if it is simple, otherwise as a cron string.
 * @param {string[]} fields
 */
function calendarText(fields) {
  const [, minute, hour, days] = /^0 (\d+) (\d+) \* \* ([^ /]+) \*$/.exec(fields.join(" ")) ?? [];
  if (days) return `${days === "*" ? "daily" : days} at ${hour.padStart(2, "0")}:${minute.padStart(2, "0")}`;
  return cronText(fields);
}

/**
 * Exact, unlike an age.
 * @param {string | undefined} text
 */
function intervalText(text) {
  const seconds = span(text) / 1000;
  const [unit, size] = Object.entries({ d: 86400, h: 3600, min: 60 }).find(([, length]) => seconds % length === 0) ?? ["s", 1];
  return `${count(seconds / size)} ${unit}`;
}

/** @param {Spec | undefined} spec */
export function times({ structuredCalendar = [], interval = [], excludeStructuredCalendar = [], timezoneName } = {}) {
  const calendars = foldedFields(structuredCalendar).map((one) => `${calendarText(one)} ${timezoneName ?? "UTC"}`);
  const intervals = interval.map((one) =>
    `every ${intervalText(one.interval)}${span(one.phase) ? `, offset by ${intervalText(one.phase)}` : ""}`);
  const excluded = foldedFields(excludeStructuredCalendar).map((one) => `not ${calendarText(one)}`);
  return [...new Set([...calendars, ...intervals, ...excluded])].join("; ") || "only when triggered";
}

/** @param {Calendar[]} calendars */
const calendarLines = (calendars = []) => foldedFields(calendars)
  .map((fields, at) => [cronText(fields), calendars[at].comment?.replace(/\s+/g, " ").trim()].filter(Boolean).join(" # "));

/** @param {Temporal.schedule.IntervalSpec} interval */
const intervalLine = ({ interval, phase }) => `@every ${durationText(interval)}${span(phase) ? `/${durationText(phase)}` : ""}`;

/** @param {Spec} spec */
export const timeLines = ({ structuredCalendar = [], interval = [] } = {}) =>
  [...new Set(calendarLines(structuredCalendar)), ...interval.map(intervalLine)];

/**
 * A line that is unchanged keeps its calendar or interval, which can be more exact than its text.
 * @param {Spec} spec @param {string[]} lines
 */
export function setTimes(spec, lines) {
  const [before, own] = [timeLines(spec), calendarLines(spec.structuredCalendar)];
  spec.structuredCalendar = spec.structuredCalendar?.filter((_, at) => lines.includes(own[at]));
  spec.interval = spec.interval?.filter((interval) => lines.includes(intervalLine(interval)));
  spec.cronString = lines.filter((line) => !before.includes(line));
  for (const line of spec.cronString) requireUnambiguous(line);
}

/** @param {string} time */
export const utcText = (time = "") => `${time.slice(0, 19).replace("T", " ").replace(/:00$/, "")} UTC`;
