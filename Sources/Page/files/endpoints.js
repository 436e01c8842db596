// The Nexus endpoints of the cluster, below the queues.
import { h } from "./dom.js";
import { name, table } from "./parts.js";
import { href } from "./visit.js";

/** @param {Endpoint} endpoint */
function row({ id: key = "", spec = {} }) {
  const { worker, external } = spec.target ?? {};
  return { key, cells: [name(spec.name),
    worker ? name(`${worker.namespace} / ${worker.taskQueue}`, href("workflows", { ns: worker.namespace })) : name(external?.url)] };
}

/** @param {import("./visit.js").Visit} visit @returns {() => Child} */
export function endpoints(visit) {
  /** @type {Calls["ListNexusEndpoints"]} */
  let page = {};
  visit.poll(async () => {
    // A role for one namespace does not see them.
    page = await visit.call("ListNexusEndpoints", { namespace: undefined }).catch(() => ({}));
  });
  return () => page.endpoints && [h("h2", "Nexus endpoints"),
    table("endpoints", ["Endpoint.main", "Target.wide"], page.endpoints.map(row)),
    page.nextPageToken && h("p.muted", "\"raftoral endpoint list\" shows all.")];
}
