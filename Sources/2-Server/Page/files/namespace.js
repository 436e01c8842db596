// The settings of a namespace: retention, cold storage, quotas, limits and search attributes.
import { actionButton, command, openAction, send } from "./dialog.js";
import { h } from "./dom.js";
import { durationText, labeled, number } from "./form.js";
import { bytes, capital, clip, count, int, span, words } from "./format.js";
import { facts, muted, name, state, table } from "./parts.js";

const FOREVER_MILLISECONDS = 36500 * 86400000;
const QUOTA_WARNING_SHARE = 0.8;
const QUOTAS = { running: "Running executions", stored_bytes: "Stored histories", calls_per_second: "Calls per second and node" };
const RUN_LIMITS = {
  payload_bytes: "Payload size", history_events: "History events", history_bytes: "History size",
  signals: "Signals", updates: "Updates", open_updates: "Open updates",
};

/** @param {string} key @param {Int} value */
const amount = (key, value) => (key.endsWith("bytes") ? bytes : count)(value);

/** @param {Calls["GetNamespaceUsage"]} usage */
function quotas({ runningCount = "0", storedByteCount = "0", limits = {} }) {
  /** @type {Record<string, Int>} */
  const used = { running: runningCount, stored_bytes: storedByteCount };
  return h("ul.quotas", Object.entries(QUOTAS).map(([key, title]) => {
    const [limit, isMeasured] = [int(limits[key]), key in used];
    const share = limit && int(used[key]) / limit;
    return h("li", { key }, muted(title),
      h("p", isMeasured ? [h("strong", amount(key, used[key])), muted(limit ? ` of ${amount(key, limit)}` : " with no quota")]
        : h("strong", limit ? `At most ${count(limit)}` : "No quota")),
      limit > 0 && isMeasured && h("div.gauge", { class: share >= QUOTA_WARNING_SHARE && "stuck", "--share": Math.min(1, share) }),
      share >= QUOTA_WARNING_SHARE && state("stuck", share >= 1 ? "Reached: starts are refused" : "Almost reached"));
  }));
}

/** @param {Raftoral.RunningLimit} limit */
const subjectOf = ({ workflowType, taskQueue, attribute, perKey }) => (workflowType
  ? `Workflows of type ${workflowType}${attribute ? `, for each ${attribute}` : ""}`
  : `Activities in the queue ${taskQueue}${perKey ? ", for each fairness key" : ""}`);

/** @param {Raftoral.RunningLimit} limit */
function changeLimit(limit) {
  const flags = { type: limit.workflowType, per: limit.attribute, "task-queue": limit.taskQueue, "per-key": limit.perKey };
  const slotsOf = (/** @type {Values} */ values) => labeled("Limit", () => number(0).parse(values.slots));
  openAction({
    title: "Change a concurrency limit",
    text: `${clip(subjectOf(limit), 200)}. Work that is already running continues.`,
    verb: "Change limit",
    fields: [{ name: "slots", label: "Limit", value: String(limit.count ?? 0), isOptional: true,
      help: "With 0, nothing new starts. Leave it empty to remove the limit." }],
    command: (values) => command(`raftoral limit ${slotsOf(values) === undefined ? "remove" : `set ${slotsOf(values)}`}`, flags),
    async perform(values) {
      const removes = slotsOf(values) === undefined;
      await send("SetLimit", { limit: { ...limit, count: slotsOf(values) }, removes });
      return removes ? "The limit is removed." : "The limit is changed.";
    },
  });
}

/** @param {Raftoral.LimitUsage} usage */
const limitRow = ({ limit = {}, runningCount, waitingCount }) => ({
  key: subjectOf(limit),
  cells: [name(subjectOf(limit)), count(limit.count), count(runningCount), count(waitingCount),
    actionButton("Change…", () => changeLimit(limit))],
});

/** @param {Calls["DescribeNamespace"]} description */
function settings({ namespaceInfo: info = {}, config = {} }) {
  const retention = config.workflowExecutionRetentionTtl;
  return facts({
    Description: info.description,
    Owner: info.ownerEmail,
    State: info.state === "NAMESPACE_STATE_DEPRECATED" && state("stuck", "Deprecated: starts are refused"),
    Retention: `Ended runs are kept ${span(retention) >= FOREVER_MILLISECONDS ? "forever" : `for ${durationText(retention)}`}.`,
    "Cold storage": config.historyArchivalState === "ARCHIVAL_STATE_ENABLED"
      ? ["Runs are exported to ", h("code", config.historyArchivalUri),
        " before they are deleted. Search for a full workflow id to open one."]
      : "Off",
  });
}

/** @type {View} */
export function namespace(visit) {
  visit.title = "Namespace";
  /** @type {[Calls["DescribeNamespace"], Calls["GetNamespaceUsage"], Calls["ListLimits"], Calls["ListSearchAttributes"]] | undefined} */
  let answers;
  visit.poll(async () => {
    answers = await Promise.all([visit.call("DescribeNamespace", {}), visit.call("GetNamespaceUsage", {}),
      visit.call("ListLimits", {}), visit.call("ListSearchAttributes", {})]);
  });
  return () => {
    if (!answers) return null;
    const [description, usage, { limits }, { customAttributes = {} }] = answers;
    const attributes = Object.entries(customAttributes).sort().map(([key, type]) => [key, capital(words(type, "TYPE"))]);
    return [
      h("h1", `Namespace ${visit.namespace}`), settings(description),
      h("h2", "Quotas"), quotas(usage),
      h("h2", "Limits for each run"),
      h("div.figures",
        facts(Object.fromEntries(Object.entries(RUN_LIMITS).map(([key, title]) => [title, amount(key, usage.limits?.[key])])))),
      h("p.muted", "An admin changes the settings above with ", h("code", "raftoral namespace update"), "."),
      h("h2", "Concurrency limits"),
      limits ? table("limits", ["Applies to.main.wide", "Limit.number", "Running.number", "Waiting.number", "Actions"],
        limits.map(limitRow))
        : h("p.muted", "None. To limit how many workflows or activities run at once, use ", h("code", "raftoral limit set"), "."),
      h("h2", "Search attributes"),
      attributes.length ? h("div.figures", facts(Object.fromEntries(attributes))) : h("p.muted", "None are registered."),
    ];
  };
}
