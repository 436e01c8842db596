// The steps of a run as rows with bars. Only the first and last rows of a long list exist.
import { h } from "./dom.js";
import { clip, count, duration, moment, now, plural } from "./format.js";
import { button, code, facts, failure, id, muted, payloads, state, when } from "./parts.js";
import { causes, failureText, listText } from "./payloads.js";
import { fold } from "./steps.js";
import { runHref } from "./visit.js";

const EDGE_ROW_COUNT = 50;
const FURTHER_ROW_COUNT = 200;
/** @type {Record<Tone, string>} */
const TONE_WORDS = { open: "open", done: "done", failed: "failed", stuck: "failing", ended: "ended", message: "received", note: "" };

/**
 * Places times from 0 to 1. Gaps that dwarf all smaller ones together are shortened, so that a timer of a month leaves room
 * for the steps around it.
 * @param {number[]} moments
 */
function axis(moments) {
  const times = [...new Set(moments)].sort((a, b) => a - b);
  const gaps = times.slice(1).map((time, at) => time - times[at]);
  let widthMax = Infinity;
  let sum = 0;
  for (const gap of [...gaps].sort((a, b) => a - b)) {
    if (sum > 0 && gap > 2000 && gap > 5 * sum) {
      widthMax = Math.max(100, 2 * sum);
      break;
    }
    sum += gap;
  }
  const offsets = [0];
  gaps.forEach((gap, at) => offsets.push(offsets[at] + Math.min(gap, widthMax)));
  const total = offsets[gaps.length] || 1;
  const places = new Map(times.map((time, at) => [time, offsets[at] / total]));
  const cuts = gaps.flatMap((gap, at) => (gap > widthMax ? [{ gap, at: (offsets[at] + widthMax / 2) / total }] : []));
  return { place: (/** @type {number} */ time) => places.get(time) ?? 0, cuts, length: times[gaps.length] - times[0] };
}

/** @param {Step} step */
const searchText = (step) => [step.name, step.note, step.execution?.workflowId, listText(step.input), listText(step.result),
  ...causes(step.failure).map(failureText)].join("\n").toLowerCase();

/**
 * One step that stands for all of a fold.
 * @param {Fold} folded @returns {Step}
 */
function summarize({ steps, period }) {
  const [first] = steps;
  const names = steps.slice(0, period).map(({ name }, at) => (name === steps[at + period].name ? name : name.replace(/\d+/g, "#")));
  const [failed, open] = ["failed", "open"].map((tone) => steps.filter((step) => step.tone === tone).length);
  return {
    id: first.id, kind: period === 1 ? first.kind : "loop", name: names.join(", "), times: Math.ceil(steps.length / period),
    tone: open ? "open" : failed ? "failed" : first.tone, start: first.start,
    end: open ? undefined : steps.reduce((last, step) => Math.max(last, step.end ?? 0), 0),
    note: [failed && `${count(failed)} failed`, open && `${count(open)} open`].filter(Boolean).join(", "),
  };
}

/** Which rows are open, and how many are shown. */
export class Folds {
  constructor() {
    /** @type {Set<string>} */
    this.open = new Set();
    /** @type {Map<string, number>} */
    this.further = new Map();
  }

  /** @param {string} key */
  toggle(key) {
    if (!this.open.delete(key)) this.open.add(key);
  }

  /** @template Item, Row @param {string} key @param {Item[]} items @param {(item: Item) => Row[]} rows @returns {(Row | Tag)[]} */
  edges(key, items, rows) {
    const head = EDGE_ROW_COUNT + (this.further.get(key) ?? 0);
    const hidden = items.length - head - EDGE_ROW_COUNT;
    if (hidden <= 0) return items.flatMap(rows);
    const more = button(`Show ${Math.min(hidden, FURTHER_ROW_COUNT)} of ${count(hidden)} more`,
      () => this.further.set(key, head - EDGE_ROW_COUNT + FURTHER_ROW_COUNT), { class: "plain" });
    return [...items.slice(0, head).flatMap(rows), h("li.more", { key }, more), ...items.slice(-EDGE_ROW_COUNT).flatMap(rows)];
  }

  /**
   * A row that opens.
   * @param {string} key @param {Child} line @param {() => Child} details @param {string} [kind]
   */
  row(key, line, details, kind) {
    const isOpen = this.open.has(key);
    const shown = isOpen && details();
    return h("li", { key, class: kind },
      h("div.step", button(line, () => this.toggle(key), { "aria-expanded": String(isOpen) })), shown && h("div.details", shown));
  }
}

/**
 * Adds what only the description of a run knows.
 * @param {Step} step @param {PendingActivity | undefined} pending @returns {Step}
 */
function withProgress(step, pending) {
  if (!pending) return step;
  const { attempt = 1, lastFailure, paused } = pending;
  const isStarted = pending.state !== "PENDING_ACTIVITY_STATE_SCHEDULED" && pending.state !== "PENDING_ACTIVITY_STATE_PAUSED";
  return { ...step, pending, attempt, lastFailure, tone: lastFailure && !paused ? "stuck" : "open", worker: pending.lastWorkerIdentity,
    began: (isStarted && moment(pending.lastStartedTime)) || undefined,
    note: paused ? "paused" : isStarted ? step.note : `waits for ${attempt > 1 ? "its next attempt" : "a worker"}` };
}

