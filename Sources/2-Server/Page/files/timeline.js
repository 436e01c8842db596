// The steps of a run as rows with bars. Only the first and last rows of a long list exist.
import { optionFacts } from "./activity-options.js";
import { axis, grid } from "./axis.js";
import { h } from "./dom.js";
import { clip, count, duration, moment, now, plural, span } from "./format.js";
import { button, code, dotted, facts, failure, id, muted, payloads, stamp, state, when } from "./parts.js";
import { causes, failureText, listText, streamText } from "./payloads.js";
import { fold, mainFailure, metadataText } from "./steps.js";
import { runHref } from "./visit.js";

/** @param {{type?: string} | undefined} principal */
const isImported = (principal) => principal?.type?.startsWith("imported:");

const EDGE_ROW_COUNT = 50;
const FURTHER_ROW_COUNT = 200;
/** @type {Record<Tone, string>} */
const TONE_WORDS = { open: "open", done: "done", failed: "failed", stuck: "failing", ended: "ended", message: "received", note: "" };
const LEGEND = { queued: "queue time", work: "execution time", retries: "earlier attempts", timer: "timer", cut: "long wait, shortened" };

/** @param {Step} step */
const searchText = (step) => [step.name, step.note, metadataText(step.summary), step.childId, step.execution?.workflowId,
  listText(step.input), listText(step.result), ...causes(step.failure ?? step.lastFailure).map(failureText)].join("\n").toLowerCase();

/** @param {PendingActivity} activity */
const isRunning = ({ state: found }) => found !== "PENDING_ACTIVITY_STATE_SCHEDULED" && found !== "PENDING_ACTIVITY_STATE_PAUSED";

/**
 * It has used up its attempts, and is paused until an operator answers.
 * @param {PendingActivity} activity
 */
export const awaitsAnswer = ({ pauseInfo }) => pauseInfo?.manual?.identity === "raftoral/attempts-used-up";

/**
 * "attempt 2 of 5", and the timeouts that apply to an open activity.
 * @param {PendingActivity} activity @returns {Child[]}
 */
export function activityLimits(activity) {
  const { attempt = 1, maximumAttempts, activityOptions, lastStartedTime, expirationTime } = activity;
  const timeout = span(activityOptions?.startToCloseTimeout);
  // The numbers of the attempts continue after a paused step is retried.
  const limit = !maximumAttempts ? " of unlimited" : attempt > maximumAttempts ? "" : ` of ${count(maximumAttempts)}`;
  return [
    awaitsAnswer(activity) ? `paused after ${plural(attempt, "attempt")}` : `attempt ${count(attempt)}${limit}`,
    timeout > 0 && [`timeout ${duration(timeout)}`,
      isRunning(activity) && ` (${duration(moment(lastStartedTime) + timeout - now())} left)`],
    moment(expirationTime) > now() && ["gives up ", when(expirationTime)],
  ];
}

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
  const isStarted = isRunning(pending);
  const isStuck = lastFailure && (!paused || awaitsAnswer(pending));
  return { ...step, pending, attempt, lastFailure, tone: isStuck ? "stuck" : "open", worker: pending.lastWorkerIdentity,
    options: pending.activityOptions ?? step.options, queue: pending.activityOptions?.taskQueue?.name ?? step.queue,
    began: (isStarted && moment(pending.lastStartedTime)) || undefined,
    note: paused ? "paused" : isStarted ? step.note : `waiting for ${attempt > 1 ? "its next attempt" : "a worker"}` };
}

/** @param {Step} step */
function preview(step) {
  const failed = step.failure ?? (step.tone === "stuck" ? step.lastFailure : undefined);
  if (failed) return h("span", { class: step.tone }, clip(failureText(mainFailure(failed)), 200));
  if (step.stream && !step.end) return h("code", streamText(step.stream, 120));
  if (step.length && !step.end) return ["fires ", when(step.start + step.length)];
  const [input, result] = [step.input, step.result].map((list) => clip(listText(list), 120));
  const doubt = isImported(step.principal) ? " (imported)" : "";
  const by = step.principal?.name && muted(`by ${clip(step.principal.name, 40)}${doubt}${step.note || input ? " · " : ""}`);
  if (step.note && (step.tone !== "done" || !result)) return [by, clip(step.note, 200)];
  return [by, h("code", input, result && result !== "null" && [input && " ", "→ ", h("span.result", result)])];
}

/**
 * The parts of a step's bar.
 * @param {Step} step @param {number} time now
 */
function pieces({ kind, start, began, end, attempt = 1, times }, time) {
  const last = end ?? time;
  const waited = kind === "activity" && !times ? (began ?? last) : start;
  const parts = waited > start ? [{ part: attempt > 1 ? "retries" : "queued", from: start, to: waited }] : [];
  if (waited < last || waited === start || began !== undefined) {
    parts.push({ part: start === last ? "point" : kind === "timer" ? "timer" : "work", from: waited, to: last });
  }
  return parts;
}

