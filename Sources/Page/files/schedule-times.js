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
  return (end - start + 1 >= size ? "*" : end > start ? `${first}-${last}` : first) + (step > 1 && end > start ? `/${step}` : "");
}).join(",") || "*";

/** @param {Calendar} calendar */
const cronFields = (calendar) => [cronField(calendar.second, 60), cronField(calendar.minute, 60), cronField(calendar.hour, 24),
  cronField(calendar.dayOfMonth, 31), cronField(calendar.month, 12), cronField(calendar.dayOfWeek, 7, DAYS), cronField(calendar.year)];

/** @param {string[]} fields */
const cronText = (fields) => (fields[0] === "0" && fields[6] === "*" ? fields.slice(1, 6) : fields).join(" ");

/**
 * In words if it is simple, otherwise as a cron string.
 * @param {Calendar} calendar
 */
function calendarText(calendar) {
  const fields = cronFields(calendar);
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
  const calendars = structuredCalendar.map((calendar) => `${calendarText(calendar)} ${timezoneName ?? "UTC"}`);
  const intervals = interval.map((one) =>
    `every ${intervalText(one.interval)}${span(one.phase) ? `, offset by ${intervalText(one.phase)}` : ""}`);
  const excluded = excludeStructuredCalendar.map((one) => `not ${calendarText(one)}`);
  return [...calendars, ...intervals, ...excluded].join("; ") || "only when triggered";
}

/** @param {Calendar} calendar */
const calendarLine = (calendar) => cronText(cronFields(calendar)) + (calendar.comment ? ` # ${calendar.comment}` : "")
  .replace(/\s+/g, " ").trimEnd();

/** @param {Temporal.schedule.IntervalSpec} interval */
const intervalLine = ({ interval, phase }) => `@every ${durationText(interval)}${span(phase) ? `/${durationText(phase)}` : ""}`;

/** @param {Spec} spec */
export const timeLines = ({ structuredCalendar = [], interval = [] } = {}) =>
  [...structuredCalendar.map(calendarLine), ...interval.map(intervalLine)];

/**
 * A line that is unchanged keeps its calendar or interval, which can be more exact than its text.
 * @param {Spec} spec @param {string[]} lines
 */
export function setTimes(spec, lines) {
  const before = timeLines(spec);
  spec.structuredCalendar = spec.structuredCalendar?.filter((calendar) => lines.includes(calendarLine(calendar)));
  spec.interval = spec.interval?.filter((interval) => lines.includes(intervalLine(interval)));
  spec.cronString = lines.filter((line) => !before.includes(line));
}

/** @param {string} time */
export const utcText = (time = "") => `${time.slice(0, 19).replace("T", " ").replace(/:00$/, "")} UTC`;
