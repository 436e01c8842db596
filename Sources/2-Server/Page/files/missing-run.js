// A link to a run that the selected namespace does not have. Links in alerts and logs often lack their namespace.
import { asCallError, Code } from "./api.js";
import { h } from "./dom.js";
import { count } from "./format.js";
import { empty, id, link } from "./parts.js";
import { href, runHref, shared } from "./visit.js";

const NAMESPACE_COUNT_MAX = 100;

/**
 * Looks for the run in the other namespaces that the caller may read, and returns what draws the result.
 * @param {import("./visit.js").Visit} visit @param {Execution} execution
 */
export function missingRun(visit, execution) {
  const others = (shared.overview?.namespaces ?? []).filter((name) => name !== visit.namespace);
  /** @type {string[]} */
  const found = [];
  let missCount = 0;
  let isDone = false;
  (async () => {
    for (const namespace of others.slice(0, NAMESPACE_COUNT_MAX)) {
      await visit.call("DescribeWorkflowExecution", { namespace, execution })
        .then(() => found.push(namespace), (error) => asCallError(error).code === Code.notFound && missCount++);
    }
    isDone = true;
  })().then(shared.draw);
  return () => empty(`There is no such run in the namespace "${visit.namespace}"`,
    id(execution.workflowId),
    found.map((namespace) => h("a.button.wraps.found", { href: runHref({ ...execution, namespace }) }, `Open it in "${namespace}"`)),
    !found.length && h("p", !isDone ? "Searching the other namespaces…" : [
      missCount < others.length ? `Only ${count(missCount)} of the ${count(others.length)} other namespaces could be searched. `
        : missCount > 0 && "It is in no other namespace that you may read. ",
      "The id may be misspelt, or the run may have been deleted after its retention period."]),
    link(href("workflows", { q: execution.workflowId }), "Find workflows with this id"));
}
