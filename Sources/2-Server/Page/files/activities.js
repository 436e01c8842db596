// The standalone activities, and one of them.
import { identity, REASON } from "./actions.js";
import { changeActivityOptions, optionFacts } from "./activity-options.js";
import { actionButton, command, openAction, send } from "./dialog.js";
import { h } from "./dom.js";
import { clip, count, words } from "./format.js";
import {
  empty, explanation, facts, failure, heading, id, link, muted, name, Pages, payloads, runState, stamp, table, when,
} from "./parts.js";
import { standaloneSearch } from "./standalone-search.js";
import { href, refresh } from "./visit.js";

const COLUMNS = ["Status", "Activity id.main", "Type", "Waiting for.wide", "Started.number", "Ended.number"];

/** The method, the effect and the confirmation of each action. */
const ACTIONS = /** @type {const} */ ({
  Pause: ["PauseActivityExecution", "No new attempt starts until you unpause it.", "The activity is paused."],
  Unpause: ["UnpauseActivityExecution", "The next attempt starts now.", "The activity continues."],
  Reset: ["ResetActivityExecution", "It runs again now, and attempts are counted from 1.", "The activity is reset."],
  Cancel: ["RequestCancelActivityExecution", "A running attempt is asked to stop.", "Cancellation is requested."],
  Terminate: ["TerminateActivityExecution", "It ends at once, and its worker's result is discarded.", "The activity is terminated."],
});

/** @param {keyof ACTIONS} verb @param {ActivityInfo} info */
const action = (verb, { activityId = "", runId }) => actionButton(verb, () => openAction({
  title: `${verb} ${clip(activityId, 80)}`,
  text: ACTIONS[verb][1],
  verb: `${verb} activity`,
  isFinal: verb === "Terminate",
  fields: verb === "Reset" ? [] : [{ ...REASON, isOptional: true }],
  command: ({ reason }) => command(`raftoral activity ${verb.toLowerCase()}`, { run: runId, reason }, activityId),
  async perform({ reason }, requestId) {
    const request = { activityId, runId, identity, requestId };
    await (verb === "Reset" ? send(ACTIONS[verb][0], request) : send(ACTIONS[verb][0], { ...request, reason }));
    return ACTIONS[verb][2];
  },
}), verb === "Terminate" ? "danger" : "");

/** @param {ActivityInfo} info @returns {Temporal.activity.ActivityOptions} */
function optionsIn(info) {
  const { startToCloseTimeout, scheduleToCloseTimeout, scheduleToStartTimeout, heartbeatTimeout, retryPolicy, priority } = info;
  const taskQueue = { name: info.taskQueue };
  return { taskQueue, startToCloseTimeout, scheduleToCloseTimeout, scheduleToStartTimeout, heartbeatTimeout, retryPolicy, priority };
}

/** @param {Calls["DescribeActivityExecution"]} description @param {Wait | undefined} wait */
const details = ({ info = {}, input, outcome }, wait) => [
  h("div.heading", h("div.title", h("h1.id", info.activityId), runState(info.status, wait)),
    !outcome && h("div.buttons", action(/PAUSE/.test(info.runState ?? "") ? "Unpause" : "Pause", info),
      actionButton("Change options…", () => changeActivityOptions({ activityId: info.activityId, runId: info.runId }, optionsIn(info))),
      action("Reset", info), action("Cancel", info), action("Terminate", info))),
  wait?.isStuck && h("div.notice.stuck", h("div", explanation(wait.summary), h("p", wait.remedy))),
  facts({
    "Waiting for": wait && !wait.isStuck && [wait.summary, " ", muted(wait.remedy ?? when(wait.untilMilliseconds))],
    Type: [info.activityType?.name, muted(" in the queue "), info.taskQueue],
    Attempt: [count(info.attempt), muted(" ", words(info.runState, "STATE"), " ", info.lastWorkerIdentity)],
    ...optionFacts(optionsIn(info)),
    Started: stamp(info.scheduleTime),
    Ended: stamp(info.closeTime),
    Input: payloads(input),
    Result: payloads(outcome?.result),
    Failure: failure(outcome ? outcome.failure : info.lastFailure),
  }),
];

/** @type {View} */
export function activities(visit) {
  const activityId = visit.parameter("id");
  const { query, finder } = standaloneSearch(visit.parameter("q"), "ActivityId", "ActivityType = 'resize'");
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
    const runIds = (page.executions ?? []).filter((row) => !row.closeTime).map((row) => row.runId ?? "");
    waits = new Map((await visit.call("GetWaits", { runIds })).waits?.map((wait) => [wait.runId, wait]));
    [rows, pages.next] = [page.executions ?? [], page.nextPageToken ?? ""];
  });

  return () => (activityId ? one && details(one, waits.get(one.info?.runId)) : [
    heading("Standalone activities", link(href("operations"), "Standalone Nexus operations")),
    finder(),
    rows && (rows.length
      ? table("activities", COLUMNS, rows.map((row) => ({
        key: row.runId,
        cells: [runState(row.status, waits.get(row.runId)), id(row.activityId, href("activities", { id: row.activityId, run: row.runId })),
          name(row.activityType?.name), name(waits.get(row.runId)?.summary), stamp(row.scheduleTime), stamp(row.closeTime)],
      })))
      : empty(query ? "No activity matches" : "No standalone activities yet",
        h("p", "Clients start these directly. The activities of a workflow are in its timeline."))),
    pages.buttons(),
  ]);
}