/** @param {Step} step @param {(time: number) => number} position @param {number} time now */
function line(step, position, time) {
  const { attempt = 1, times, kind, name, tone, pending, childId } = step;
  const took = (step.end ?? time) - step.start;
  const summary = metadataText(step.summary);
  return [
    h("span.label", state(tone, h("span.unspoken", TONE_WORDS[tone])), h("span.name", { title: name }, name),
      times ? h("strong", `×${count(times)}`) : !pending && attempt > 1 && muted(`attempt ${count(attempt)}`),
      !/^(start|end|task|activity|step)$/.test(kind) && kind !== name && h("span.kind", kind)),
    h("span.preview", (childId || summary) && h("span.caption.result", childId && h("code", childId, " "), clip(summary, 200)),
      preview(step), pending && h("span.caption.meta", dotted(...activityLimits(pending)))),
    h("span.track", { class: tone },
      pieces(step, time).map(({ part, from, to }) => h("i", { class: part, "--from": position(from), "--to": position(to) }))),
    h("span.took", took > 0 && duration(took)),
  ];
}

/** @param {string[]} parts those that the bars have */
const legend = (parts) => h("li.legend", { "aria-hidden": "true" }, Object.entries(LEGEND).map(([part, text]) =>
  parts.includes(part) && h("span", h("span.track", h("i", { class: part })), text)));

/** @param {Step} step */
function stepFacts(step) {
  const { pending, began, attempt = 1 } = step;
  return facts({
    Workflow: step.execution && id(step.execution.workflowId, runHref(step.execution)),
    Summary: metadataText(step.summary),
    Input: payloads(step.input),
    Stream: step.stream && code(streamText(step.stream)),
    Result: payloads(step.result),
    Failure: failure(step.failure),
    "Last failure": !step.failure && failure(step.lastFailure),
    Heartbeat: pending?.lastHeartbeatTime && [when(pending.lastHeartbeatTime), payloads(pending.heartbeatDetails)],
    Note: step.kind === "change" ? code(step.note) : step.note,
    Paused: pending?.pauseInfo && dotted(when(pending.pauseInfo.pauseTime), pending.pauseInfo.manual?.reason),
    "Activity id": step.activityId && h("code", step.activityId),
    Attempt: attempt > 1 && count(attempt),
    ...(step.options && optionFacts(step.options)),
    "Task queue": step.queue && [step.queue, began !== undefined && attempt === 1 && muted(`, waited ${duration(began - step.start)}`)],
    Worker: step.worker,
    From: step.caller,
    [isImported(step.principal) ? "Claimed by the import" : "Authenticated as"]:
      step.principal && [step.principal.name, muted(` (${step.principal.type})`)],
    Time: [stamp(step.start), muted(`, event ${step.id}`)],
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
  const current = (/** @type {Step} */ step) => (step.end ? step : withProgress(step, progress.get(step.activityId)));
  const steps = search ? all.filter((step) => searchText(current(step)).includes(search.toLowerCase())) : all;
  /** @param {Step} step @param {boolean} isMember */
  const entry = (step, isMember) => ({ key: `${path}/${step.id}`, isMember, isFold: false, step: current(step) });
  const entries = folds.edges(path, search ? steps.map((step) => ({ period: 1, steps: [step] })) : fold(steps), (folded) => {
    if (folded.steps.length === 1) return [entry(folded.steps[0], false)];
    const key = `${path}/${folded.steps[0].id}+`;
    // A closed fold still shows some of the steps that need attention.
    const members = folds.open.has(key) ? folded.steps
      : ["failed", "open"].flatMap((tone) => folded.steps.filter((step) => step.tone === tone).slice(0, 3)).sort((a, b) => a.id - b.id);
    return [{ key, isMember: false, isFold: true, step: summarize(folded) }, ...folds.edges(key, members, (step) => [entry(step, true)])];
  });
  if (!entries.length) return h("p.muted", search ? "No step contains this text." : "Loading…");
  const bars = entries.flatMap((found) => ("step" in found ? pieces(found.step, time) : []));
  const scale = axis([all[0].start, ...(path || all.at(-1)?.kind === "end" ? [] : [time]), ...bars.flatMap(({ from, to }) => [from, to])]);
  return h("ol.steps", { "--grid": grid(scale) },
    h("li.axis", muted(plural(steps.length, "step")), h("span.since", "Time since the start"),
      h("span.ticks", scale.ticks.map(({ at, text }) => h("span", { "--from": at }, text))), h("span.took", "Duration")),
    entries.map((found) => {
      if (!("step" in found)) return found;
      const { key, step, isMember, isFold } = found;
      return folds.row(key, line(step, scale.position, time), () => !isFold && [stepFacts(step), extras(step, key)],
        isMember ? "member" : "");
    }),
    !path && legend([...bars.map(({ part }) => part), ...scale.cuts.map(() => "cut")]));
}
