// Is all well, and what is stuck? All of it comes from one call.
import { start } from "./actions.js";
import { FUNCTION_QUEUE, grpcTarget } from "./api.js";
import { bulk } from "./bulk.js";
import { actionButton, command, openAction, send } from "./dialog.js";
import { h } from "./dom.js";
import { bytes, count, int, plural, quote, words } from "./format.js";
import { copyable, countLink, dotted, empty, explanation, id, link, muted, name, notes, table, verdict, when } from "./parts.js";
import { href, isDown, runHref, shared } from "./visit.js";

/** @type {Record<string, string>} */
const WAITS = {
  queued: "in a queue", "workflow task": "in their code", activity: "for an activity", paused: "for a paused activity",
  operation: "for an operation",
  child: "for a child", timer: "for a timer", "delayed start": "for their start", signal: "for a signal", "workflow paused": "paused",
};

/**
 * What the count of a problem is of, unless it is of stuck workflows.
 * @type {Record<string, string>}
 */
const SUBJECTS = {
  "callback fails": "callback", "callback lost": "callback", "schedule stopped": "schedule", "runs fail": "failed run",
  "near limit": "workflow", terminated: "terminated workflow", quota: "namespace", import: "import",
};

/** @param {string} verb @param {string | undefined} origin @param {boolean} dismisses */
const webhookButton = (verb, origin, dismisses) => actionButton(`${verb}…`, () => openAction({
  title: `Webhooks to ${origin}`,
  text: dismisses ? "They are not sent, and are no longer reported." : "Each one that was given up begins with its first attempt.",
  verb,
  command: () => command(`raftoral webhook ${dismisses ? "dismiss" : "resend"}`, { origin }),
  async perform() {
    let [total, pageToken] = [0, ""];
    do {
      const answer = await send("ResendCallbacks", { origin, dismisses, pageToken });
      total += int(answer.count);
      pageToken = answer.nextPageToken ?? "";
    } while (pageToken);
    return `${plural(total, "webhook")} ${dismisses ? "dismissed" : "sent again"}.`;
  },
}));

/**
 * The buttons that help with a problem.
 * @param {Problem} problem
 */
export function remedies({ reason, query = "", activityType, taskQueue, cause, isOfActivities, scheduleId }) {
  if (taskQueue === FUNCTION_QUEUE || isDown() || /MESSAGE_LIMIT|HELD/.test(reason ?? "")) return null;
  if (scheduleId) return h("a.button", { href: href("schedules", { id: scheduleId }) }, "See schedule");
  if (reason === "WAIT_REASON_CALLBACK_LOST") return [webhookButton("Send again", cause, false), webhookButton("Dismiss", cause, true)];
  if (reason === "WAIT_REASON_ACTIVITY_FAILS") {
    return !isOfActivities && actionButton("Retry now", () => bulk("Retry now", query, activityType));
  }
  if (/OPERATION|HANDLER/.test(reason ?? "")) return h("a.button", { href: href("queues") }, "See endpoints");
  if (cause === "non-determinism") return actionButton("Reset…", () => bulk("Reset", query));
  return reason !== "WAIT_REASON_WORKFLOW_TASK_FAILS" && taskQueue &&
    h("a.button", { href: href("queues", { name: taskQueue }) }, "See queue");
}

/** @param {Problem} problem */
function problemRow(problem) {
  const { count: total, query, summary, attempt = 0 } = problem;
  const runs = href(problem.isOfActivities ? "activities" : problem.isOfOperations ? "operations" : "workflows", { q: query });
  const oldest = problem.isOfActivities ? href("activities", { id: problem.workflowId, run: problem.runId })
    : problem.isOfOperations ? runs : runHref(problem);
  const isSingle = int(total) === 1;
  const subject = SUBJECTS[words(problem.reason, "REASON")] ?? "stuck workflow";
  const schedule = problem.scheduleId && href("schedules", { id: problem.scheduleId });
  return h("li.problem", { key: `${problem.reason} ${problem.cause} ${runs}` },
    h("a.count", { href: schedule || runs, class: int(total) > 9999 && "large", "aria-label": plural(total, subject) }, count(total)),
    h("div",
      explanation(summary, schedule || (isSingle && problem.workflowId ? oldest : runs)),
      h("p", problem.remedy),
      h("p.meta", dotted(
        problem.workflowId && [!isSingle && "oldest: ", id(problem.workflowId, oldest)],
        problem.workflowTypes && name(problem.workflowTypes.join(", ")),
        attempt > 1 && `attempt ${count(attempt)}`,
        problem.buildId && ["build ", id(problem.buildId.slice(0, 12))],
        problem.deadlineMilliseconds && ["deadline ", when(problem.deadlineMilliseconds)],
        problem.sinceMilliseconds && ["for ", when(problem.sinceMilliseconds, true)]))),
    h("div.buttons", remedies(problem)));
}

