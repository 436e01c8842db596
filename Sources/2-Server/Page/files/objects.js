// The keys of objects, and one of them: its state, the call that holds it, and the calls that wait.
import { h } from "./dom.js";
import { bytes, count, int, plural, quote } from "./format.js";
import { listHref, submitted } from "./list-options.js";
import { callPrefix, objectHref } from "./object-ids.js";
import { code, dotted, empty, explanation, heading, id, link, muted, name, Pages, stamp, state, table, when } from "./parts.js";
import { listText, pretty } from "./payloads.js";
import { href, refresh, runHref } from "./visit.js";

const KEY_COLUMNS = ["Key.main", "Class", "Open calls.number.titled", "State.number.titled", "Changed.number"];
const CALL_COLUMNS = ["Status", "Call.main", "Method", "Caller.titled", "Started.number"];

/** @param {Raftoral.ListedObject} object */
function keyRow({ objectClass, key, openCallCount, stateByteCount, changedMilliseconds }) {
  const address = objectHref({ objectClass, key });
  return { key: address, cells: [id(key, address), name(objectClass, listHref({ class: objectClass ?? "" })),
    openCallCount ? count(openCallCount) : muted("0"), changedMilliseconds ? bytes(stateByteCount) : muted("none"),
    when(changedMilliseconds)] };
}

/** @param {string} objectClass @param {string} keyPrefix @param {boolean} onlyBusy */
const finder = (objectClass, keyPrefix, onlyBusy) => [
  h("form.finder.objects", { role: "search", onsubmit: submitted((values) => (location.hash = listHref(values))) },
    h("input", { name: "class", value: objectClass, "aria-label": "Class", placeholder: "Class" }),
    h("input", { name: "prefix", value: keyPrefix, "aria-label": "Start of the key", placeholder: "The start of a key of this class" }),
    h("button", "Find")),
  h("div.chips",
    h("a", { href: listHref({ busy: "" }), "aria-current": !onlyBusy && "true" }, "With a state"),
    h("a", { href: listHref({ busy: "1" }), "aria-current": onlyBusy && "true" }, "With open calls")),
];

/** @type {View} */
function keyList(visit) {
  visit.title = "Objects";
  const [objectClass, keyPrefix, onlyBusy] = [visit.parameter("class"), visit.parameter("prefix"), Boolean(visit.parameter("busy"))];
  const pages = new Pages(refresh);
  /** @type {Raftoral.ListedObject[] | undefined} */
  let rows;
  visit.poll(async () => {
    const page = await visit.call("ListObjects", { objectClass, keyPrefix, onlyBusy, pageSize: 50, pageToken: pages.token });
    [rows, pages.next] = [page.objects ?? [], page.nextPageToken ?? ""];
  });
  const nothing = () => (objectClass || onlyBusy || pages.token || pages.next ? empty("No key matches")
    : empty("No object has a state", h("p", "An object keeps a state for each key, and runs one call of a key at a time.")));
  return () => [
    heading("Objects"),
    finder(objectClass, keyPrefix, onlyBusy),
    rows && (rows.length ? table("objects", KEY_COLUMNS, rows.map(keyRow)) : nothing()),
    pages.buttons(),
  ];
}

/** @param {Calls["DescribeObject"]} description @param {Wait | undefined} wait of the holder @param {string} prefix of the calls' ids */
function openCalls({ holder, waiters = [], waiterCount }, wait, prefix) {
  /** @param {Raftoral.OpenCall} call @param {Child} status */
  const row = ({ workflowId = "", runUuid: runId, method, callerWorkflowId: caller, startedMilliseconds }, status) => ({
    key: runId,
    cells: [status, id(workflowId.slice(prefix.length), runHref({ workflowId, runId })), name(method),
      caller ? id(caller, runHref({ workflowId: caller })) : muted("a client"), when(startedMilliseconds)],
  });
  const rows = waiters.map((call) => row(call, state("note", "Waits")));
  if (holder) rows.unshift(row(holder, state(wait?.isStuck ? "stuck" : "open", "Holds")));
  const restCount = int(waiterCount) - waiters.length;
  return [
    h("h2", "Open calls"),
    wait && h("div.notice", { class: wait.isStuck && "stuck" }, h("div",
      explanation(`The holder ${wait.isStuck ? "is stuck." : "waits for"} ${wait.summary}`), wait.remedy && h("p", wait.remedy))),
    rows.length ? table("calls", CALL_COLUMNS, rows) : h("p.muted", "The key is free."),
    restCount > 0 && h("p.muted", `and ${plural(restCount, "more waiting call")}`),
  ];
}

/** @param {Raftoral.ReadObjectResponse} stored */
const storedState = ({ state: value, version, changedMilliseconds }) => [
  h("h2", "State"),
  value ? [code(pretty(listText({ payloads: [value] }), "'raftoral object read' prints the whole state.")),
    h("p.meta", dotted(["changed ", stamp(changedMilliseconds)],
      link(href("workflows", { q: `RunId = ${quote(version)}` }), "the call that stored it")))]
    : h("p.muted", "The key has no state."),
];

/** @type {View} */
function oneKey(visit) {
  const [objectClass, key] = [visit.parameter("class"), visit.parameter("id")];
  const prefix = callPrefix(objectClass, key);
  visit.title = key;
  /** @type {Calls["DescribeObject"] | undefined} */
  let description;
  /** @type {Wait | undefined} */
  let wait;
  visit.poll(async () => {
    const found = await visit.call("DescribeObject", { objectClass, key });
    wait = found.holder && (await visit.call("GetWaits", { runIds: [found.holder.runUuid ?? ""] })).waits?.[0];
    description = found;
  });
  return () => description && [
    h("div.heading", h("div.title", h("h1.id", key))),
    h("p.meta", dotted(["key of ", name(objectClass, href("objects", { class: objectClass }))],
      link(href("workflows", { q: `WorkflowId STARTS_WITH ${quote(prefix)}` }), "all calls"))),
    storedState(description.stored ?? {}),
    openCalls(description, wait, prefix),
  ];
}

/** @type {View} */
export const objects = (visit) => (visit.parameter("id") ? oneKey : keyList)(visit);
