// The frame around the views: navigation, the verdict in the tab, and keys.
import { activities } from "./activities.js";
import { asCallError, call, Code, node, post } from "./api.js";
import { batches } from "./batches.js";
import { cluster } from "./cluster.js";
import { closeDialog, drawDialog, showDialog, toast } from "./dialog.js";
import { find, h, render } from "./dom.js";
import { count, int, setClock, words } from "./format.js";
import { operations } from "./operations.js";
import { overview } from "./overview.js";
import { button, copyable, empty, facts, link, notes, verdict, when } from "./parts.js";
import { queues } from "./queues.js";
import { run } from "./run.js";
import { schedules } from "./schedules.js";
import { session, token, watchSession } from "./session.js";
import { openOwnNamespace, returnFromProvider, setToken, signIn, signInProblem, signOut } from "./sign-in.js";
import { href, isDown, refresh, route, shared, Visit } from "./visit.js";
import { workflows } from "./workflows.js";

/** @type {Map<string, View>} */
const VIEWS = new Map(Object.entries({ overview, workflows, run, activities, operations, queues, schedules, batches, cluster }));
const TABS = {
  overview: "Overview", workflows: "Workflows", activities: "Activities", queues: "Queues",
  schedules: "Schedules", batches: "Batch jobs", cluster: "Cluster",
};

/** @type {Visit | undefined} */
let watch;
let visit = new Visit();
/** @type {() => Child} */
let content = () => null;
let lastKey = "";

function watchVerdict() {
  watch?.controller.abort();
  shared.overview = undefined;
  const own = new Visit(true);
  watch = own;
  let isKnown = false;
  async function learnFacts() {
    if (!isKnown) node.facts = await call("GetSignIn", {}, { signal: own.controller.signal, seconds: 15 });
    isKnown = true;
  }
  own.poll(async () => {
    const wasDown = isDown();
    try {
      const answer = await own.call("GetOverview", {}, 15);
      // The verdict of a node that is open and reached directly takes one call.
      const mayHaveName = token() || answer.role === "reader" || location.protocol === "https:";
      if (mayHaveName || node.isProxied || node.hasShownAddress) await learnFacts();
      shared.overview = answer;
    } catch (error) {
      const { code } = asCallError(error);
      // A token that cannot be sent must not hide the provider.
      if (code === Code.unauthenticated) node.facts ??= await post("GetSignIn", {});
      if (code === Code.denied) await learnFacts().then(() => openOwnNamespace().catch(() => {}));
      throw error;
    }
    setClock(shared.overview.nowMilliseconds);
    if (wasDown && !isDown()) refresh();
  });
}

function navigate(isNewCaller = false) {
  const { view, parameters, namespace } = route();
  const given = parameters.get("token");
  if (given !== null) {
    setToken(given);
    parameters.delete("token");
    history.replaceState(null, "", href(view, Object.fromEntries(parameters)));
  }
  if (isNewCaller || given !== null || watch?.namespace !== namespace) watchVerdict();
  visit.controller.abort();
  visit = new Visit();
  content = VIEWS.get(view)?.(visit) ?? (() => empty("There is no such view", link(href("overview"), "Go to the overview")));
  closeDialog();
  draw();
}

function restart() {
  if (node.facts) node.facts.name = "";
  navigate(true);
}

function leave() {
  signOut().catch((error) => toast(`You are signed out here, but the provider has not revoked the session: ${error.message}`));
  restart();
}

function header() {
  const { view, namespace } = route();
  const { namespaces, stuckCount, cluster: report, role } = shared.overview ?? {};
  const person = session().name || node.facts?.name;
  const current = view === "run" ? "workflows" : view;
  /** @type {Record<string, Child>} */
  const badges = {
    overview: int(stuckCount) > 0 && h("span.badge", { title: "stuck workflows" }, count(stuckCount)),
    cluster: report?.health && report.health !== "HEALTH_WELL" && h("span.badge", { title: report.verdict }, "!"),
  };
  /** @param {Event} event */
  const onchange = ({ target }) => (location.hash = href(current, { ns: /** @type {HTMLSelectElement} */ (target).value }));
  return h("header", h("div.bar",
    button("Skip to the content", () => find("main").focus(), { class: "skip" }),
    h("a.brand", { href: href("overview") }, "Raftoral"),
    h("nav", Object.entries(TABS).map(([key, title]) =>
      h("a", { key, href: href(key), "aria-current": key === current && "page" }, title, badges[key]))),
    h("div.buttons",
      h("select", { "aria-label": "Namespace", title: "Namespace", value: namespace, onchange },
        [...new Set([...(namespaces ?? []), namespace])].map((key) => h("option", { key, value: key }, key))),
      person && h("span.person", { title: role ? `${person}, ${role}` : person }, person),
      token() ? button("Sign out", leave)
        : role === "reader" && button("Sign in", () => showDialog(() => signIn(undefined, restart))),
      button("?", showKeys, { class: "keys", "aria-label": "Keys", title: "Keys" }))));
}

