// What the events and the description of a run add to a step of its timeline.
import { optionFacts } from "./activity-options.js";
import { h } from "./dom.js";
import { count, duration } from "./format.js";
import { attributesOf, failureOf, inputOf, metadataText, resultOf } from "./history.js";
import { objectHref } from "./object-ids.js";
import { code, dotted, facts, failure, id, link, muted, payloads, stamp, when } from "./parts.js";
import { causes, failureText, fieldsText, listText, streamText } from "./payloads.js";
import { href, runHref } from "./visit.js";

/** @param {{type?: string} | undefined} principal */
export const isImported = (principal) => principal?.type?.startsWith("imported:");

/** @param {Step} step @param {import("./history.js").History} history @param {PendingActivity} [pending] @returns {StepValues} */
export function valuesOf(step, history, pending) {
  const { id: eventId, endEventId, kind, workflowId, runUuid } = step;
  const [first, last, start] = [history.event(eventId), history.event(endEventId), history.starts.get(eventId)];
  const a = attributesOf(first);
  // Others have the name of a worker.
  const isRequested = /^(start|signal|request)$/.test(kind) || Boolean(first?.eventType?.match(/_(TERMINATED|ADMITTED)$/));
  const isOwn = kind !== "map" && !(kind === "end" && attributesOf(history.event(1)).workflowType?.name === "raftoral/map");
  return {
    first, pending,
    // The signal that grants a key brings the state.
    input: kind === "wait" ? undefined : inputOf(first),
    result: kind === "wait" ? inputOf(last) : isOwn ? resultOf(last) : undefined,
    failure: failureOf(last ?? (kind === "stall" ? first : undefined)),
    lastFailure: pending?.lastFailure ?? attributesOf(start).lastFailure,
    summary: kind === "start" || kind === "map" || kind === "wait" ? "" : metadataText(first?.userMetadata?.summary),
    stream: history.streamOf(step),
    worker: pending?.lastWorkerIdentity ?? (kind === "stall" ? a : attributesOf(start)).identity,
    sender: isRequested ? a.identity : (a.request ?? a.acceptedRequest)?.meta?.identity,
    principal: isRequested ? first?.principal : undefined,
    run: workflowId ? { workflowId, runId: runUuid, namespace: a.namespace } : (start ?? last)?.links?.[0].workflowEvent,
  };
}

/** @param {Step} step @param {StepValues} values */
export const searchText = (step, { summary, input, result, failure: failed, lastFailure }) =>
  [step.title, step.status, step.note, step.result, step.failure, step.workflowId, summary, listText(input), listText(result),
    ...causes(failed ?? lastFailure).map(failureText)].join("\n").toLowerCase();

/** @param {Step} step @param {StepValues} values */
export function stepFacts(step, values) {
  const { began, attempt = 1, objectClass, objectKey: key } = step;
  const { first, pending, run, principal } = values;
  const a = attributesOf(first);
  const { taskQueue, startToCloseTimeout, scheduleToCloseTimeout, scheduleToStartTimeout, heartbeatTimeout, retryPolicy } = a;
  const options = pending?.activityOptions ??
    { taskQueue, startToCloseTimeout, scheduleToCloseTimeout, scheduleToStartTimeout, heartbeatTimeout, retryPolicy };
  const queue = step.kind !== "start" && options.taskQueue?.name;
  const isActivity = step.kind === "step" && Boolean(a.activityType ?? pending);
  return facts({
    Run: run && id(step.kind === "child" || step.kind === "operation" ? run.workflowId : step.title.replace(/^(send .* to|cancel) /, ""),
      runHref(run)),
    Object: key && id(`${objectClass}(${JSON.stringify(key)})`, objectHref({ objectClass, key })),
    Items: step.map?.query && link(href("workflows", { q: step.map.query }), "List all items"),
    Summary: values.summary,
    Input: payloads(values.input),
    Stream: values.stream && code(streamText(values.stream)),
    [step.kind === "wait" && a.signalName ? "State" : "Result"]: payloads(values.result),
    Failure: failure(values.failure) || (!values.lastFailure && code(step.failure)),
    "Last failure": !values.failure && failure(values.lastFailure),
    Heartbeat: pending?.lastHeartbeatTime && [when(pending.lastHeartbeatTime), payloads(pending.heartbeatDetails)],
    Change: step.kind === "marker" && code(fieldsText(a.searchAttributes?.indexedFields ?? a.upsertedMemo?.fields)),
    Note: step.note,
    Paused: pending?.pauseInfo && dotted(when(pending.pauseInfo.pauseTime), pending.pauseInfo.manual?.reason),
    "Activity id": step.activityId && h("code", step.activityId),
    Attempt: attempt > 1 && count(attempt),
    ...(isActivity && optionFacts(options)),
    "Task queue": queue && [queue, isActivity && began !== undefined && attempt === 1 && muted(`, waited ${duration(began - step.start)}`)],
    Worker: values.worker,
    From: values.sender,
    [isImported(principal) ? "Claimed by the import" : "Authenticated as"]: principal && [principal.name, muted(` (${principal.type})`)],
    Time: [stamp(step.start), step.id > 0 && muted(`, event ${step.id}`)],
  });
}
