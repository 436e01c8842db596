// The nodes, and what has happened to them. A node answers this without a majority, too.
import { h } from "./dom.js";
import { bytes, count, int, now } from "./format.js";
import { dotted, id, muted, notes, state, table, verdict, when } from "./parts.js";
import { shared } from "./visit.js";

const CERTIFICATE_WARNING_MILLISECONDS = 14 * 86400 * 1000;

/** @param {NodeReport} node */
function row({ nodeId, address, answers, isLeader, isVoter, isNonVoter, lagEntryCount, diskProblem, version, facts = {} }) {
  const expiry = int(facts.certificateExpiryMilliseconds);
  return {
    key: nodeId,
    cells: [
      answers ? state("done", isLeader ? "Leader" : isVoter ? "Follower" : isNonVoter ? "Non-voter" : "Learner")
        : state("failed", "No answer"),
      [h("strong", `Node ${nodeId}`), " ", id(address)],
      answers && (int(lagEntryCount) ? count(lagEntryCount) : muted("0")),
      facts.memoryBytes && bytes(facts.memoryBytes),
      facts.cacheBytesMax && `${Math.round((100 * int(facts.cacheBytes)) / int(facts.cacheBytesMax))} %`,
      diskProblem ? h("span.failed.wraps", diskProblem) : facts.diskFreeBytes && bytes(facts.diskFreeBytes),
      !expiry ? answers && muted("no TLS")
        : expiry - now() < CERTIFICATE_WARNING_MILLISECONDS ? state("stuck", when(expiry)) : when(expiry),
      version, when(facts.startedMilliseconds, true),
    ],
  };
}

/** @type {View} */
export function cluster(visit) {
  visit.title = "Cluster";
  return () => {
    const report = shared.overview?.cluster;
    if (report && !report.nodes) {
      return [verdict(report.health, "h1", report.verdict), h("p.lead", "To see the nodes you need the role reader for all namespaces.")];
    }
    return report && [
      verdict(report.health, "h1", report.verdict),
      h("p.lead", dotted(`As node ${report.answeringNodeId} sees it`,
        report.backupMilliseconds ? ["Backup ", when(report.backupMilliseconds)] : "No backup by these nodes",
        report.archiveMilliseconds && ["Archived ", when(report.archiveMilliseconds)],
        report.clusterId && ["Cluster ", id(report.clusterId)])),
      notes(report),
      table("nodes", ["Role", "Node.main.wide", "Lag.number", "Memory.number", "Cache.number", "Free disk.number",
        "Certificate ends.number", "Version.number", "Up for.number"], (report.nodes ?? []).map(row)),
      report.events && [h("h2", "Recent events"), h("dl", report.events.map(({ milliseconds, text }) =>
        h("div", { key: `${milliseconds} ${text}` }, h("dt", when(milliseconds)), h("dd", text))))],
    ];
  };
}
