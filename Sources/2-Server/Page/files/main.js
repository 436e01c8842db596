// Opens the view of the address, polls the verdict, and handles the keys.
import { asCallError, call, Code, node, post } from "./api.js";
import { codecState } from "./codec.js";
import { cluster } from "./cluster.js";
import { codecNotice } from "./codec-notice.js";
import { closeDialog, drawDialog, showDialog, toast } from "./dialog.js";
import { find, h, render } from "./dom.js";
import { localTime, setClock } from "./format.js";
import { drawTab, header, narrow, TABS } from "./frame.js";
import { overview } from "./overview.js";
import { button, copyable, empty, facts, link, notes, verdict, when } from "./parts.js";
import { enterPlace, forgetPlaces, restorePlace } from "./place.js";
import { session, token, watchSession } from "./session.js";
import { openOwnNamespace, returnFromProvider, setToken, signIn, signInProblem, signOut } from "./sign-in.js";
import { href, isDown, refresh, route, shared, Visit } from "./visit.js";
import { workflows } from "./workflows.js";

/**
 * The views that have been loaded. The list is there from the start so that no key is lost after "/", and the cluster so that it can
 * name the other nodes when this one has failed.
 * @type {Map<string, View>}
 */
const views = new Map(Object.entries({ overview, workflows, cluster }));
/** @type {Map<string, () => Promise<View>>} */
const LOADERS = new Map(Object.entries({
  run: async () => (await import("./run.js")).run,
  objects: async () => (await import("./objects.js")).objects,
  activities: async () => (await import("./activities.js")).activities,
  operations: async () => (await import("./operations.js")).operations,
  schedules: async () => (await import("./schedules.js")).schedules,
  batches: async () => (await import("./batches.js")).batches,
  queues: async () => (await import("./queues.js")).queues,
  deployments: async () => (await import("./deployments.js")).deployments,
  endpoints: async () => (await import("./endpoints.js")).endpoints,
  namespace: async () => (await import("./namespace.js")).namespace,
}));
/** Browsers remember an import that has failed, so only a reload helps. */
const NOT_LOADED = "A part of the web UI did not load. The node may be down, or may have been upgraded. Reload to try again.";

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
      const answer = await own.call("GetOverview", { withSummary: true }, 15);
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

/** @param {string} name */
async function openView(name) {
  const [own, load] = [visit, LOADERS.get(name)];
  content = () => null;
  const loaded = views.get(name) ?? (load && await load().catch(() => undefined));
  if (loaded) views.set(name, loaded);
  if (own !== visit) return;
  content = loaded?.(visit) ?? (() => (load ? empty("This view did not load", h("p", NOT_LOADED), button("Reload", () => location.reload()))
    : empty("There is no such view", link(href("overview"), "Go to the overview"))));
  draw();
}

function navigate(isNewCaller = false) {
  const { view, parameters, namespace } = route();
  const given = parameters.get("token");
  if (given !== null) {
    setToken(given);
    parameters.delete("token");
    history.replaceState(null, "", href(view, Object.fromEntries(parameters)));
  }
  if (isNewCaller || given !== null) forgetPlaces();
  enterPlace();
  if (isNewCaller || given !== null || watch?.namespace !== namespace) watchVerdict();
  visit.controller.abort();
  visit = new Visit();
  closeDialog();
  openView(view);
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

function account() {
  const role = shared.overview?.role;
  const person = session().name || node.facts?.name;
  return [
    person && h("span.person", { title: role ? `${person}, ${role}` : person }, person),
    token() ? button("Sign out", leave) : role === "reader" && button("Sign in", () => showDialog(() => signIn(undefined, restart))),
    button("?", showKeys, { class: "keys", "aria-label": "Keyboard shortcuts", title: "Keyboard shortcuts" }),
  ];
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
      h("p.muted", "This view needs a majority of the nodes. It reappears when they are back. ", link(href("cluster"), "See the nodes"))];
  }
  const error = refusal ?? visit.error;
  const shown = content();
  const isStale = refusal && shared.overview;
  return [
    !token() && signInProblem() && h("p.notice.failed", { key: "sign-in", role: "alert" }, signInProblem()),
    error && h("p.notice.failed", h("span", { role: "alert" }, error.message),
      isStale && [" What you see is from ", when(shared.overview?.nowMilliseconds), ". Try the address of another node."]),
    codecNotice(),
    shown ? h("div.view", { class: isStale && "stale" }, shown) : !error && h("p.loading", "Loading…"),
  ];
}

function draw() {
  const { view, namespace } = route();
  const key = `${view} ${namespace} ${visit.parameter("id")} ${visit.parameter("run")}`;
  render(find("#page"), [header(account()), h("main", { key, tabindex: -1 }, body())]);
  drawDialog();
  drawTab(visit.title, Boolean(watch?.error && shared.overview));
  restorePlace();
}

const showKeys = () => showDialog(() => h("div", h("h2", { id: "dialog-title" }, "Keyboard shortcuts"),
  facts({
    "/": "Find a workflow",
    "j, k": "Next and previous row; Enter opens it",
    "g, then a letter": "Go to the first tab that begins with that letter: g w opens Workflows",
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
// A phone has no tooltips, so a tap on a relative time shows the exact one.
addEventListener("click", ({ target }) => {
  if (target instanceof HTMLTimeElement && !target.closest("a, button, .stamp")) toast(localTime(Date.parse(target.dateTime)));
});
addEventListener("hashchange", () => {
  navigate();
  if (document.activeElement === document.body) find("main").focus({ preventScroll: true });
});
document.addEventListener("visibilitychange", () => document.hidden || refresh());
narrow.addEventListener("change", () => shared.draw());
render(find("#page"), h("main", h("p.loading", "Signing in…")));
returnFromProvider().then(() => {
  // Ages advance.
  setInterval(() => document.hidden || draw(), 1000);
  shared.draw = codecState.draw = draw;
  shared.report = (error) => toast(/module/.test(String(error)) ? NOT_LOADED : asCallError(error).message);
  watchSession(restart);
  navigate();
});
