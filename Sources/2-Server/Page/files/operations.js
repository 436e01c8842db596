// The standalone Nexus operations.
import { identity } from "./actions.js";
import { actionButton, command, openAction, send } from "./dialog.js";
import { h } from "./dom.js";
import { clip } from "./format.js";
import { empty, heading, name, Pages, runState, stamp, table } from "./parts.js";
import { standaloneSearch } from "./standalone-search.js";
import { refresh } from "./visit.js";

const COLUMNS = ["Status", "Operation id.main", "Endpoint.target", "Waiting for.wide.titled", "Started.number", "Actions"];

/** @param {"Cancel" | "Terminate"} verb @param {OperationInfo} operation */
const action = (verb, { operationId = "", runId }) => actionButton(verb, () => openAction({
  title: `${verb} ${clip(operationId, 80)}`,
  text: verb === "Cancel" ? "Asks its handler to cancel it." : "It ends at once. Its handler continues.",
  verb: `${verb} operation`,
  isFinal: verb === "Terminate",
  command: () => command(`raftoral operation ${verb.toLowerCase()}`, { run: runId }, operationId),
  async perform(_, requestId) {
    await send(`${verb === "Cancel" ? "RequestCancel" : verb}NexusOperationExecution`, { operationId, runId, identity, requestId });
    return verb === "Cancel" ? "Cancellation is requested." : "The operation is terminated.";
  },
}), verb === "Terminate" ? "danger" : "");

/** @type {View} */
export function operations(visit) {
  visit.title = "Operations";
  const pages = new Pages(refresh);
  const { query, finder } = standaloneSearch(visit.parameter("q"), "OperationId", "Endpoint = 'payments'");
  /** @type {OperationInfo[] | undefined} */
  let rows;
  /** @type {Map<string | undefined, Wait>} */
  let waits = new Map();
  visit.poll(async () => {
    const page = await visit.call("ListNexusOperationExecutions", { query, pageSize: 50, nextPageToken: pages.token }, 70);
    const runIds = (page.operations ?? []).filter((row) => !row.closeTime).map((row) => row.runId ?? "");
    waits = new Map((await visit.call("GetWaits", { runIds })).waits?.map((wait) => [wait.runId, wait]));
    [rows, pages.next] = [page.operations ?? [], page.nextPageToken ?? ""];
  });
  return () => [
    heading("Standalone Nexus operations"),
    finder(),
    rows && (rows.length
      ? table("operations", COLUMNS, rows.map((row) => ({
        key: row.runId,
        cells: [runState(row.status, waits.get(row.runId)), name(row.operationId), name(`${row.endpoint}: ${row.operation}`),
          name(waits.get(row.runId)?.summary), stamp(row.scheduleTime),
          !row.closeTime && h("div.buttons", action("Cancel", row), action("Terminate", row))],
      })))
      : empty(query ? "No operation matches" : "No standalone Nexus operations yet")),
    pages.buttons(),
  ];
}
