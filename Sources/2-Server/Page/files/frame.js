// The header, and the verdict in the browser's tab. Both cover all namespaces that the caller may read.
import { find, h } from "./dom.js";
import { count, int, words } from "./format.js";
import { button, menu } from "./parts.js";
import { href, isDown, route, shared } from "./visit.js";

export const TABS = {
  overview: "Overview", workflows: "Workflows", objects: "Objects", activities: "Activities", schedules: "Schedules",
  batches: "Batch jobs", queues: "Queues", deployments: "Deployments", endpoints: "Endpoints", namespace: "Namespace", cluster: "Cluster",
};
/** The tabs of the views that have none of their own. */
const PARENTS = new Map([["run", "workflows"], ["operations", "endpoints"]]);
export const narrow = matchMedia("(max-width: 1000px)");

const namespaces = () => shared.overview?.summary?.namespaces ?? [];

/** @param {Raftoral.NamespaceSummary[]} summaries @returns {{badge: string, text: string} | undefined} */
function trouble(summaries) {
  const sum = (/** @type {"stuckCount" | "failedCount" | "problemCount"} */ field) =>
    summaries.reduce((total, summary) => total + int(summary[field]), 0);
  const [stuck, failed] = [sum("stuckCount"), sum("failedCount")];
  if (stuck) return { badge: count(stuck), text: `${count(stuck)} stuck` };
  if (sum("problemCount")) return { badge: "!", text: "Needs attention" };
  return failed ? { badge: count(failed), text: `${count(failed)} failed` } : undefined;
}

/** @param {string} tab */
function badge(tab) {
  const { health = "HEALTH_WELL", verdict } = shared.overview?.cluster ?? {};
  const found = tab === "overview" ? trouble(namespaces()) : tab === "cluster" && health !== "HEALTH_WELL" && { badge: "!", text: verdict };
  return found && h("span.badge", { title: found.text }, found.badge);
}

/** @param {string} tab */
function namespaceMenu(tab) {
  const { namespace } = route();
  const all = namespaces().some(({ name }) => name === namespace) ? namespaces() : [...namespaces(), { name: namespace }];
  /** @param {Event} event */
  const onchange = ({ target }) => (location.hash = href(tab, { ns: /** @type {HTMLSelectElement} */ (target).value }));
  return h("select", { "aria-label": "Namespace", title: "Namespace", value: namespace, onchange }, all.map((summary) => {
    const note = trouble([summary])?.text.toLowerCase() ?? (summary.runningCount && `${count(summary.runningCount)} running`);
    return h("option", { key: summary.name, value: summary.name }, summary.name, note && ` · ${note}`);
  }));
}

/** @param {Child} account the name of the person, and buttons */
export function header(account) {
  const current = PARENTS.get(route().view) ?? route().view;
  const tabs = Object.entries(TABS);
  const links = tabs.map(([key, title]) => h("a", { key, href: href(key), "aria-current": key === current && "page" }, title, badge(key)));
  return h("header", h("div.bar",
    button("Skip to the content", () => find("main").focus(), { class: "skip" }),
    h("a.brand", { href: href("overview") }, "Raftoral"),
    namespaceMenu(current),
    narrow.matches ? h("nav", menu(["Menu", badge("overview") || badge("cluster")], links, account))
      : [h("div.buttons", account), h("nav", links)]));
}

/** @param {string} viewTitle @param {boolean} isSilent the node has stopped answering */
export function drawTab(viewTitle, isSilent) {
  const health = words(shared.overview?.summary?.health, "HEALTH");
  const alarm = isSilent ? "No answer" : isDown() ? "No majority"
    : trouble(namespaces())?.text ?? (health === "warning" && "Needs attention");
  const title = [alarm, viewTitle, "Raftoral"].filter(Boolean).join(" · ");
  if (document.title !== title) document.title = title;
  const icon = `page/icon-${isSilent || isDown() ? "down" : alarm ? "warning" : "well"}.svg`;
  if (find("[rel=icon]").getAttribute("href") !== icon) find("[rel=icon]").setAttribute("href", icon);
}

/** @param {Event} event */
function closeMenus(event) {
  const isChoice = event.type !== "click" || /** @type {Element} */ (event.target).closest("a, .menu > div > button");
  for (const open of document.querySelectorAll(".menu[open]")) {
    if (!isChoice && event.composedPath().includes(open)) continue;
    // A dialog that the choice opens returns the focus to this element.
    if (open.contains(document.activeElement)) open.querySelector("summary")?.focus();
    open.removeAttribute("open");
  }
}

addEventListener("click", closeMenus, { capture: true });
addEventListener("submit", closeMenus);
addEventListener("keydown", (event) => event.key === "Escape" && closeMenus(event));
