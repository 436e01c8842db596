// The events of a history, each with a summary of one line.
import { h } from "./dom.js";
import { capital, clip, int, words } from "./format.js";
import { code, muted } from "./parts.js";
import { failureText, listText, payloadText } from "./payloads.js";
import { attributesOf, mainFailure } from "./steps.js";

/** @param {HistoryEvent} event */
const title = (event) => capital(words(event.eventType, "TYPE"));

/** @param {string} _ @param {any} value */
const decoded = (_, value) => (typeof value?.metadata?.encoding === "string" ? payloadText(value) : value);

/** @param {HistoryEvent} event */
const content = (event) => ({ ...attributesOf(event), userMetadata: event.userMetadata, links: event.links, principal: event.principal });

/** @param {unknown} value @param {string} text in lower case @returns {boolean} */
function contains(value, text) {
  const plain = decoded("", value) ?? "";
  return typeof plain === "object" ? Object.values(plain).some((part) => contains(part, text)) : String(plain).toLowerCase().includes(text);
}

/** @param {HistoryEvent} event @param {Step | undefined} step the step that it belongs to */
function summary(event, step) {
  const a = attributesOf(event);
  const name = step && !/^(start|end|task|request)$/.test(step.kind) ? step.name : a.workflowType?.name;
  const failure = mainFailure(a.failure ?? a.outcome?.failure);
  const isFirst = step?.id === int(event.eventId);
  const input = isFirst && listText(step.input);
  const result = (step?.endEventId ?? step?.id) === int(event.eventId) && listText(step?.result);
  const detail = (failure && failureText(failure)) || (result && `→ ${result}`) || input || (isFirst && step.note) ||
    (a.identity && `by ${a.identity}`) || (a.taskQueue && `in queue ${a.taskQueue.normalName || a.taskQueue.name}`);
  return [name && h("span.result", clip(name, 80), " "), int(a.attempt) > 1 && `attempt ${a.attempt} `,
    h("span", { class: failure && "failed" }, clip(detail || "", 200))];
}

/** Returns what draws the list. It keeps the matches of a search, because the view is drawn every second. */
export function eventList(/** @type {import("./steps.js").History} */ history) {
  let found = { text: "", searchedCount: 0, events: /** @type {HistoryEvent[]} */ ([]) };
  const stepOf = (/** @type {HistoryEvent} */ event) => history.stepsByEvent.get(int(event.eventId));

  /** @param {string} text */
  function matches(text) {
    if (found.text !== text) found = { text, searchedCount: 0, events: [] };
    for (const event of history.events.slice(found.searchedCount)) {
      const names = [title(event), title(event).replaceAll(" ", ""), stepOf(event)?.name];
      if (event.eventId === text || contains([names, content(event)], text)) found.events.push(event);
    }
    found.searchedCount = history.events.length;
    return found.events;
  }

  /** @param {import("./timeline.js").Folds} folds @param {string} search */
  return (folds, search) => {
    const events = search ? matches(search.toLowerCase()) : history.events;
    if (search && !events.length) return h("p.muted", "No event contains this text.");
    return h("ol.steps.events", folds.edges("events", events, (event) => [folds.row(`event ${event.eventId}`,
      [muted(event.eventId), h("span.name", title(event)), h("span.preview", summary(event, stepOf(event))), muted(event.eventTime)],
      () => code(JSON.stringify(content(event), decoded, 2)))]));
  };
}
