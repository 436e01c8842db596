// The versions of worker deployments, below the queues.
import { h } from "./dom.js";
import { capital, quote, words } from "./format.js";
import { name, state, table, when } from "./parts.js";
import { href } from "./visit.js";

/** @param {import("./visit.js").Visit} visit */
export async function readDeployments(visit) {
  // A cluster that is being upgraded has none.
  const page = await visit.call("ListWorkerDeployments", { pageSize: 20 }).catch(() => undefined);
  const found = await Promise.all((page?.workerDeployments ?? []).map((each) =>
    visit.call("DescribeWorkerDeployment", { deploymentName: each.name })));
  const rows = found.flatMap(({ workerDeploymentInfo: info }) => (info?.versionSummaries ?? []).map((version) => {
    const [key, word] = [`${info?.name}:${version.deploymentVersion?.buildId}`, words(version.status, "STATUS")];
    const share = word === "ramping" && ` ${info?.routingConfig?.rampingVersionPercentage ?? 0} %`;
    return { key, cells: [state(word === "current" ? "done" : word.endsWith("ing") ? "open" : "ended", capital(word), share),
      name(key, href("workflows", { q: `TemporalWorkerDeploymentVersion = ${quote(key)}` })), when(version.createTime)] };
  }));
  return rows.length > 0 && [h("h2", "Deployments"), table("deployments", ["State", "Version.main", "Created.number"], rows),
    page?.nextPageToken && h("p.muted", '"raftoral deployment list" shows more.')];
}
