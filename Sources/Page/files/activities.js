// The activities without a workflow, and one of them.
import { identity } from "./actions.js";
import { actionButton, command, openAction, send } from "./dialog.js";
import { h } from "./dom.js";
import { clip, count, words } from "./format.js";
import { empty, facts, failure, heading, id, muted, name, Pages, payloads, runState, table, when } from "./parts.js";
import { href, refresh } from "./visit.js";

/** @type {Record<string, [keyof Calls, string]>} */
const ACTIONS = {
  Pause: ["PauseActivityExecution", "No further attempt begins."],
  Unpause: ["UnpauseActivityExecution", "The next attempt begins now."],
  Reset: ["ResetActivityExecution", "It begins now with its first attempt."],
  Cancel: ["RequestCancelActivityExecution", "A running attempt is asked to end."],
  Terminate: ["TerminateActivityExecution", "It ends at once, and its worker's result is dropped."],
};

/** @param {string} verb @param {ActivityInfo} info */
const action = (verb, { activityId = "", runId }) => actionButton(verb, () => openAction({
  title: `${verb} ${clip(activityId, 80)}`,
  text: ACTIONS[verb][1],
  verb: `${verb} activity`,
  isFinal: verb === "Terminate",
  command: () => command(`raftoral activity ${verb.toLowerCase()}`, { run: runId }, activityId),
  async perform(_, requestId) {
    await send(ACTIONS[verb][0], { activityId, runId, identity, requestId });
    return ACTIONS[verb][1];
  },
}));

/** @param {Calls["DescribeActivityExecution"]} description @param {Wait | undefined} wait */
const details = ({ info = {}, input, outcome }, wait) => [
  h("div.heading", h("div.title", h("h1.id", info.activityId), runState(info.status, wait)),
    !outcome && h("div.buttons", [/PAUSE/.test(info.runState ?? "") ? "Unpause" : "Pause", "Reset", "Cancel", "Terminate"]
      .map((verb) => action(verb, info)))),
  facts({
    "Waiting for": wait && [wait.summary, " ", muted(wait.remedy ?? when(wait.untilMilliseconds))],
    Type: [info.activityType?.name, muted(" in the queue "), info.taskQueue],
    Attempt: [count(info.attempt), muted(" ", words(info.runState, "STATE"), " ", info.lastWorkerIdentity)],
    Started: when(info.scheduleTime),
    Ended: when(info.closeTime),
    Input: payloads(input),
    Result: payloads(outcome?.result),
    Failure: failure(outcome ? outcome.failure : info.lastFailure),
  }),
];

/** @type {View} */
export function activities(visit) {
  const [activityId, query] = [visit.parameter("id"), visit.parameter("q")];
  visit.title = activityId || "Activities";
  const pages = new Pages(refresh);
  /** @type {Calls["DescribeActivityExecution"] | undefined} */
  let one;
  /** @type {ActivityInfo[] | undefined} */
  let rows;
  /** @type {Map<string | undefined, Wait>} */
  let waits = new Map();
  visit.poll(async () => {
    if (activityId) {
      const parts = { includeInput: true, includeOutcome: true, includeLastFailure: true };
      one = await visit.call("DescribeActivityExecution", { activityId, runId: visit.parameter("run"), ...parts });
    }
    const page = one ? { executions: [one.info ?? {}] }
      : await visit.call("ListActivityExecutions", { query, pageSize: 50, nextPageToken: pages.token }, 70);
    const runIds = (page.executions ?? []).filter((row) => !row.closeTime).map((row) => row.runId);
    waits = new Map((await visit.call("GetWaits", { runIds })).waits?.map((wait) => [wait.runId, wait]));
    [rows, pages.next] = [page.executions ?? [], page.nextPageToken ?? ""];
  });

  /** @param {Event} event */
  function onsubmit(event) {
    event.preventDefault();
    location.hash = href("activities", { q: String(new FormData(/** @type {HTMLFormElement} */ (event.target)).get("q")) });
  }

  return () => (activityId ? one && details(one, waits.get(one.info?.runId)) : [
    heading("Activities without a workflow"),
    h("form", { role: "search", onsubmit },
      h("input", { type: "search", name: "q", value: query, "aria-label": "Filter", placeholder: "A filter: ActivityType = 'resize'" })),
    rows && (rows.length
      ? table("activities", ["Status", "Activity id.main", "Type", "Waiting for.wide", "Started.number"], rows.map((row) => ({
        key: row.runId,
        cells: [runState(row.status, waits.get(row.runId)), id(row.activityId, href("activities", { id: row.activityId, run: row.runId })),
          name(row.activityType?.name), name(waits.get(row.runId)?.summary), when(row.scheduleTime)],
      })))
      : empty(query ? "No activity matches" : "No activities yet")),
    pages.buttons(),
    h("p", h("a", { href: href("operations") }, "Nexus operations without a workflow")),
  ]);
}
