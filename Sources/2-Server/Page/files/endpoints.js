// The Nexus endpoints of the cluster.
import { asCallError, call, Code } from "./api.js";
import { h } from "./dom.js";
import { empty, heading, link, name, Pages, table, when } from "./parts.js";
import { payloadText, payloadValue } from "./payloads.js";
import { href, refresh } from "./visit.js";

/** @param {Endpoint} endpoint */
function row({ id: key = "", spec = {}, createdTime, lastModifiedTime }) {
  const { worker, external } = spec.target ?? {};
  return { key, cells: [name(spec.name),
    worker ? name(`${worker.namespace} / ${worker.taskQueue}`, href("queues", { ns: worker.namespace, name: worker.taskQueue }))
      : name(external?.url),
    name(String(payloadValue(spec.description) ?? payloadText(spec.description))), when(lastModifiedTime ?? createdTime)] };
}

/** @type {View} */
export function endpoints(visit) {
  visit.title = "Nexus endpoints";
  const pages = new Pages(refresh);
  /** @type {Endpoint[] | undefined} */
  let all;
  let isDenied = false;
  visit.poll(async () => {
    try {
      const listed = await call("ListNexusEndpoints", { pageSize: 50, nextPageToken: pages.token }, { signal: visit.controller.signal });
      [all, pages.next] = [listed.endpoints ?? [], listed.nextPageToken ?? ""];
    } catch (error) {
      isDenied = asCallError(error).code === Code.denied;
      if (!isDenied) throw error;
    }
    return isDenied ? "done" : undefined;
  });
  return () => (all || isDenied) && [
    heading("Nexus endpoints", link(href("operations"), "Standalone Nexus operations")),
    isDenied ? empty("Endpoints belong to the whole cluster", h("p", "To see them, you need the role reader for all namespaces."))
      : all?.length ? table("endpoints", ["Endpoint.main", "Target.target.titled", "Description.wide", "Changed.number"], all.map(row))
        : empty("No Nexus endpoints", h("p", "An endpoint lets workflows call a service in another namespace, or at a URL."),
          h("p", "An admin creates one with ", h("code", "raftoral endpoint create"), ".")),
    pages.buttons(),
  ];
}
