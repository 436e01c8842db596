// The options of an open activity, whether it is standalone or belongs to a workflow.
import { identity } from "./actions.js";
import { command, NoCommand, openAction, send } from "./dialog.js";
import { DURATION, durationText, Form, number, optionsOf, TEXT } from "./form.js";
import { clip, count, plural, span } from "./format.js";

/** @typedef {Temporal.activity.ActivityOptions} Options */

const own = optionsOf((/** @type {Options} */ all) => all, { hint: "none" });
const retry = optionsOf((/** @type {Options} */ all) => (all.retryPolicy ??= {}));
const queue = optionsOf((/** @type {Options} */ all) => (all.taskQueue ??= {}));
const priority = optionsOf((/** @type {Options} */ all) => (all.priority ??= {}));

/** By their paths in an update mask. */
const OPTIONS = {
  startToCloseTimeout: own("startToCloseTimeout", DURATION, "start-to-close-timeout", "Start-to-close timeout",
    { help: "For one attempt, such as 30s or 5m." }),
  scheduleToCloseTimeout: own("scheduleToCloseTimeout", DURATION, "schedule-to-close-timeout", "Schedule-to-close timeout",
    { help: "For all attempts together." }),
  scheduleToStartTimeout: own("scheduleToStartTimeout", DURATION, "schedule-to-start-timeout", "Schedule-to-start timeout"),
  heartbeatTimeout: own("heartbeatTimeout", DURATION, "heartbeat-timeout", "Heartbeat timeout"),
  "retryPolicy.maximumAttempts": retry("maximumAttempts", number(0), "attempts", "Maximum attempts", { hint: "unlimited" }),
  "retryPolicy.backoffCoefficient": retry("backoffCoefficient", number(1, 1000, false), "retry-backoff", "Backoff coefficient"),
  "retryPolicy.initialInterval": retry("initialInterval", DURATION, "retry-interval", "Initial retry interval"),
  "retryPolicy.maximumInterval": retry("maximumInterval", DURATION, "retry-max-interval", "Maximum retry interval"),
  "taskQueue.name": queue("name", TEXT, "task-queue", "Task queue"),
  "priority.priorityKey": priority("priorityKey", number(1, 5), "priority", "Priority", { hint: "3 (1 is first, 5 is last)" }),
};

/** @param {Options} [current] none for a batch job, whose activities differ */
export function optionForm(current) {
  const form = new Form(Object.values(OPTIONS), current ?? {});

  /** @param {Values} values */
  function flags(values) {
    const [changed, all] = [form.changed(values), form.flags(values).flags];
    if (!changed.length) throw new NoCommand("Change at least one option.");
    for (const { flag, field } of changed) {
      all[flag] ||= flag.endsWith("timeout") ? "0s" : flag === "attempts" && "0";
      if (!all[flag]) throw new Error(`${field.label}: enter a value.`);
    }
    return all;
  }

  /** @param {Values} values */
  function change(values) {
    const given = flags(values);
    const paths = Object.entries(OPTIONS).filter(([, { flag }]) => given[flag]).map(([path]) => path);
    return { activityOptions: form.apply(values), updateMask: paths.join(",") };
  }

  return { fields: form.fields.map((field) => (current?.taskQueue ? field : { ...field, hint: "unchanged" })), flags, change };
}

/** @param {Strings<"workflowId" | "runId" | "activityId">} activity @param {Options | undefined} current */
export function changeActivityOptions({ workflowId, runId, activityId = "" }, current) {
  const form = optionForm(current);
  openAction({
    title: `Change the options of activity ${clip(activityId, 80)}`,
    text: "The changes apply at once. A timeout that has already passed ends the attempt or the activity.",
    verb: "Change options",
    fields: [...form.fields.map((field) => ({ ...field, isShown: (/** @type {Values} */ values) => !values.restore })),
      { name: "restore", label: "Restore the original options instead", isCheck: true }],
    command: (values) => command("raftoral activity update",
      { workflow: workflowId, run: runId, ...(values.restore ? { "restore-options": true } : form.flags(values)) }, activityId),
    async perform(values, requestId) {
      /** @type {Requests["UpdateActivityExecutionOptions"]} */
      const change = values.restore ? { restoreOriginal: true } : form.change(values);
      await send("UpdateActivityExecutionOptions", { workflowId, runId, activityId, identity, requestId, ...change });
      return values.restore ? "The original options are restored." : "The options are changed.";
    },
  });
}

/** @param {Options} options @returns {Record<string, Child>} */
export function optionFacts(options = {}) {
  const { maximumAttempts, initialInterval, maximumInterval, backoffCoefficient = 1 } = options.retryPolicy ?? {};
  const timeouts = {
    "for one attempt": options.startToCloseTimeout, "for all attempts": options.scheduleToCloseTimeout,
    "in the queue": options.scheduleToStartTimeout, "between heartbeats": options.heartbeatTimeout,
  };
  const cap = span(maximumInterval) ? ` up to ${durationText(maximumInterval)}` : "";
  const growth = backoffCoefficient > 1 ? `, then ×${count(backoffCoefficient)}${cap}` : "";
  return {
    Timeouts: Object.entries(timeouts).filter(([, value]) => span(value))
      .map(([text, value]) => `${durationText(value)} ${text}`).join(", "),
    Retries: options.retryPolicy && (maximumAttempts === 1 ? "none"
      : `${maximumAttempts ? `at most ${plural(maximumAttempts, "attempt")}` : "unlimited"}; after ${durationText(initialInterval)}`
        + growth),
  };
}
