// Creating, editing and backfilling a schedule.
import { asCallError, call } from "./api.js";
import { command, drawDialog, NoCommand, openAction, send, showOutcome } from "./dialog.js";
import { h } from "./dom.js";
import { CHECK, DURATION, Form, labelsOf, lines, number, optionsOf, policy, TEXT, TIME } from "./form.js";
import { clip, now, plural } from "./format.js";
import { setTimes, timeLines, utcText } from "./schedule-times.js";
import { href, route } from "./visit.js";
import { basicOptions, dropEmptyRetries, furtherOptions, withoutSwiftQueue } from "./workflow-options.js";

/** The most times that a node lists for a period. */
const MATCH_COUNT_MAX = 1000;
const FAILED_PRECONDITION = 9;

/** @type {[NonNullable<Temporal.schedule.SchedulePolicies["overlapPolicy"]>, string][]} */
export const OVERLAPS = [
  ["SCHEDULE_OVERLAP_POLICY_SKIP", "Skip the new run"],
  ["SCHEDULE_OVERLAP_POLICY_BUFFER_ONE", "Queue one new run, and skip further ones"],
  ["SCHEDULE_OVERLAP_POLICY_BUFFER_ALL", "Queue all, and run them one at a time"],
  ["SCHEDULE_OVERLAP_POLICY_CANCEL_OTHER", "Cancel the previous run, then start"],
  ["SCHEDULE_OVERLAP_POLICY_TERMINATE_OTHER", "Terminate the previous run, then start"],
  ["SCHEDULE_OVERLAP_POLICY_ALLOW_ALL", "Run them in parallel"],
];
const OVERLAP = policy(OVERLAPS);
const OVERLAP_LABEL = "If the previous run is still running";

const workflowOf = (/** @type {Schedule} */ schedule) => ((schedule.action ??= {}).startWorkflow ??= {});
const spec = optionsOf((/** @type {Schedule} */ schedule) => (schedule.spec ??= {}), { section: "Start, end and jitter" });
const rule = optionsOf((/** @type {Schedule} */ schedule) => (schedule.policies ??= {}), { section: "Overlap and failures" });
const state = optionsOf((/** @type {Schedule} */ schedule) => (schedule.state ??= {}));

/** @type {FormOption<Schedule>} */
const TIMES = {
  flag: "cron",
  field: {
    name: "times", label: "Times", isLines: true, isOptional: true, hint: "none: it runs only when you trigger it",
    help: "One per line: cron (minute, hour, day, month, weekday), or @every and an interval.",
    examples: [["@every 15m", "Every 15 min"], ["0 * * * *", "Hourly"], ["0 6 * * *", "Daily"], ["0 6 * * MON-FRI", "Weekdays"],
      ["0 6 1 * *", "Monthly"]],
  },
  get: (schedule) => timeLines(schedule.spec).join("\n"),
  set: (schedule, text) => setTimes((schedule.spec ??= {}), lines(text)),
  words: lines,
};

/** @type {FormOption<Schedule>} */
const REMAINING = {
  flag: "remaining-actions",
  field: {
    name: "remaining-actions", label: "Remaining runs", hint: "unlimited", section: "Start, end and jitter", isOptional: true, isHalf: true,
  },
  get: (schedule) => (schedule.state?.limitedActions ? String(schedule.state.remainingActions ?? 0) : ""),
  set(schedule, text) {
    const remaining = number(0).parse(text);
    schedule.state = { ...schedule.state, limitedActions: remaining !== undefined, remainingActions: String(remaining ?? 0) };
  },
  words: (text) => text.trim(),
};

