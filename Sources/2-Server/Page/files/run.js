// One run: why it waits, its input and outcome, and what it did.
import * as actions from "./actions.js";
import { asCallError, call, Code, FUNCTION_QUEUE } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./dom.js";
import { eventList } from "./events.js";
import { bytes, count, duration, int, plural, span, words } from "./format.js";
import { missingRun } from "./missing-run.js";
import { button, code, dotted, facts, failure, id, link, muted, payloads, stamp } from "./parts.js";
import { PausedSteps } from "./paused-steps.js";
import { fieldsText, listText } from "./payloads.js";
import { reset } from "./reset.js";
import { activityButtons, runHeader } from "./run-header.js";
import { attributesOf, History, metadataText } from "./steps.js";
import { Folds, timeline } from "./timeline.js";
import { href, refresh, runHref, shared } from "./visit.js";

/** The first page is small, so that it is shown at once. */
const FIRST_EVENT_COUNT = 500;
const CHILD_EVENT_COUNT_MAX = 1000;

/**
 * Reads all pages of a history, then waits for new events.
 * @param {import("./visit.js").Visit} visit @param {Execution} execution @param {History} history
 */
function follow(visit, execution, history) {
  /** @type {string | undefined} */
  let nextPageToken;
  let request = new AbortController();
  // Browsers open 6 connections to a host. Hidden tabs that wait would take them all.
  const { signal } = visit.controller;
  document.addEventListener("visibilitychange", () => document.hidden && request.abort(), { signal });
  signal.addEventListener("abort", () => request.abort());
  visit.poll(async () => {
    request = new AbortController();
    const maximumPageSize = nextPageToken ? 0 : FIRST_EVENT_COUNT;
    const page = await call("GetWorkflowExecutionHistory",
      { namespace: visit.namespace, execution, nextPageToken, maximumPageSize, waitNewEvent: true },
      { signal: request.signal, seconds: 70 },
    ).catch((error) => (request.signal.aborted ? undefined : Promise.reject(error)));
    if (!page) return undefined;
    history.add(page.history?.events);
    nextPageToken = page.nextPageToken;
    if (!nextPageToken) refresh();
    return nextPageToken ? "at once" : "done";
  });
}

/**
 * In the form that `raftoral workflow history --output json` has, and replayers read.
 * @param {Execution} run @param {History} history
 */
function download(run, { events }) {
  const anchor = document.createElement("a");
  anchor.href = URL.createObjectURL(new Blob([JSON.stringify({ events }, null, 1)], { type: "application/json" }));
  anchor.download = `${run.workflowId}.json`;
  anchor.click();
  setTimeout(() => URL.revokeObjectURL(anchor.href), 60000);
}

/** @param {RunInfo | undefined} info */
const hasFailed = (info) => /FAILED|TIMED_OUT/.test(info?.status ?? "");

/** @param {History} history */
function outcome({ events, steps, end }) {
  const details = metadataText(events[0]?.userMetadata?.details);
  const values = {
    Input: payloads(steps[0]?.input),
    Result: listText(end?.result) && payloads(end?.result),
    Failure: failure(end?.failure),
    Reason: code(end?.note),
    Details: details && h("p.prose", details),
  };
  return Object.values(values).some(Boolean) && h("div.outcome", facts(values));
}

/** @param {RunState} state */
function about({ subject, info, history, isWhole }) {
  const first = attributesOf(history.events[0] ?? {});
  const timeouts = Object.entries({ execution: first.workflowExecutionTimeout, run: first.workflowRunTimeout })
    .filter(([, value]) => span(value) > 0).map(([kind, value]) => `${kind} ${duration(span(value))}`);
  const version = info.versioningInfo?.deploymentVersion;
  // The server sets this attribute on every run.
  const attributes = Object.entries(info.searchAttributes?.indexedFields ?? {}).filter(([key]) => key !== "BuildIds");
  return h("div.about", facts({
    "Run id": h("code", subject.run.runId),
    Started: stamp(info.startTime),
    Ended: stamp(info.closeTime),
    Timeouts: timeouts.length > 0 && dotted(...timeouts),
    "Cron schedule": first.cronSchedule,
    Version: version && [id(`${version.deploymentName}:${version.buildId}`), muted(" ", words(info.versioningInfo?.behavior, "BEHAVIOR"))],
    History: [`${plural(info.historyLength, "event")}, ${bytes(info.historySizeBytes)} `,
      isWhole && button("Download", () => download(subject.run, history), { class: "plain" })],
    "Ask the worker": words(info.status, "STATUS") === "running" && info.taskQueue !== FUNCTION_QUEUE && h("span.questions",
      button("Call stack", () => actions.callStack(subject), { class: "plain" }),
      button("Current details", () => actions.currentDetails(subject), { class: "plain" })),
    Memo: code(fieldsText(info.memo?.fields)),
    "Search attributes": code(fieldsText(Object.fromEntries(attributes))),
  }));
}

/**
 * Loads the children that the user has opened, and returns what draws their steps.
 * @param {import("./visit.js").Visit} visit @param {Folds} folds
 */
