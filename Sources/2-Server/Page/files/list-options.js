// The menus above the list of runs: its time range, its columns, and the views that the user has saved.
import { toast } from "./dialog.js";
import { h } from "./dom.js";
import { localTime, quote } from "./format.js";
import { button, link, menu, muted, name } from "./parts.js";
import { HOME } from "./session.js";
import { href, route, shared } from "./visit.js";

const SAVED_VIEW_COUNT_MAX = 50;
/** The value in the address, the label and the minutes. */
const PERIODS = /** @type {const} */ ([
  ["15m", "15 minutes", 15], ["1h", "hour", 60], ["24h", "24 hours", 1440], ["7d", "7 days", 10080], ["30d", "30 days", 43200],
]);
export const ANY_TIME = { time: "", last: "", from: "", to: "" };

const parameters = () => Object.fromEntries(route().parameters);

/**
 * The address of this list with some parameters changed.
 * @param {Values} changes
 */
export const listHref = (changes) => href(route().view, { ...parameters(), ...changes });

/** @param {(values: Values, form: HTMLFormElement) => void} act @returns {(event: Event) => void} */
export const submitted = (act) => (event) => {
  event.preventDefault();
  const form = /** @type {HTMLFormElement} */ (event.target);
  act(Object.fromEntries([...new FormData(form)].map(([key, value]) => [key, String(value).trim()])), form);
};

// MARK: - Time range

/** The range of the address. A bound that is missing, or is no time, is NaN. */
function range() {
  const { time, last, from, to } = parameters();
  return { isOfEnd: time === "end", period: PERIODS.find(([key]) => key === last), from: Date.parse(from), to: Date.parse(to) };
}

export function rangeMistake() {
  const [given, { period, from, to }] = [parameters(), range()];
  const wrong = (given.last && !period && "last") || (given.from && isNaN(from) && "from") || (given.to && isNaN(to) && "to");
  return wrong && h("p.notice.failed", `The list ignores "${wrong}=${given[wrong]}" in the address. Choose a time range from the menu.`);
}

/** @param {number} now */
export function rangeFilter(now) {
  const { isOfEnd, period, from, to } = range();
  /** @param {string} operator @param {number} time */
  const bound = (operator, time) =>
    (isNaN(time) ? [] : [`${isOfEnd ? "CloseTime" : "StartTime"} ${operator} ${quote(new Date(time).toISOString())}`]);
  const bounds = period ? bound(">=", now - period[2] * 60000) : [...bound(">=", from), ...bound("<", to)];
  // An open run compares as if it ended in the year 9999.
  return [...bounds, ...(isOfEnd && bounds.length ? ["CloseTime IS NOT NULL"] : [])].join(" AND ");
}

export function rangeMenu() {
  const { isOfEnd, period, from, to } = range();
  const [first, last] = [from, to].map((time) => (isNaN(time) ? "" : localTime(time).slice(0, -3)));
  const span = period ? `in the last ${period[1]}` : [first && `from ${first}`, last && `before ${last}`].join(" ").trim();
  /** @param {Event} event */
  const onchange = ({ target }) => (location.hash = listHref({ time: /** @type {HTMLSelectElement} */ (target).value }));
  const onsubmit = submitted((values) => {
    const [from, to] = [values.from, values.to].map((text) => text && new Date(text).toISOString());
    if (to && from >= to) toast("The end of the time range must be after its start.");
    else location.hash = listHref({ last: "", from, to });
  });
  /** @param {string} label @param {string} key @param {string} value */
  const field = (label, key, value) =>
    h("label", muted(label), h("input", { type: "datetime-local", name: key, value, max: "9999-01-01T00:00" }));
  return menu(span ? h("strong", `${isOfEnd ? "Ended" : "Started"} ${span}`) : "Any time",
    h("select", { "aria-label": "Time to filter by", value: isOfEnd ? "end" : "", onchange },
      h("option", { value: "" }, "By start time"), h("option", { value: "end" }, "By end time")),
    link(listHref(ANY_TIME), "Any time"),
    PERIODS.map(([key, label]) => link(listHref({ last: key, from: "", to: "" }), `Last ${label}`)),
    h("form", { onsubmit }, field("From", "from", first), field("Before", "to", last), h("button", "Apply range")));
}

// MARK: - What the browser stores for each namespace

/** @param {string} kind */
const storageKey = (kind) => `raftoral ${kind} ${HOME} ${route().namespace}`;

/** @param {string} kind */
const stored = (kind) => localStorage.getItem(storageKey(kind)) ?? "";

/** @param {string} kind @param {string} text */
function store(kind, text) {
  try {
    localStorage.setItem(storageKey(kind), text);
  } catch {
    toast(`The browser cannot store the ${kind}. Bookmark this address instead.`);
  }
}

/** The added columns: those of the address, or else the user's last choice. A comma in a name is written as a line break. */
export const addedColumns = () =>
  (parameters().columns ?? stored("columns")).split(",").filter(Boolean).map((column) => column.replaceAll("\n", ","));

/** @param {string[]} columns */
const columnsText = (columns) => columns.map((column) => column.replaceAll(",", "\n")).join() || ",";

/** @param {string[]} known */
export function columnsMenu(known) {
  const added = addedColumns();
  /** @param {string} column */
  const toggle = (column) => () => {
    const columns = columnsText(added.includes(column) ? added.filter((other) => other !== column) : [...added, column]);
    store("columns", columns);
    history.replaceState(history.state, "", listHref({ columns }));
    shared.draw();
  };
  return menu("Columns", [...new Set([...known, ...added])].map((key) =>
    h("label.choice", { key }, h("input", { type: "checkbox", checked: added.includes(key), onchange: toggle(key) }), name(key))));
}

export function viewsMenu() {
  const saved = () => new URLSearchParams(stored("views"));
  /** @param {string} title @param {string} [query] none deletes the view */
  function change(title, query) {
    const views = saved();
    if (query) views.set(title, query);
    else views.delete(title);
    views.sort();
    if ([...views].length > SAVED_VIEW_COUNT_MAX) toast(`You can save at most ${SAVED_VIEW_COUNT_MAX} views. Delete one first.`);
    else store("views", String(views));
  }
  const current = listHref({ columns: columnsText(addedColumns()) }).split("?")[1];
  const onsubmit = submitted(({ title }, form) => {
    change(title, current);
    form.reset();
    shared.draw();
  });
  const views = [...saved()];
  const shown = views.find(([, query]) => query === current);
  return menu(shown ? h("strong", `View: ${shown[0]}`) : "Saved views",
    views.map(([key, query]) => h("div.choice", { key }, name(key, `#/workflows?${query}`),
      button("Delete", () => change(key), { class: "plain danger", "aria-label": `Delete the view ${key}` }))),
    h("form", { onsubmit },
      h("label", muted("Name of this view"), h("input", { name: "title", required: true, pattern: ".*\\S.*", maxlength: 60 })),
      h("button", "Save view"), h("p.meta", "Saves the filter, status, time range and columns in this browser.")));
}
