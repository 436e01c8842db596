// Where else to look when a list is empty.
import { Code } from "./api.js";
import { int, plural, quote } from "./format.js";
import { prefixFilter } from "./list-data.js";
import { ANY_TIME, listHref } from "./list-options.js";
import { link } from "./parts.js";
import { href, runHref, shared } from "./visit.js";

const SEARCHED_NAMESPACE_COUNT_MAX = 10;

/** @typedef {import("./list-data.js").RunList} RunList @typedef {import("./visit.js").Visit} Visit */

/** @param {Visit} visit @param {string} workflowId */
async function inColdStorage(visit, workflowId) {
  const { config } = await visit.call("DescribeNamespace");
  if (config?.historyArchivalState !== "ARCHIVAL_STATE_ENABLED") return undefined;
  const answer = await visit.call("DescribeWorkflowExecution", { execution: { workflowId } })
    .catch((error) => (error.code === Code.notFound ? undefined : Promise.reject(error)));
  return answer && link(runHref(answer.workflowExecutionInfo?.execution), "Open the workflow with this id from cold storage");
}

/** @param {Visit} visit @param {string} namespace @param {string} text */
async function hasMatch(visit, namespace, text) {
  const { executions } = await visit.call("ListWorkflowExecutions", { namespace, query: prefixFilter(text), pageSize: 1 });
  if (executions) return true;
  const { query, otherQueries } = await visit.call("SearchWorkflows", { namespace, text });
  return Boolean(query || otherQueries);
}

/**
 * Makes one call at a time, because a node executes only a few lists at once.
 * @param {Visit} visit @param {RunList} list @returns {AsyncGenerator<Child>}
 */
export async function* hints(visit, { text, textFilter, isSearch, status, range }) {
  const total = status || range ? int((await visit.call("CountWorkflowExecutions", { query: textFilter })).count) : 0;
  if (total) {
    const dropped = [status && "with any status", range && "at any time"].filter(Boolean).join(", ");
    yield link(listHref({ ...ANY_TIME, status: "" }), `Show ${plural(total, "workflow")} ${dropped}`);
  }
  if (total || !isSearch) return;
  yield await inColdStorage(visit, text);
  const q = `ActivityId STARTS_WITH ${quote(text)}`;
  const activities = await visit.call("ListActivityExecutions", { query: q, pageSize: 1 }).catch(() => undefined);
  if (activities?.executions) yield link(href("activities", { q }), "Show the standalone activities with this id");
  const namespaces = (shared.overview ?? await visit.call("GetOverview")).namespaces ?? [];
  const others = namespaces.filter((name) => name !== visit.namespace);
  for (const ns of others.slice(0, SEARCHED_NAMESPACE_COUNT_MAX)) {
    // Another namespace that refuses calls is no error of this list.
    const isFound = await hasMatch(visit, ns, text).catch(() => false);
    if (isFound) yield link(href("workflows", { ns, q: text }), `Show the matches in the namespace ${ns}`);
  }
  if (others.length > SEARCHED_NAMESPACE_COUNT_MAX) yield `Only the first ${SEARCHED_NAMESPACE_COUNT_MAX} other namespaces were searched.`;
}