/**
 * Ended runs of the last hour, with the failed part in red.
 * @param {TypeReport} type
 */
function bars({ endedCounts = [], failedCounts = [] }) {
  const highest = Math.max(1, ...endedCounts.map(int));
  const sum = (/** @type {Int[]} */ counts) => count(counts.map(int).reduce((all, one) => all + one, 0));
  const label = `${sum(endedCounts)} ended in the last hour, ${sum(failedCounts)} of them failed`;
  return h("span.bars", { role: "img", "aria-label": label, title: label }, endedCounts.map((ended, at) =>
    h("i", { "--height": int(ended) / highest, "--failed-part": `${(100 * int(failedCounts[at])) / (int(ended) || 1)}%` })));
}

/** @param {TypeReport} type */
function typeRow(type) {
  const q = `WorkflowType = ${quote(type.workflowType)}`;
  const runs = (/** @type {string} */ status) => href("workflows", { q, status });
  const failed = href("workflows", { q: `${q} AND ExecutionStatus IN ('Failed', 'TimedOut')` });
  return {
    key: type.workflowType,
    cells: [name(type.workflowType, runs("")), countLink(type.runningCount, runs("Running")),
      countLink(type.stuckCount, runs("Stuck"), "stuck"), countLink(type.completedCount, runs("Completed")),
      countLink(type.failedCount, failed, "failed"), bars(type)],
  };
}

/**
 * What the namespace uses, beside its quotas.
 * @param {NamespaceUsage} usage
 */
const usageLine = ({ runningCount, runningQuota, storedByteCount, storedByteQuota, callsPerSecondQuota }) =>
  h("p.usage", muted("Usage: "), dotted(
    `${count(runningCount)}${runningQuota ? ` of ${count(runningQuota)}` : ""} running`,
    `${bytes(storedByteCount)}${storedByteQuota ? ` of ${bytes(storedByteQuota)}` : ""} stored`,
    callsPerSecondQuota && `at most ${plural(callsPerSecondQuota, "call")} a second`));

const firstSteps = () => empty("No workflows yet",
  h("p", "Workers and clients of Temporal's SDKs connect to this address:"), copyable(`export TEMPORAL_ADDRESS=${grpcTarget().address}`),
  h("p", "Or try a workflow that comes with the program:"),
  copyable(command("raftoral workflow start", { type: "fibonacci", input: '{"n":10}' })),
  actionButton("Start a workflow", () => start(), "primary"));

/** @type {View} */
export const overview = () => () => {
  if (!shared.overview) return null;
  const { cluster, problems, waiting, types, stateMilliseconds, ...rest } = shared.overview;
  const isAboutCluster = isDown() || (!problems && cluster?.health !== "HEALTH_WELL");
  const [first, second] = isAboutCluster ? [cluster?.verdict, rest.verdict] : [rest.verdict, cluster?.verdict];
  return [
    verdict(rest.health, "h1", first),
    h("p.lead",
      isAboutCluster ? [stateMilliseconds && ["As of ", when(stateMilliseconds), ": "], second] : link(href("cluster"), second),
      cluster?.backupMilliseconds && [" Backup ", when(cluster.backupMilliseconds), "."],
      rest.learnsAboutWorkers && " The leader is new, and still learns which queues have workers."),
    notes(cluster),
    problems && h("ul.problems", { steady: true }, problems.map(problemRow)),
    Boolean(rest.omittedProblemCount) &&
      h("p", link(href("workflows", { status: "Stuck" }), plural(rest.omittedProblemCount, "further problem"))),
    waiting && h("p.waiting", muted("Waiting normally: "), dotted(...waiting.map(({ reason, count: total, query }) =>
      link(href("workflows", { q: query }), h("strong", count(total)), ` ${WAITS[words(reason, "REASON")] ?? words(reason, "REASON")}`)))),
    rest.usage && Object.keys(rest.usage).length > 0 && usageLine(rest.usage),
    types ? table("types", ["Type.main.wide", "Running.number", "Stuck.number", "Completed.number", "Failed.number", "Last hour.number"],
      types.map(typeRow)) : !isDown() && !rest.runningActivityCount && firstSteps(),
    Boolean(rest.omittedTypeCount) && h("p.muted", `and ${plural(rest.omittedTypeCount, "further type")}`),
  ];
};
