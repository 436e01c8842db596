// The time axis of a timeline: where a moment lies, the ticks, and the long waits that are drawn shorter.
import { count } from "./format.js";

const [SECOND, MINUTE, HOUR, DAY] = [1000, 60000, 3600000, 86400000];
const TICK_STEPS = [
  1, 2, 5, 10, 20, 50, 100, 200, 500,
  ...[SECOND, MINUTE].flatMap((unit) => [1, 2, 5, 10, 15, 30].map((times) => times * unit)),
  ...[1, 2, 3, 6, 12].map((times) => times * HOUR),
  ...[1, 2, 5, 10, 20, 50, 100, 200, 500].map((times) => times * DAY),
];
/** The share of the width that keeps two labels apart on a phone. */
const TICK_DISTANCE_MIN = 0.17;

/**
 * The time since the start, in at most two units: "1m 30s".
 * @param {number} milliseconds
 */
function label(milliseconds) {
  if (milliseconds < SECOND) return milliseconds ? `${milliseconds}ms` : "0";
  if (milliseconds < MINUTE) return `${count(milliseconds / SECOND)}s`;
  const units = [DAY, HOUR, MINUTE, SECOND];
  const at = units.findIndex((unit) => unit <= milliseconds);
  const rest = Math.floor((milliseconds % units[at]) / units[at + 1]);
  return `${Math.floor(milliseconds / units[at])}${"dhm"[at]}${rest ? ` ${rest}${"hms"[at]}` : ""}`;
}

/**
 * Gaps that dwarf all smaller ones together are limited to this width, so that a timer of a month leaves room for the
 * steps around it.
 * @param {number[]} gaps
 */
function gapWidthMax(gaps) {
  let sum = 0;
  for (const gap of [...gaps].sort((a, b) => a - b)) {
    if (sum > 0 && gap > 2 * SECOND && gap > 5 * sum) return Math.max(20, sum);
    sum += gap;
  }
  return Infinity;
}

/**
 * Positions run from 0 to 1. Ticks are at round times, and at the ends of each shortened gap.
 * @param {number[]} moments
 */
export function axis(moments) {
  const times = [...new Set(moments)].sort((a, b) => a - b);
  const gaps = times.slice(1).map((time, at) => time - times[at]);
  const widthMax = gapWidthMax(gaps);
  const total = gaps.reduce((sum, gap) => sum + Math.min(gap, widthMax), 0) || 1;
  const step = TICK_STEPS.find((found) => found > total * TICK_DISTANCE_MIN) ?? total;
  const positions = new Map([[times[0], 0]]);
  /** @type {{from: number, to: number}[]} */
  const cuts = [];
  const ticks = [{ at: 0, text: label(0) }];
  /** @param {number} at @param {number} elapsed */
  function addTick(at, elapsed) {
    const [last, text] = [ticks[ticks.length - 1], label(elapsed)];
    if (at - last.at >= TICK_DISTANCE_MIN && text !== last.text) ticks.push({ at, text });
  }
  let from = 0;
  gaps.forEach((gap, at) => {
    const [elapsed, to] = [times[at] - times[0], from + Math.min(gap, widthMax) / total];
    if (gap > widthMax) {
      cuts.push({ from, to });
      if (to - from >= TICK_DISTANCE_MIN) addTick(from, elapsed);
      addTick(to, elapsed + gap);
    } else {
      for (let tick = Math.ceil(elapsed / step) * step; tick <= elapsed + gap; tick += step) addTick(from + (tick - elapsed) / total, tick);
    }
    positions.set(times[at + 1], to);
    from = to;
  });
  return { position: (/** @type {number} */ time) => positions.get(time) ?? 0, ticks, cuts };
}

/**
 * The background of each row: a line for each tick, and a shade for each shortened gap.
 * @param {ReturnType<typeof axis>} drawn
 */
export function grid({ ticks, cuts }) {
  const percent = (/** @type {number} */ at) => `${(100 * at).toFixed(2)}%`;
  return [
    ...ticks.map(({ at }) => `linear-gradient(var(--rule) 0 0) ${percent(at)} / 1px no-repeat`),
    `linear-gradient(90deg, ${cuts.map(({ from, to }) => `#0000 0 ${percent(from)}, var(--cut) 0 ${percent(to)}, `).join("")}#0000 0 0)`,
  ].join(", ");
}