/** @param {Schedule} original @param {boolean} isNew */
function scheduleForm(original, isNew) {
  /** @type {string[]} */
  const zones = Reflect.get(Intl, "supportedValuesOf")?.("timeZone") ?? [];
  return new Form([
    ...basicOptions(workflowOf, original), TIMES,
    spec("timezoneName", TEXT, "time-zone", "Time zone", { section: undefined, hint: "UTC", suggestions: () => zones }),
    optionsOf(workflowOf)("workflowId", TEXT, "workflow-id", "Workflow id prefix", { hint: "the schedule id", isOptional: isNew }),
    ...(isNew ? [state("paused", CHECK, "paused", "Create it paused")] : []),
    rule("overlapPolicy", OVERLAP, "overlap", OVERLAP_LABEL, { isHalf: false }),
    rule("catchupWindow", DURATION, "catch-up-window", "Catch-up window",
      { hint: "365d", isHalf: false, help: "After an outage, runs that are later than this do not start." }),
    rule("pauseOnFailure", CHECK, "pause-on-failure", "Pause when a run fails"),
    spec("startTime", TIME, "start-time", "Start (UTC)"), spec("endTime", TIME, "end-time", "End (UTC)"),
    spec("jitter", DURATION, "jitter", "Jitter", { hint: "none", help: "A random delay of up to this duration." }), REMAINING,
    ...furtherOptions(workflowOf),
    state("notes", TEXT, "notes", "Notes on the schedule", { section: "Description", isHalf: false }),
  ], original);
}

/** @param {Form<Schedule>} form @param {Values} values @returns {Flags} */
function scheduleFlags(form, values) {
  const { flags, emptied } = form.flags(values);
  const clear = new Set(emptied.filter(({ field }) => field.isOptional && !field.isCheck).map(({ field }) => field.name));
  for (const name of ["summary", "details"]) if (clear.delete(name)) flags[name] = [""];
  // The command clears these only as a group, so the values that remain are given again.
  for (const [group, pattern] of Object.entries({ retry: /retry|attempts/, priority: /priority|fairness/ })) {
    const members = form.options.filter(({ flag }) => pattern.test(flag));
    if (!members.filter(({ flag }) => clear.delete(flag)).length) continue;
    clear.add(group);
    for (const { flag, words } of members) flags[flag] = words(values[flag], "");
  }
  return { clear: [...clear], ...flags, "no-pause-on-failure": flags["pause-on-failure"] === false };
}

/**
 * The node names the field of its API, whereas the user knows those of the form.
 * @param {Schedule} schedule @returns {(error: Error) => never}
 */
const nameField = ({ spec: { cronString = [] } = {} }) => (error) => {
  error.message = error.message.replace("timezone_name", "Time zone")
    .replace(/cron_string\[(\d+)\]/, (_, at) => `Times, "${clip(cronString[at] ?? "", 60)}"`);
  throw error;
};

export function createSchedule() {
  const form = scheduleForm({}, true);
  openAction({
    title: "Create a schedule",
    verb: "Create schedule",
    fields: [{ name: "id", label: "Schedule id" }, ...form.fields],
    command: (values) => command("raftoral schedule create", withoutSwiftQueue(scheduleFlags(form, values)), values.id),
    async perform(values, requestId) {
      const schedule = form.apply(values);
      workflowOf(schedule).workflowId ||= values.id;
      dropEmptyRetries(workflowOf(schedule));
      await send("CreateSchedule", { scheduleId: values.id, schedule, requestId }).catch(nameField(schedule));
      showOutcome(href("schedules", { id: values.id }));
      return "The schedule is created.";
    },
  });
}

/** @param {Schedule} [schedule] */
const withoutCount = (schedule) => JSON.stringify({ ...schedule, state: { ...schedule?.state, remainingActions: undefined } });

