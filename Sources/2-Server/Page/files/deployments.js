// The worker deployments, and the versions of one.
import { buildText, percentText, promote, ramp, rollBack, routingOf, routingText } from "./deployment-dialogs.js";
import { actionButton } from "./dialog.js";
import { h } from "./dom.js";
import { capital, quote, words } from "./format.js";
import { countLink, dotted, empty, heading, id, muted, name, Pages, state, table, when } from "./parts.js";
import { href, refresh } from "./visit.js";

/** Each count is a query, so only this many versions that are in use get one. */
const COUNTED_VERSION_COUNT_MAX = 10;

/** @type {Record<string, [Tone, string]>} */
const STATUSES = {
  current: ["done", "Gets new workflows"],
  ramping: ["open", "Gets a share of new workflows"],
  draining: ["open", "Still has work: keep its workers running"],
  drained: ["ended", "Has no work left: you can stop its workers"],
  inactive: ["ended", "Has not had any work yet"],
  created: ["ended", "No worker has polled yet"],
};

/** @param {Temporal.deployment.WorkerDeploymentVersion} version */
const filterOf = ({ deploymentName, buildId } = {}) => `TemporalWorkerDeploymentVersion = ${quote(`${deploymentName}:${buildId}`)}`;
/** @param {Temporal.deployment.WorkerDeploymentVersion | undefined} version */
const pinnedTo = (version) => `${filterOf(version)} AND TemporalWorkflowVersioningBehavior = 'Pinned' AND CloseTime IS NULL`;

/** @param {Calls["DescribeWorkerDeployment"]} deployment @param {Map<string, Int>} counts by filter */
function details(deployment, counts) {
  const info = deployment.workerDeploymentInfo ?? {};
  const routing = routingOf(info.routingConfig);
  const rows = (info.versionSummaries ?? []).map(({ deploymentVersion: version, status, createTime }) => {
    const [key, word, q] = [version?.buildId ?? "", words(status, "STATUS"), pinnedTo(version)];
    const [tone, meaning] = STATUSES[word] ?? ["ended", ""];
    return { key, cells: [
      state(tone, capital(word), word === "ramping" && ` ${percentText(routing.percent ?? 0)}`),
      id(key, href("workflows", { q: filterOf(version) })), muted(meaning),
      counts.has(q) && countLink(counts.get(q), href("workflows", { q })), when(createTime),
      word !== "current" && h("div.buttons",
        actionButton("Ramp…", () => ramp(deployment, key)), actionButton("Promote…", () => promote(deployment, key))),
    ] };
  });
  return [
    h("div.heading", h("h1.id", info.name),
      h("div.buttons", (routing.current || routing.ramping !== undefined) && actionButton("Roll back…", () => rollBack(deployment)))),
    h("p.meta", dotted("Worker deployment", info.managerIdentity && ["managed by ", name(info.managerIdentity)],
      info.lastModifierIdentity && ["last changed by ", name(info.lastModifierIdentity)])),
    h("div.routing", h("p", "New workflows go ", h("strong", routingText(routing)), "."),
      h("div.shares", { "aria-hidden": "true", "--ramp": `${routing.percent}%` })),
    rows.length ? table("versions", ["State", "Build id.main", "Work.wide", "Pinned runs.number", "Created.number", "Actions"], rows)
      : empty("No versions", h("p", "A version appears when its first worker polls.")),
  ];
}

/** @param {import("./visit.js").Visit} visit @param {string} deploymentName */
function one(visit, deploymentName) {
  /** @type {Calls["DescribeWorkerDeployment"] | undefined} */
  let deployment;
  /** @type {Map<string, Int>} */
  let counts = new Map();
  async function countPinned() {
    const found = new Map();
    const used = deployment?.workerDeploymentInfo?.versionSummaries?.filter(({ status }) => /(CURRENT|ING)$/.test(status ?? "")) ?? [];
    for (const query of used.slice(0, COUNTED_VERSION_COUNT_MAX).map((version) => pinnedTo(version.deploymentVersion))) {
      found.set(query, (await visit.call("CountWorkflowExecutions", { query }, 70)).count);
    }
    counts = found;
  }
  visit.poll(async () => {
    const isFirst = !deployment;
    deployment = await visit.call("DescribeWorkerDeployment", { deploymentName });
    // Slow counts must not delay a rollback.
    if (isFirst) visit.poll(countPinned);
  });
  return () => deployment && details(deployment, counts);
}

/** @param {NonNullable<Calls["ListWorkerDeployments"]["workerDeployments"]>[number]} summary */
function row({ name: key, routingConfig, latestVersionSummary, createTime }) {
  const { current, ramping, percent = 0 } = routingOf(routingConfig);
  return { key, cells: [id(key, href("deployments", { id: key })), name(current || "none"),
    ramping !== undefined && name(`${percentText(percent)} to ${buildText(ramping)}`),
    name(latestVersionSummary?.deploymentVersion?.buildId), when(createTime)] };
}

/** @type {View} */
export function deployments(visit) {
  visit.title = visit.parameter("id") || "Deployments";
  if (visit.parameter("id")) return one(visit, visit.parameter("id"));
  const pages = new Pages(refresh);
  /** @type {Calls["ListWorkerDeployments"] | undefined} */
  let listed;
  visit.poll(async () => {
    listed = await visit.call("ListWorkerDeployments", { pageSize: 50, nextPageToken: pages.token });
    pages.next = listed.nextPageToken ?? "";
  });
  const columns = ["Deployment.main", "Current version.titled", "Ramp.wide.titled", "Newest version.titled", "Created.number"];
  return () => listed && [heading("Deployments"),
    listed.workerDeployments ? table("deployments", columns, listed.workerDeployments.map(row))
      : empty("No worker deployments",
        h("p", "Give your workers a deployment name and a build id. You can then ramp, promote and roll back their versions here.")),
    pages.buttons()];
}
