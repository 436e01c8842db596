// The schedules, and one of them.
import { REASON } from "./actions.js";
import { actionButton, command, openAction, send } from "./dialog.js";
import { h } from "./dom.js";
import { clip, count, int, quote, span, words } from "./format.js";
import { copyable, empty, facts, heading, id, link, muted, name, Pages, payloads, runState, state, table, when } from "./parts.js";
import { href, refresh, runHref } from "./visit.js";

const DAYS = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];

/**
 * A field of a cron string.
 * @param {CalendarRange[] | undefined} ranges @param {number} size of all its values @param {string[]} names
 */
const cronField = (ranges = [], size = Infinity, names = []) => ranges.map(({ start = 0, end = 0, step = 1 }) => {
  const [first, last] = [start, end].map((value) => names[value] ?? String(value));
  return (end - start + 1 >= size ? "*" : end > start ? `${first}-${last}` : first) + (step > 1 ? `/${step}` : "");
}).join(",") || "*";

/**
 * In words if it is simple, otherwise as a cron string.
 * @param {Calendar} calendar
 */
function calendarText(calendar) {
  const fields = [cronField(calendar.second, 60), cronField(calendar.minute, 60), cronField(calendar.hour, 24),
    cronField(calendar.dayOfMonth, 31), cronField(calendar.month, 12), cronField(calendar.dayOfWeek, 7, DAYS), cronField(calendar.year)];
  const [, minute, hour, days] = /^0 (\d+) (\d+) \* \* ([^ /]+) \*$/.exec(fields.join(" ")) ?? [];
  if (days) return `${days === "*" ? "daily" : days} at ${hour.padStart(2, "0")}:${minute.padStart(2, "0")}`;
  return (fields[0] === "0" && fields[6] === "*" ? fields.slice(1, 6) : fields).join(" ");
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
function times({ structuredCalendar = [], interval = [], excludeStructuredCalendar = [], timezoneName } = {}) {
  const calendars = structuredCalendar.map((calendar) => `${calendarText(calendar)} ${timezoneName ?? "UTC"}`);
  const intervals = interval.map((one) =>
    `every ${intervalText(one.interval)}${span(one.phase) ? `, moved by ${intervalText(one.phase)}` : ""}`);
  const excluded = excludeStructuredCalendar.map((one) => `not ${calendarText(one)}`);
  return [...calendars, ...intervals, ...excluded].join("; ") || "on triggers only";
}

/** @type {Record<string, string[]>} */
const EFFECTS = {
  Pause: ["Its times within the pause are not made up.", "The schedule is paused."],
  Unpause: ["It continues with its next time.", "The schedule continues."],
  Trigger: ["It acts once now, under its overlap policy.", "The schedule is triggered."],
  Delete: ["Its workflows stay.", "The schedule is deleted."],
};

/** @param {string} verb @param {string} scheduleId */
const scheduleButton = (verb, scheduleId) => actionButton(verb, () => openAction({
  title: `${verb} ${clip(scheduleId, 80)}`,
  text: EFFECTS[verb][0],
  verb: `${verb} schedule`,
  isFinal: verb === "Delete",
  fields: /pause/i.test(verb) ? [{ ...REASON, isOptional: true }] : [],
  command: ({ reason }) => command(`raftoral schedule ${verb.toLowerCase()}`, { reason }, scheduleId),
  async perform({ reason }, requestId) {
    if (verb === "Delete") {
      await send("DeleteSchedule", { scheduleId });
      location.hash = href("schedules");
    } else {
      const patch = verb === "Trigger" ? { triggerImmediately: {} } : { [verb.toLowerCase()]: reason || `${verb}d on the page` };
      await send("PatchSchedule", { scheduleId, patch, requestId });
    }
    return EFFECTS[verb][1];
  },
}));

/** @param {boolean | undefined} isPaused */
const scheduleState = (isPaused) => (isPaused ? state("ended", "Paused") : state("open", "Active"));

/** @param {string} scheduleId @param {Calls["DescribeSchedule"]} description */
function details(scheduleId, { schedule = {}, info = {} }) {
  const { paused, notes } = schedule.state ?? {};
  const workflow = schedule.action?.startWorkflow;
  const counts = { started: info.actionCount, skipped: info.overlapSkipped, missed: info.missedCatchupWindow, waiting: info.bufferSize };
  return [
    h("div.heading", h("div.title", h("h1.id", scheduleId), scheduleState(paused)),
      h("div.buttons", [paused ? "Unpause" : "Pause", "Trigger", "Delete"].map((verb) => scheduleButton(verb, scheduleId)))),
    facts({
      Notes: notes,
      Times: times(schedule.spec),
      Next: !paused && info.futureActionTimes?.slice(0, 5).map((time, at) => [at > 0 && ", ", when(time)]),
      Starts: [workflow?.workflowType?.name, muted(" in the queue "), workflow?.taskQueue?.name],
      Input: payloads(workflow?.input),
      Overlap: words(schedule.policies?.overlapPolicy, "POLICY"),
      Actions: Object.entries(counts).filter(([, value]) => int(value)).map(([word, value]) => `${count(value)} ${word}`).join(", "),
    }),
    info.recentActions && [
      h("h2", "Recent runs"),
      table("recent", ["Status", "Workflow id.main.wide", "Started.number"], [...info.recentActions].reverse().map((action) => ({
        key: action.startWorkflowResult?.runId,
        cells: [runState(action.startWorkflowStatus), id(action.startWorkflowResult?.workflowId, runHref(action.startWorkflowResult)),
          when(action.actualTime)],
      }))),
      h("p", link(href("workflows", { q: `TemporalScheduledById = ${quote(scheduleId)}` }), "All runs of this schedule")),
    ],
  ];
}

/** @param {ScheduleEntry} entry */
function row({ scheduleId = "", info = {} }) {
  const last = info.recentActions?.at(-1);
  return {
    key: scheduleId,
    cells: [scheduleState(info.paused), id(scheduleId, href("schedules", { id: scheduleId })), name(info.workflowType?.name),
      name(times(info.spec)),
      last && link(runHref(last.startWorkflowResult), runState(last.startWorkflowStatus), " ", muted(when(last.actualTime))),
      !info.paused && when(info.futureActionTimes?.[0]),
      h("div.buttons", scheduleButton(info.paused ? "Unpause" : "Pause", scheduleId), scheduleButton("Trigger", scheduleId))],
  };
}

/** @type {View} */
export function schedules(visit) {
  const scheduleId = visit.parameter("id");
  visit.title = scheduleId || "Schedules";
  const pages = new Pages(refresh);
  /** @type {() => Child} */
  let content = () => null;
  visit.poll(async () => {
    if (scheduleId) {
      const description = await visit.call("DescribeSchedule", { scheduleId });
      content = () => details(scheduleId, description);
      return;
    }
    const page = await visit.call("ListSchedules", { maximumPageSize: 50, nextPageToken: pages.token });
    pages.next = page.nextPageToken ?? "";
    content = () => [heading("Schedules"), page.schedules
      ? table("schedules", ["State", "Schedule.main", "Starts", "Times.wide", "Last run", "Next.number", ""], page.schedules.map(row))
      : empty("No schedules", h("p", "A schedule starts a workflow at set times:"),
        copyable(command("raftoral schedule create", { type: "fibonacci", input: '{"n":10}', cron: "0 6 * * MON" }, "weekly"))),
    pages.buttons()];
  });
  return () => content();
}