/** @param {string} scheduleId @param {Calls["DescribeSchedule"]} description */
export function editSchedule(scheduleId, { schedule: original = {}, conflictToken }) {
  const form = scheduleForm(original, false);
  const { namespace } = route();
  const describe = () => call("DescribeSchedule", { namespace, scheduleId });
  let seen = original;

  /** @param {unknown} error */
  async function explain(error) {
    const latest = asCallError(error).code === FAILED_PRECONDITION && await describe();
    if (!latest || latest.conflictToken === conflictToken) throw error;
    ({ conflictToken, schedule: seen = {} } = latest);
    const theirs = labelsOf(form.changed(form.valuesOf(seen)));
    throw new Error(`Not saved: the schedule changed while you were editing${theirs && ` (${theirs})`}. `
      + "Save again to apply only the fields that you changed, or close this dialog to see the new version.");
  }

  openAction({
    title: `Edit ${clip(scheduleId, 80)}`,
    text: "Only the fields that you change are saved. Runs that have already started are not affected.",
    verb: "Save schedule",
    fields: form.fields,
    command(values) {
      if (!form.changed(values).length) throw new NoCommand("You have not changed anything yet.");
      return command("raftoral schedule update", scheduleFlags(form, values), scheduleId);
    },
    async perform(values, requestId) {
      if (!form.changed(values).length) return "Nothing was changed.";
      const latest = await describe();
      // The conflict token also changes when the remaining runs count down, which is nobody's edit.
      if (withoutCount(latest.schedule) === withoutCount(seen)) conflictToken = latest.conflictToken;
      const schedule = form.apply(values, latest.schedule);
      if (form.changed(values).some(({ field }) => field.section === "Retries")) dropEmptyRetries(workflowOf(schedule));
      await send("UpdateSchedule", { namespace, scheduleId, schedule, conflictToken, requestId }).catch(explain).catch(nameField(schedule));
      return "The schedule is saved.";
    },
  });
}

/** @param {Values} values */
function period({ from, to }) {
  const [startTime, endTime] = [TIME.parse(from), TIME.parse(to)];
  if (!startTime || !endTime) throw new NoCommand("Enter the start and the end of the period.");
  if (startTime > endTime) throw new Error("The period ends before it starts.");
  return { startTime, endTime };
}

/** @param {string} scheduleId @param {ReturnType<typeof period>} period */
async function matchText(scheduleId, { startTime, endTime }) {
  // A backfill includes its start, and this list does not.
  const before = new Date(Date.parse(startTime) - 1000).toISOString();
  const matches = await call("ListScheduleMatchingTimes", { namespace: route().namespace, scheduleId, startTime: before, endTime });
  const times = matches.startTime ?? [];
  if (!times.length) return "The schedule has no times in this period, so nothing will start.";
  const [total, first] = [plural(times.length, "scheduled time"), utcText(times[0])];
  if (times.length >= MATCH_COUNT_MAX) return `At least ${total}, from ${first}.`;
  return times.length > 1 ? `${total}, from ${first} to ${utcText(times.at(-1))}.` : `${total}: ${first}.`;
}

/** @param {string} scheduleId */
export function backfillSchedule(scheduleId) {
  let [counted, sentence] = ["", ""];
  openAction({
    title: `Backfill ${clip(scheduleId, 80)}`,
    text: "Starts a run for each scheduled time in the period, including both ends. Times that have already run will run again.",
    verb: "Start backfill",
    fields: [
      { name: "from", label: "From (UTC)", isTime: true, isHalf: true },
      { name: "to", label: "To (UTC)", isTime: true, isHalf: true, value: new Date(now()).toISOString().slice(0, 16) },
      { name: "overlap", label: OVERLAP_LABEL, ...OVERLAP.field, value: "buffer-all" },
    ],
    preview(values) {
      if (!values.from || values.from > values.to) return null;
      const key = values.from + values.to;
      if (key !== counted) {
        [counted, sentence] = [key, "Counting…"];
        matchText(scheduleId, period(values)).catch((error) => asCallError(error).message).then((text) => {
          if (key === counted) sentence = text;
          drawDialog();
        });
      }
      return h("p.preview", sentence, !values.overlap.endsWith("-all") && " With this policy, most runs are skipped or ended early.");
    },
    command(values) {
      const { startTime: from, endTime: to } = period(values);
      return command("raftoral schedule backfill", { from, to, overlap: values.overlap || "skip" }, scheduleId);
    },
    async perform(values, requestId) {
      const backfillRequest = [{ ...period(values), overlapPolicy: OVERLAP.parse(values.overlap) }];
      await send("PatchSchedule", { scheduleId, patch: { backfillRequest }, requestId });
      return "The backfill has started.";
    },
  });
}