/** @param {Step} step */
function preview(step) {
  const failed = step.failure ?? (step.tone === "stuck" ? step.lastFailure : undefined);
  if (failed) return h("span", { class: step.tone }, clip(failureText(causes(failed).at(-1)), 200));
  if (step.length && !step.end) return ["fires ", when(step.start + step.length)];
  const [input, result] = [step.input, step.result].map((list) => clip(listText(list), 120));
  const by = step.principal?.name && muted(`by ${clip(step.principal.name, 40)}${step.note || input ? " · " : ""}`);
  if (step.note && (step.tone !== "done" || !result)) return [by, clip(step.note, 200)];
  return [by, h("code", input, result && result !== "null" && [input && " ", "→ ", h("span.result", result)])];
}

/** @param {Step} step @param {(time: number) => number} place @param {number} time now */
function bar({ kind, tone, start, began, end, attempt = 1, times }, place, time) {
  /** @param {string} part @param {number} from @param {number} to */
  const piece = (part, from, to) => h("i", { class: part, "--from": place(from), "--to": place(to) });
  const last = end ?? time;
  const waited = kind === "activity" && !times ? (began ?? last) : start;
  return h("span.track", { class: tone }, waited > start && piece(attempt > 1 ? "retries" : "queued", start, waited),
    (waited < last || waited === start || began !== undefined) &&
      piece(start === last ? "point" : kind === "timer" ? "timer" : "work", waited, last));
}

/** @param {Step} step */
function stepFacts(step) {
  const { pending, began, attempt = 1 } = step;
  return facts({
    Workflow: step.execution && id(step.execution.workflowId, runHref(step.execution)),
    Input: payloads(step.input),
    Result: payloads(step.result),
    Failure: failure(step.failure),
    "Last failure": !step.failure && failure(step.lastFailure),
    Heartbeat: pending?.lastHeartbeatTime && [when(pending.lastHeartbeatTime), payloads(pending.heartbeatDetails)],
    Note: step.kind === "change" ? code(step.note) : step.note,
    Attempt: attempt > 1 && count(attempt) + (pending?.maximumAttempts ? ` of ${count(pending.maximumAttempts)}` : ""),
    "Task queue": step.queue && [step.queue, began !== undefined && attempt === 1 && muted(`, waited ${duration(began - step.start)}`)],
    Worker: step.worker,
    From: step.caller,
    "Authenticated as": step.principal && [step.principal.name, muted(` (${step.principal.type})`)],
    Time: [new Date(step.start).toISOString(), muted(`, event ${step.id}`)],
  });
}

/**
 * @param {Step[]} all @param {Folds} folds
 * @param {{path?: string, search?: string, pending?: PendingActivity[], extras: (step: Step, key: string) => Child}} options
 *   `path` sets the rows of a child apart; `extras` adds to the details of a step
 */
export function timeline(all, folds, { path = "", search = "", pending = [], extras }) {
  const time = now();
  const progress = new Map(pending.map((activity) => [activity.activityId, activity]));
  const steps = search ? all.filter((step) => searchText(step).includes(search.toLowerCase())) : all;
  /** @param {Step} step @param {boolean} isMember */
  const entry = (step, isMember) => ({ key: `${path}/${step.id}`, isMember, isFold: false,
    step: step.end ? step : withProgress(step, progress.get(step.activityId)) });
  const entries = folds.edges(path, search ? steps.map((step) => ({ period: 1, steps: [step] })) : fold(steps), (folded) => {
    if (folded.steps.length === 1) return [entry(folded.steps[0], false)];
    const key = `${path}/${folded.steps[0].id}+`;
    // A closed fold still shows some of the steps that need attention.
    const members = folds.open.has(key) ? folded.steps
      : ["failed", "open"].flatMap((tone) => folded.steps.filter((step) => step.tone === tone).slice(0, 3)).sort((a, b) => a.id - b.id);
    return [{ key, isMember: false, isFold: true, step: summarize(folded) }, ...folds.edges(key, members, (step) => [entry(step, true)])];
  });
  if (!entries.length) return h("p.muted", search ? "No step has this text." : "Loading…");
  const shown = entries.flatMap((found) => ("step" in found ? [found.step] : []));
  const { place, cuts, length } = axis(shown.flatMap(({ start, began, end }) => [start, began ?? start, end ?? time]));
  return h("ol.steps",
    h("li.axis", muted(plural(steps.length, "step")), h("span.track", cuts.slice(0, 4).map(({ gap, at }) =>
      h("span", { "--from": at, title: "This time is shortened." }, `// ${duration(gap)}`))), h("span.took", duration(length))),
    entries.map((found) => {
      if (!("step" in found)) return found;
      const { key, step, isMember, isFold } = found;
      const { attempt = 1, times, kind, name, tone } = step;
      const took = (step.end ?? time) - step.start;
      return folds.row(key, [
        h("span.label", state(tone, h("span.unspoken", TONE_WORDS[tone])), h("span.name", { title: name }, name),
          times ? h("strong", `×${count(times)}`) : attempt > 1 && muted(`attempt ${count(attempt)}`),
          !/^(start|end|task|activity|step)$/.test(kind) && kind !== name && h("span.kind", kind)),
        h("span.preview", preview(step)), bar(step, place, time), h("span.took", took > 0 && duration(took)),
      ], () => !isFold && [stepFacts(step), extras(step, key)], isMember ? "member" : "");
    }));
}
