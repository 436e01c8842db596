// One run: why it waits, its input and outcome, and what it did.
import * as actions from "./actions.js";
import { call, Code, FUNCTION_QUEUE } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./dom.js";
import { bytes, capital, count, duration, int, moment, now, plural, quote, words } from "./format.js";
import { button, code, dotted, empty, explanation, facts, failure, id, link, muted, name, payloads, runState, when } from "./parts.js";
import { fieldsText, listText, payloadText } from "./payloads.js";
import { attributesOf, History } from "./steps.js";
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
 * In the form that `temporal workflow show --output json` has, and replayers read.
 * @param {Execution} run @param {History} history
 */
function download(run, { events }) {
  const anchor = document.createElement("a");
  anchor.href = URL.createObjectURL(new Blob([JSON.stringify({ events }, null, 1)], { type: "application/json" }));
  anchor.download = `${run.workflowId}.json`;
  anchor.click();
  setTimeout(() => URL.revokeObjectURL(anchor.href), 60000);
}

/** @param {History} history @param {Folds} folds */
function eventList({ events }, folds) {
  /** @param {string} _ @param {any} value */
  const decoded = (_, value) => (typeof value?.metadata?.encoding === "string" ? payloadText(value) : value);
  return h("ol.steps.events", folds.edges("events", events, (event) => [folds.row(`event ${event.eventId}`,
    [muted(event.eventId), h("span.name", capital(words(event.eventType, "TYPE"))), muted(event.eventTime)],
    () => code(JSON.stringify({ ...attributesOf(event), principal: event.principal }, decoded, 2)))]));
}

/** @param {Execution} run @param {PendingActivity | undefined} activity */
function activityButtons(run, activity) {
  const verbs = !activity ? [] : activity.paused ? ["Unpause"] : int(activity.attempt) > 1 ? ["Retry now", "Pause"] : ["Pause"];
  return activity && verbs.map((verb) => actionButton(verb, () => actions.controlActivity(verb, run, activity)));
}

/** @param {Wait} wait @param {Child} buttons */
function waitNotice(wait, buttons) {
  const child = wait.stuckChildren?.[0];
  return h("div.notice", { class: (wait.isStuck || child) && "stuck" },
    h("div", explanation(wait.isStuck ? wait.summary : `Waiting for ${wait.summary}`), wait.remedy && h("p", wait.remedy),
      child && h("p", "The child ", id(child.workflowId, runHref(child)), ` is stuck: ${child.summary}`),
      h("p.meta", dotted(
        wait.sinceMilliseconds && ["for ", when(wait.sinceMilliseconds, true)],
        int(wait.attempt) > 1 && `attempt ${count(wait.attempt)}`,
        int(wait.untilMilliseconds) > now() && [int(wait.attempt) > 1 ? "the next one " : "ends ", when(wait.untilMilliseconds)],
        wait.isStuck && wait.query && link(href("workflows", { q: wait.query }), "all with this problem")))),
    h("div.buttons", buttons));
}

/**
 * The runs that this one is related to.
 * @param {RunInfo} info @param {Description} description @param {History} history
 */
function relatives({ execution, parentExecution }, { workflowExtendedInfo }, { events, end }) {
  const first = attributesOf(events[0] ?? {});
  const last = attributesOf((end && events.at(-1)) ?? {});
  /** @param {string} label @param {string | undefined} runId */
  const other = (label, runId) => runId && runId !== execution?.runId && link(runHref({ ...execution, runId }), label);
  return [
    parentExecution && ["child of ", id(parentExecution.workflowId, runHref(parentExecution))],
    int(first.attempt) > 1 && `attempt ${first.attempt}`,
    other("previous run", first.continuedExecutionRunId),
    other("run before the reset", first.originalExecutionRunId),
    other("next run", last.newExecutionRunId ?? workflowExtendedInfo?.resetRunId),
    link(href("workflows", { q: `WorkflowId = ${quote(execution?.workflowId)}` }), "all runs"),
  ];
}

