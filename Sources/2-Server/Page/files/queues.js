// Task queues, also those that nobody polls, and the workers.
import { h } from "./dom.js";
import { count, int, plural, quote, words } from "./format.js";
import { empty, heading, link, muted, name, Pages, state, table, when } from "./parts.js";
import { href, refresh } from "./visit.js";

const WORKER_COUNT_MAX = 200;

/** @param {Queue} queue */
function queueRow(queue) {
  const { pollers = [], problem, similarTaskQueue, backlogCount } = queue;
  const trouble = { "no worker": "No worker", backlog: "Backlog", limit: "At its limit" }[words(problem, "REASON")];
  const lastPoll = Math.max(0, ...pollers.map((poller) => int(poller.lastPollMilliseconds)));
  const identities = pollers.slice(0, 3).map((poller) => poller.identity).join(", ");
  return {
    key: `${queue.isForActivities} ${queue.name}`,
    cells: [
      trouble ? state("stuck", trouble) : pollers.length ? state("done", "Polled") : state("ended", "Not polled"),
      name(queue.name, href("workflows", { q: `TaskQueue = ${quote(queue.name)}`, status: "Running" })),
      queue.isForActivities ? "Activities" : "Workflows",
      similarTaskQueue ? h("span.name.stuck", `Workers poll "${similarTaskQueue}".`)
        : name(pollers.length > 3 ? `${identities} and ${count(pollers.length - 3)} more` : identities),
      int(backlogCount) ? count(backlogCount) : muted("0"), when(queue.oldestMilliseconds, true),
      queue.dispatchRate ? count(queue.dispatchRate) : muted("0"), when(lastPoll),
    ],
  };
}

/** @param {Slots | undefined} slots */
function freeSlots(slots) {
  const [free, used] = [int(slots?.currentAvailableSlots), int(slots?.currentUsedSlots)];
  return slots && (free < 0 ? `${count(used)} in use` : `${count(free)} of ${count(free + used)}`);
}

/** @param {WorkerReport} worker */
const workerRow = (worker) => ({
  key: worker.workerInstanceKey,
  cells: [name(worker.workerIdentity), name(worker.taskQueue), name(worker.hostInfo?.hostName),
    name([worker.sdkName, worker.sdkVersion, worker.deploymentVersion?.buildId?.slice(0, 12)].filter(Boolean).join(" ")),
    freeSlots(worker.workflowTaskSlotsInfo), freeSlots(worker.activityTaskSlotsInfo),
    worker.status === "WORKER_STATUS_RUNNING" ? when(worker.heartbeatTime) : words(worker.status, "STATUS")],
});

/** @type {View} */
export function queues(visit) {
  visit.title = "Queues";
  const only = visit.parameter("name");
  /** @type {Calls["ListQueues"] | undefined} */
  let listed;
  /** @type {Calls["ListWorkers"]} */
  let workers = {};
  const pages = new Pages(refresh);
  visit.poll(async () => {
    [listed, workers] = await Promise.all([visit.call("ListQueues", {}),
      visit.call("ListWorkers", { pageSize: WORKER_COUNT_MAX, nextPageToken: pages.token })]);
    pages.next = workers.nextPageToken ?? "";
  });

  return () => {
    if (!listed) return null;
    const all = listed.queues ?? [];
    const names = [only, ...all.filter((queue) => queue.name === only).map((queue) => queue.similarTaskQueue)];
    const isShown = (/** @type {string | undefined} */ queue) => !only || names.includes(queue);
    const shown = all.filter((queue) => isShown(queue.name)).sort((a, b) => Number(!a.problem) - Number(!b.problem));
    const reports = (workers.workersInfo ?? []).map((info) => info.workerHeartbeat ?? {}).filter((worker) => isShown(worker.taskQueue));
    return [
      heading("Queues", only && link(href("queues"), "Show all queues")),
      listed.learnsAboutWorkers && h("p.muted", "The leader is new, and is still learning which queues have workers."),
      shown.length ? table("queues", ["State", "Queue.main", "Tasks of", "Workers.wide", "Backlog.number", "Oldest task.number",
        "Tasks per second.number", "Last poll.number"], shown.map(queueRow))
        : empty("No queue has workers or work", h("p", "A queue appears when a worker polls it, or a task waits in it.")),
      Boolean(listed.omittedCount) && h("p.muted", `and ${plural(listed.omittedCount, "further queue")}`),
      reports.length > 0 && [h("h2", "Workers"), table("workers", ["Worker.main", "Queue", "Host", "SDK and build.wide",
        "Free workflow slots.number", "Free activity slots.number", "Heartbeat.number"], reports.map(workerRow))],
      pages.buttons(),
    ];
  };
}