function watchChildren(visit, folds) {
  /** @type {Map<string, {started: NonNullable<Step["execution"]>, history?: History}>} */
  const children = new Map();
  visit.poll(async () => {
    for (const [key, child] of children) {
      if (!folds.open.has(key) || child.history?.end) continue;
      const { namespace = visit.namespace, ...execution } = child.started;
      const page = await visit.call("GetWorkflowExecutionHistory", { namespace, execution, maximumPageSize: CHILD_EVENT_COUNT_MAX });
      child.history = new History();
      child.history.add(page.history?.events);
    }
  });
  /** @param {Step} step @param {string} key @returns {Child} */
  function childSteps({ kind, execution: started }, key) {
    if (kind !== "child" || !started) return null;
    if (!children.has(key)) {
      children.set(key, { started });
      refresh();
    }
    const { steps, events } = children.get(key)?.history ?? new History();
    return [timeline(steps, folds, { path: key, extras: childSteps }),
      events.length >= CHILD_EVENT_COUNT_MAX && link(runHref(started), "Open the child to see its remaining steps")];
  }
  return childSteps;
}

/**
 * Keeps a run up to date, and returns what gives its state.
 * @param {import("./visit.js").Visit} visit @param {Execution} execution @param {History} history
 * @param {PausedSteps} pausedSteps
 * @returns {() => RunState | "missing" | undefined}
 */
function watchRun(visit, execution, history, pausedSteps) {
  /** @type {Partial<RunState>} */
  const known = {};
  let isMissing = false;
  visit.poll(async () => {
    const answer = await visit.call("DescribeWorkflowExecution", { execution })
      .catch((error) => (!known.description && asCallError(error).code === Code.notFound ? undefined : Promise.reject(error)));
    isMissing = !answer;
    if (!answer) return;
    const info = answer.workflowExecutionInfo;
    execution.runId = info?.execution?.runId;
    if (!known.description) follow(visit, execution, history);
    known.description = answer;
    const runIds = [execution.runId ?? ""];
    known.wait = info?.closeTime ? undefined : (await visit.call("GetWaits", { runIds })).waits?.[0];
    await pausedSteps.load(info?.closeTime ? {} : answer);
    if (hasFailed(info)) known.failure = (await visit.call("GetFailures", { runIds })).failures?.[0];
  });
  return () => {
    const { description, wait } = known;
    const info = description?.workflowExecutionInfo;
    if (!description || !info) return isMissing ? "missing" : undefined;
    const { steps, resetPoints, events, end } = history;
    // The events of a pending task count in the length before they are stored.
    const isWhole = Boolean(end) || (!info.closeTime && events.length >= int(info.historyLength) - 2);
    const hasWorker = info.taskQueue !== FUNCTION_QUEUE && words(info.status, "STATUS") !== "paused" && !wait?.isStuck;
    const hasFault = hasFailed(info) || wait?.reason === "WAIT_REASON_WORKFLOW_TASK_FAILS";
    return { ...known, description, info, history, isWhole, subject: { run: execution, steps, resetPoints, hasWorker, hasFault } };
  };
}

/** @type {View} */
export function run(visit) {
  /** @type {Execution} */
  const execution = { workflowId: visit.parameter("id"), runId: visit.parameter("run") };
  visit.title = visit.parameter("id");
  const [history, folds] = [new History(), new Folds()];
  const pausedSteps = new PausedSteps(visit, execution);
  const currentState = watchRun(visit, execution, history, pausedSteps);
  const [childSteps, events] = [watchChildren(visit, folds), eventList(history)];
  /** @type {(() => Child) | undefined} */
  let missing;
  let search = "";
  let showsEvents = visit.parameter("show") === "events";

  /** @param {boolean} isEvents @param {string} label */
  const tab = (isEvents, label) => button(label, () => {
    showsEvents = isEvents;
    const address = href("run", { id: execution.workflowId, run: execution.runId, show: isEvents ? "events" : "" });
    window.history.replaceState(window.history.state, "", address);
  }, { "aria-pressed": String(showsEvents === isEvents) });

  /** @param {Event} event */
  function oninput({ target }) {
    search = /** @type {HTMLInputElement} */ (target).value;
    shared.draw();
  }

  return () => {
    const state = currentState();
    if (state === "missing") return shared.overview && (missing ??= missingRun(visit, execution))();
    if (!state) return null;
    const { subject, info, description, isWhole } = state;
    const searchLabel = `Find in ${showsEvents ? "events" : "steps"}`;
    /** @param {Step} step @param {string} key */
    const extras = (step, key) => [childSteps(step, key), h("div.buttons", activityButtons(execution, step.pending),
      isWhole && Boolean(step.taskEventId) && actionButton("Reset to here…", () => reset(subject, step.taskEventId)))];
    return [
      runHeader(state),
      pausedSteps.draw(),
      outcome(history),
      h("div.toolbar", h("div.chips", tab(false, "Timeline"), tab(true, "Events")),
        !isWhole && muted(`Loading ${count(history.events.length)} of ${plural(info.historyLength, "event")}…`),
        h("input", { type: "search", "aria-label": searchLabel, placeholder: `${searchLabel} and payloads`, oninput, value: search })),
      showsEvents ? events(folds, search) : timeline(history.steps, folds, { search, pending: description.pendingActivities, extras }),
      about(state),
    ];
  };
}