function body() {
  const { view } = route();
  const refusal = watch?.error;
  // Anyone may ask for the facts, so only the guard against other websites denies them.
  if (refusal?.code === Code.denied && !node.facts) {
    const [reason, flag] = refusal.message.split(/(?=--http-host )/);
    return h("div.sign-in", h("h1", "Unknown address"), h("p.notice.failed", { role: "alert" }, reason), flag && copyable(flag));
  }
  if (refusal && [Code.unauthenticated, Code.denied, Code.notFound].includes(refusal.code)) return signIn(refusal, restart);
  const report = shared.overview?.cluster;
  if (isDown() && view !== "overview" && view !== "cluster") {
    return [verdict(report?.health, "h1", report?.verdict), notes(report),
      h("p.muted", "This view needs a majority of the nodes, and returns with it. ", link(href("cluster"), "See the nodes"))];
  }
  const error = refusal ?? visit.error;
  const shown = content();
  const isStale = refusal && shared.overview;
  return [
    !token() && signInProblem() && h("p.notice.failed", { key: "sign-in", role: "alert" }, signInProblem()),
    error && h("p.notice.failed", h("span", { role: "alert" }, error.message),
      isStale && [" What you see is from ", when(shared.overview?.nowMilliseconds), ". Try the address of another node."]),
    shown ? h("div.view", { class: isStale && "stale" }, shown) : !error && h("p.loading", "Loading…"),
  ];
}

function drawTab() {
  const { health, ...all } = shared.overview ?? {};
  const stuckCount = int(all.stuckCount) + int(all.stuckActivityCount) + int(all.stuckOperationCount);
  const alarm = watch?.error ? (shared.overview ? "No answer" : "") : isDown() ? "No majority"
    : stuckCount ? `${count(stuckCount)} stuck` : health === "HEALTH_WARNING" ? "Needs care" : "";
  const title = [alarm, visit.title, "Raftoral"].filter(Boolean).join(" · ");
  if (document.title !== title) document.title = title;
  const icon = `page/icon-${alarm === "No answer" ? "down" : words(health, "HEALTH") || "well"}.svg`;
  if (find("[rel=icon]").getAttribute("href") !== icon) find("[rel=icon]").setAttribute("href", icon);
}

function draw() {
  const { view, namespace } = route();
  const key = `${view} ${namespace} ${visit.parameter("id")} ${visit.parameter("run")}`;
  render(find("#page"), [header(), h("main", { key, tabindex: -1 }, body())]);
  drawDialog();
  drawTab();
}

const showKeys = () => showDialog(() => h("div", h("h2", { id: "dialog-title" }, "Keys"),
  facts({
    "/": "Find a workflow",
    "j, k": "Next and previous row; Enter opens it",
    "g, then o w a q s b c": "Go to the overview, workflows, activities, queues, schedules, batch jobs, cluster",
    Escape: "Close a dialog",
  }), h("div.buttons", button("Close", closeDialog))));

/** @param {number} step */
function moveFocus(step) {
  const rows = [...document.querySelectorAll("main tbody tr, .problem, .step")].filter((row) => row.querySelector("a, button"));
  const at = rows.findIndex((row) => row.contains(document.activeElement));
  /** @type {HTMLElement | null | undefined} */ (rows[Math.max(0, at + step)]?.querySelector("a, button"))?.focus();
}

addEventListener("keydown", (event) => {
  const { key, target } = event;
  const isTyping = target instanceof Element && target.closest("input:not([type=checkbox]), textarea, select, dialog");
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  const view = lastKey === "g" && Object.keys(TABS).find((name) => name[0] === key);
  lastKey = key;
  if (view) location.hash = href(view);
  else if (key === "j" || key === "k") moveFocus(key === "j" ? 1 : -1);
  else if (key === "?") showKeys();
  else if (key === "/") {
    if (route().view !== "workflows") {
      history.pushState(null, "", href("workflows"));
      navigate();
    }
    find("[type=search]")?.focus();
  } else return;
  event.preventDefault();
});
addEventListener("hashchange", () => {
  navigate();
  scrollTo(0, 0);
  if (document.activeElement === document.body) find("main").focus({ preventScroll: true });
});
document.addEventListener("visibilitychange", () => document.hidden || refresh());
render(find("#page"), h("main", h("p.loading", "Signing in…")));
returnFromProvider().then(() => {
  // Ages advance.
  setInterval(() => document.hidden || draw(), 1000);
  shared.draw = draw;
  watchSession(restart);
  navigate();
});
