// The schedules, and one of them.
import { REASON } from "./actions.js";
import { actionButton, command, openAction, send, showOutcome } from "./dialog.js";
import { h } from "./dom.js";
import { durationText } from "./form.js";
import { clip, count, int, quote } from "./format.js";
import { code, empty, facts, heading, id, link, muted, name, Pages, payloads, runState, stamp, state, table, when } from "./parts.js";
import { fieldsText } from "./payloads.js";
import { backfillSchedule, createSchedule, editSchedule, OVERLAPS } from "./schedule-dialogs.js";
import { times, utcText } from "./schedule-times.js";
import { href, refresh, runHref } from "./visit.js";

/** @type {Record<string, string[]>} */
const EFFECTS = {
  Pause: ["It starts no runs until you unpause it. You can backfill the missed times later.", "The schedule is paused."],
  Unpause: ["It continues at its next scheduled time.", "The schedule continues."],
  Trigger: ["Starts one run now, subject to the overlap policy.", "The schedule is triggered."],
  Delete: ["The workflows that it has started are not affected.", "The schedule is deleted."],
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
      showOutcome(href("schedules"));
    } else {
      const note = reason || `${verb}d in the web UI`;
      const patch = verb === "Trigger" ? { triggerImmediately: {} } : verb === "Pause" ? { pause: note } : { unpause: note };
      await send("PatchSchedule", { scheduleId, patch, requestId });
    }
    return EFFECTS[verb][1];
  },
}), verb === "Delete" ? "danger" : "");

/** @param {boolean | undefined} isPaused */
const scheduleState = (isPaused) => (isPaused ? state("ended", "Paused") : state("open", "Active"));

/** @param {Calls["DescribeSchedule"]} description */
function settings({ schedule: { spec = {}, policies = {}, state: progress = {}, action } = {}, info = {} }) {
  const workflow = action?.startWorkflow;
  const next = info.futureActionTimes?.slice(0, 3).map((time) => h("div", stamp(time)));
  const zone = new Intl.DateTimeFormat().resolvedOptions().timeZone;
  const counts = {
    started: info.actionCount, skipped: info.overlapSkipped, missed: info.missedCatchupWindow, dropped: info.bufferDropped,
    waiting: info.bufferSize,
  };
  return facts({
    Notes: progress.notes,
    Times: [times(spec), spec.startTime && `, from ${utcText(spec.startTime)}`, spec.endTime && `, until ${utcText(spec.endTime)}`],
    Jitter: durationText(spec.jitter),
    "Next runs": !progress.paused && (next ? [next, zone !== (spec.timezoneName ?? "UTC") && muted(`in your time zone, ${zone}`)] : "none"),
    "Remaining runs": progress.limitedActions && count(progress.remainingActions),
    Starts: [workflow?.workflowType?.name, muted(" in the queue "), workflow?.taskQueue?.name],
    Input: payloads(workflow?.input),
    Memo: code(fieldsText(workflow?.memo?.fields)),
    "Search attributes": code(fieldsText(workflow?.searchAttributes?.indexedFields)),
    "On overlap": OVERLAPS.find(([policy]) => policy === policies.overlapPolicy)?.[1],
    "On failure": policies.pauseOnFailure && "Pause the schedule",
    "Catch-up window": durationText(policies.catchupWindow),
    "Runs so far": Object.entries(counts).filter(([, value]) => int(value)).map(([word, value]) => `${count(value)} ${word}`).join(", "),
  });
}

/** @param {string} scheduleId @param {Calls["DescribeSchedule"]} description */
function details(scheduleId, description) {
  const [info, paused] = [description.info ?? {}, description.schedule?.state?.paused];
  return [
    h("div.heading", h("div.title", h("h1.id", scheduleId), scheduleState(paused)), h("div.buttons",
      actionButton("Edit…", () => editSchedule(scheduleId, description)),
      scheduleButton(paused ? "Unpause" : "Pause", scheduleId), scheduleButton("Trigger", scheduleId),
      actionButton("Backfill…", () => backfillSchedule(scheduleId)), scheduleButton("Delete", scheduleId))),
    settings(description),
    info.recentActions && [
      h("h2", "Recent runs"),
      table("recent", ["Status", "Workflow id.main.wide", "Started.number"], [...info.recentActions].reverse().map((action) => ({
        key: action.startWorkflowResult?.runId,
        cells: [runState(action.startWorkflowStatus), id(action.startWorkflowResult?.workflowId, runHref(action.startWorkflowResult)),
          stamp(action.actualTime)],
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
      !info.paused && stamp(info.futureActionTimes?.[0]),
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
    content = () => [heading("Schedules", actionButton("Create a schedule", createSchedule)), page.schedules
      ? table("schedules", ["State", "Schedule.main", "Starts", "Times.wide", "Last run.titled", "Next.number", "Actions"],
        page.schedules.map(row))
      : empty("No schedules", h("p", "A schedule starts a workflow at set times, such as every Monday at 06:00.")),
    pages.buttons()];
  });
  return () => content();
}