/** @type {View} */
export function run(visit) {
  /** @type {Execution} */
  const execution = { workflowId: visit.parameter("id"), runId: visit.parameter("run") };
  visit.title = visit.parameter("id");
  const history = new History();
  const folds = new Folds();
  /**
   * Those that the user has opened, by the key of their row.
   * @type {Map<string, {execution: Execution, history?: History}>}
   */
  const children = new Map();
  /** @type {Description | undefined} */
  let description;
  /** @type {Wait | undefined} */
  let wait;
  let search = "";
  let showsEvents = visit.parameter("show") === "events";

  visit.poll(async () => {
    const answer = await visit.call("DescribeWorkflowExecution", { execution });
    execution.runId = answer.workflowExecutionInfo?.execution?.runId;
    if (!description) follow(visit, execution, history);
    description = answer;
    const isOver = answer.workflowExecutionInfo?.closeTime;
    wait = isOver ? undefined : (await visit.call("GetWaits", { runIds: [execution.runId] })).waits?.[0];
  });
  visit.poll(async () => {
    for (const [key, child] of children) {
      if (!folds.open.has(key) || child.history?.end) continue;
      const request = { execution: child.execution, maximumPageSize: CHILD_EVENT_COUNT_MAX };
      const page = await visit.call("GetWorkflowExecutionHistory", request);
      child.history = new History();
      child.history.add(page.history?.events);
    }
  });

  /** @param {Step} step @param {string} key @returns {Child} */
  function childSteps({ kind, execution: started }, key) {
    if (kind !== "child" || !started) return null;
    if (!children.has(key)) {
      children.set(key, { execution: started });
      refresh();
    }
    const { steps, events } = children.get(key)?.history ?? new History();
    return [timeline(steps, folds, { path: key, extras: childSteps }),
      events.length >= CHILD_EVENT_COUNT_MAX && link(runHref(started), "Open the child for its further steps")];
  }

  /** @param {boolean} isEvents @param {string} label */
  const tab = (isEvents, label) => button(label, () => {
    showsEvents = isEvents;
    window.history.replaceState(null, "", href("run", { id: execution.workflowId, run: execution.runId, show: isEvents ? "events" : "" }));
  }, { "aria-pressed": String(showsEvents === isEvents) });

  /** @param {Event} event */
  function oninput({ target }) {
    search = /** @type {HTMLInputElement} */ (target).value;
    shared.draw();
  }

  return () => {
    const info = description?.workflowExecutionInfo;
    if (!description || !info) {
      return visit.error?.code === Code.notFound &&
        empty("There is no such run", link(href("workflows", { q: execution.workflowId }), "Find workflows with this id"));
    }
    const { steps, resetPoints, events, end } = history;
    const [isOpen, isSwift] = [!info.closeTime, info.taskQueue === FUNCTION_QUEUE];
    const isPaused = words(info.status, "STATUS") === "paused";
    // The events of a pending task count in the length before they are stored.
    const isWhole = Boolean(end) || (isOpen && events.length >= int(info.historyLength) - 2);
    const subject = { run: execution, steps, resetPoints, hasWorker: !isSwift && !isPaused && !wait?.isStuck };
    const pending = description.pendingActivities ?? [];
    const input = steps[0]?.input;
    const isPlain = input?.payloads?.every((payload) => payload.metadata?.encoding === btoa("json/plain"));
    /** @param {Step} step @param {string} key */
    const extras = (step, key) => [childSteps(step, key), h("div.buttons", activityButtons(execution, step.pending),
      isWhole && Boolean(step.taskEventId) && actionButton("Reset to here…", () => actions.reset(subject, step.taskEventId)))];
    return [
      h("div.heading", h("div.title", h("h1.id", execution.workflowId), runState(info.status, wait)), h("div.buttons",
        isOpen && [actionButton("Signal", () => actions.signal(subject)), actionButton("Update", () => actions.update(subject))],
        button("Query", () => actions.query(subject)),
        isOpen && !isSwift && actionButton(`${isPaused ? "Unpause" : "Pause"} workflow`, () => actions.togglePause(subject, isPaused)),
        isWhole && resetPoints.length > 0 && actionButton("Reset…", () => actions.reset(subject)),
        isOpen ? ["cancel", "terminate"].map((verb) =>
          actionButton(capital(verb), () => (verb === "cancel" ? actions.cancel : actions.terminate)(subject)))
          : actionButton("Start again…", () =>
            actions.start({ type: info.type?.name, queue: info.taskQueue, input: isPlain ? input : undefined })))),
      h("p.meta", dotted(
        name(info.type?.name, href("workflows", { q: `WorkflowType = ${quote(info.type?.name)}` })),
        isSwift ? "Swift" : ["queue ", name(info.taskQueue, href("queues", { name: info.taskQueue }))],
        ["started ", when(info.startTime)],
        !isOpen && `took ${duration(moment(info.closeTime) - moment(info.startTime))}`,
        isOpen && description.workflowExtendedInfo?.cancelRequested && "asked to cancel",
        ...relatives(info, description, history))),
      isOpen && wait && waitNotice(wait, activityButtons(execution, pending.find((found) => found.activityId === wait?.activityId))),
      (input || end) && h("div.outcome", facts({
        Input: payloads(input),
        Result: listText(end?.result) && payloads(end?.result),
        Failure: failure(end?.failure),
        Reason: end?.note && code(end.note),
      })),
      h("div.toolbar", h("div.chips", tab(false, "Time line"), tab(true, "Events")),
        !isWhole && muted(`Loading ${count(events.length)} of ${plural(info.historyLength, "event")}…`),
        !showsEvents && h("input", {
          type: "search", "aria-label": "Find in steps", placeholder: "Find in steps and payloads", oninput, value: search,
        })),
      showsEvents ? eventList(history, folds) : timeline(steps, folds, { search, pending, extras }),
      h("div.about", facts({
        "Run id": id(execution.runId),
        History: [`${plural(info.historyLength, "event")}, ${bytes(info.historySizeBytes)} `,
          isWhole && button("Download", () => download(execution, history), { class: "plain" }),
          isOpen && !isSwift && !isPaused && button("Call stack", () => actions.callStack(subject), { class: "plain" })],
        Memo: code(fieldsText(info.memo?.fields)),
        "Search attributes": code(fieldsText(info.searchAttributes?.indexedFields)),
      })),
    ];
  };
}
