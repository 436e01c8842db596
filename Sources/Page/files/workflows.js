// The list of runs. Its rows change in place; new ones wait for a click.
import { start } from "./actions.js";
import { Code } from "./api.js";
import { bulk, BULK_VERBS } from "./bulk.js";
import { actionButton } from "./dialog.js";
import { h } from "./dom.js";
import { and, count, duration, int, moment, quote } from "./format.js";
import { remedies } from "./overview.js";
import { button, empty, explanation, heading, id, link, muted, name, Pages, runState, table, when } from "./parts.js";
import { payloadValue } from "./payloads.js";
import { href, refresh, runHref, shared } from "./visit.js";

const PAGE_SIZE = 50;
const STATUSES = {
  "": "All", Stuck: "Stuck", Running: "Running", Completed: "Completed", Failed: "Failed", TimedOut: "Timed out",
  Paused: "Paused", Canceled: "Canceled", Terminated: "Terminated", ContinuedAsNew: "Continued",
};
const COMPARISON = /^[(\s]*(NOT[(\s]+)?(`[^`]+`|\w+)(\s*(=|!=|<|>)|\s+(IS|IN|NOT|BETWEEN|STARTS_WITH)\b)/i;

/** @param {string} text */
const prefixFilter = (text) => `WorkflowId STARTS_WITH ${quote(text)}`;

/**
 * The box takes a filter, the beginning of a workflow id, or a run id.
 * @param {string} text
 */
function filterOf(text) {
  if (!text || COMPARISON.test(text)) return text;
  return prefixFilter(text) + (/^[\da-f-]{36}$/.test(text) ? ` OR RunId = ${quote(text)}` : "");
}

/** @param {RunInfo} run */
const runId = (run) => run.execution?.runId ?? "";
/** @param {string[]} ids */
const runsFilter = (ids) => `RunId IN (${ids.map(quote).join(", ")})`;

/** @param {RunInfo} run @param {Wait | undefined} wait */
function waitCell({ closeTime, startTime }, wait) {
  if (closeTime) return muted(`took ${duration(moment(closeTime) - moment(startTime))}`);
  const child = wait?.stuckChildren?.[0];
  const text = child ? `${wait?.summary}, which is stuck: ${child.summary}` : wait?.summary;
  return h("span.name", { class: (wait?.isStuck || child) && "stuck", title: text }, text,
    wait?.untilMilliseconds && !wait.isStuck && muted(" ", when(wait.untilMilliseconds)));
}

/** @type {View} */
export function workflows(visit) {
  visit.title = "Workflows";
  const [text, status] = [visit.parameter("q"), visit.parameter("status")];
  const filter = filterOf(text);
  const query = () => and(filter, status === "Stuck" ? shared.overview?.stuckQuery : status && `ExecutionStatus = ${quote(status)}`);
  /** @type {RunInfo[] | undefined} */
  let rows;
  /** @type {Map<string | undefined, Wait>} */
  let waits = new Map();
  /** @type {Record<string, number>} */
  let counts = {};
  /** @type {Set<string>} */
  const selected = new Set();
  /** @type {RunInfo["execution"]} */
  let exported;
  let newCount = 0;
  let isAllSelected = false;
  let version = 0;
  let shownVersion = -1;
  const pages = new Pages(reload);

  function reload() {
    version++;
    newCount = 0;
    selected.clear();
    isAllSelected = false;
    refresh();
  }

  async function loadRows() {
    if (status === "Stuck" && !shared.overview) shared.overview = await visit.call("GetOverview");
    const asked = version;
    const page = await visit.call("ListWorkflowExecutions", { query: query(), pageSize: PAGE_SIZE, nextPageToken: pages.token }, 70);
    const listed = page.executions ?? [];
    const kept = asked === shownVersion && rows?.length ? rows : listed;
    const fresh = new Map(listed.map((run) => [runId(run), run]));
    const runIds = kept.filter((run) => !(fresh.get(runId(run)) ?? run).closeTime).map(runId);
    const answer = runIds.length ? await visit.call("GetWaits", { runIds }) : {};
    const found = new Map(answer.waits?.map((wait) => [wait.runId, wait]));
    // A run that has ended may have left the page or the filter.
    const ended = runIds.filter((run) => !found.has(run) && !fresh.has(run));
    const late = ended.length ? await visit.call("ListWorkflowExecutions", { query: runsFilter(ended) }) : {};
    if (asked !== version) return;
    for (const run of late.executions ?? []) fresh.set(runId(run), run);
    if (kept === listed) pages.next = page.nextPageToken ?? "";
    const shown = new Set(kept.map(runId));
    newCount = pages.token ? 0 : listed.filter((run) => !shown.has(runId(run))).length;
    rows = kept.flatMap((run) => fresh.get(runId(run)) ?? (ended.includes(runId(run)) ? [] : run));
    [waits, shownVersion] = [found, asked];
  }

  async function loadCounts() {
    const { count: total, groups } = await visit.call("CountWorkflowExecutions", { query: `${filter} GROUP BY ExecutionStatus` }, 70);
    counts = { Stuck: counts.Stuck, "": int(total) };
    for (const group of groups ?? []) counts[payloadValue(group.groupValues?.[0])] = int(group.count);
    if (!filter || !int(shared.overview?.stuckCount)) counts.Stuck = 0;
    else counts.Stuck = int((await visit.call("CountWorkflowExecutions", { query: and(filter, shared.overview?.stuckQuery) })).count);
  }

  visit.poll(loadRows);
  visit.poll(loadCounts);
  // Lists do not have the runs in cold storage.
  visit.poll(async () => {
    if (text === filter || status) return "done";
    if (rows?.length !== 0) return undefined;
    const { config } = await visit.call("DescribeNamespace");
    if (config?.historyArchivalState !== "ARCHIVAL_STATE_ENABLED") return "done";
    const answer = await visit.call("DescribeWorkflowExecution", { execution: { workflowId: text } })
      .catch((error) => (error.code === Code.notFound ? undefined : Promise.reject(error)));
    exported = answer?.workflowExecutionInfo?.execution;
    return "done";
  });

  /** @param {string} key */
  const countOf = (key) => (key === "Stuck" && !filter ? int(shared.overview?.stuckCount) : counts[key]);

  /** @param {string} label @param {string[]} ids */
  function checkbox(label, ids) {
    const checked = ids.every((run) => selected.has(run));
    const onchange = () => {
      ids.forEach((run) => (checked ? selected.delete(run) : selected.add(run)));
      isAllSelected = false;
      shared.draw();
    };
    return h("input", { type: "checkbox", "aria-label": label, checked, onchange });
  }

  const chips = () => h("div.chips",
    Object.entries(STATUSES).map(([key, label], at) => (at < 5 || countOf(key) > 0 || key === status) &&
      h("a", { key, href: href("workflows", { q: text, status: key }), "aria-current": key === status && "true" },
        label, " ", h("span", { class: key === "Stuck" && countOf(key) ? "stuck" : "muted" }, "" in counts && count(countOf(key))))),
    button(`${newCount}${newCount === PAGE_SIZE ? "+" : ""} new`, reload, { class: newCount ? "new" : "new unseen" }));

  const selection = () => h("div.selection",
    h("strong", `${count(isAllSelected ? countOf(status) : selected.size)} selected`),
    !isAllSelected && countOf(status) > selected.size &&
      button(`Select all ${count(countOf(status))}`, () => (isAllSelected = true), { class: "plain" }),
    h("div.buttons", BULK_VERBS.map((verb) =>
      actionButton(verb, () => bulk(verb, isAllSelected ? query() : runsFilter([...selected]))))));

  /** @param {Event} event */
  function onsubmit(event) {
    event.preventDefault();
    const address = href("workflows", { q: String(new FormData(/** @type {HTMLFormElement} */ (event.target)).get("q")).trim(), status });
    if (location.hash === address) reload();
    location.hash = address;
  }

  /** @param {RunInfo} run */
  const row = (run) => ({
    key: runId(run),
    cells: [checkbox(`Select ${run.execution?.workflowId}`, [runId(run)]), runState(run.status, waits.get(runId(run))),
      id(run.execution?.workflowId, runHref(run.execution)), name(run.type?.name), waitCell(run, waits.get(runId(run))),
      when(run.startTime)],
  });

  return () => {
    const problem = shared.overview?.problems?.find((found) => found.query === text && !found.isOfActivities && !found.isOfOperations);
    return [
      heading("Workflows", actionButton("Start a workflow", () => start())),
      h("form", { role: "search", onsubmit }, h("input", {
        type: "search", name: "q", value: text, "aria-label": "Find workflows", autocomplete: "off", spellcheck: "false",
        placeholder: "The beginning of an id, or a filter: WorkflowType = 'Order'",
      })),
      visit.error?.code === Code.invalid &&
        h("p", link(href("workflows", { q: prefixFilter(text) }), "Find ids that begin with this text")),
      problem && h("div.notice.stuck",
        h("div", explanation(problem.summary), h("p", problem.remedy)), h("div.buttons", remedies(problem))),
      chips(),
      rows && (rows.length
        ? table(`runs v${shownVersion}`,
          [checkbox("Select this page", rows.map(runId)), "Status", "Workflow id.main", "Type", "Waiting for.wide", "Started.number"],
          rows.map(row))
        : empty(query() ? "No workflow matches" : "No workflows yet", query() && link(href("workflows"), "Show all workflows"),
          exported && h("p", link(runHref(exported), "Open the workflow with this id from cold storage")))),
      pages.buttons(),
      selected.size > 0 && selection(),
    ];
  };
}
