// What users do to many workflows: batch jobs.
import { asCallError, call } from "./api.js";
import { EFFECTS, identity, INPUT, REASON } from "./actions.js";
import { command, curl, drawDialog, openAction, send } from "./dialog.js";
import { h } from "./dom.js";
import { and, int, plural } from "./format.js";
import { splitArguments, toPayloads } from "./payloads.js";
import { href, route } from "./visit.js";

export const RUNNING = "ExecutionStatus IN ('Running', 'Paused')";

/** @type {Record<string, BulkKind>} */
const KINDS = {
  Signal: {
    word: "signal",
    text: "Each workflow receives the signal once.",
    fields: [{ name: "name", label: "Name" }, INPUT],
    operation: ({ name, input }) => ({ signalOperation: { signal: name, input: toPayloads(input), identity } }),
  },
  "Retry now": {
    text: `${EFFECTS.retry} An attempt that is running is asked to stop. Paused activities stay paused.`,
    operation: (_, type) =>
      ({ resetActivitiesOperation: { identity, keepPaused: true, ...(type ? { type } : { matchAll: true }) } }),
  },
  Unpause: {
    word: "unpause-activities",
    text: "Their paused activities continue.",
    operation: () => ({ unpauseActivitiesOperation: { identity, matchAll: true } }),
  },
  Cancel: {
    word: "cancel",
    text: `For each workflow: ${EFFECTS.cancel}`,
    operation: () => ({ cancellationOperation: { identity } }),
  },
  Reset: {
    text: "A new run replaces each one. All steps after the point run again, with their effects.",
    isFinal: true,
    includesEnded: true,
    fields: [{ name: "point", label: "Reset to", choices: [["last", "The last workflow task"], ["first", "The beginning"]] }],
    operation: ({ point }) => ({ resetOperation: { identity, options: { [`${point}WorkflowTask`]: {} } } }),
  },
  Terminate: {
    word: "terminate",
    text: `For each workflow: ${EFFECTS.terminate}`,
    isFinal: true,
    operation: () => ({ terminationOperation: { identity } }),
  },
};

export const BULK_VERBS = Object.keys(KINDS);

/** @param {string} verb @param {string} filter @param {string} [activityType] the only activities to retry */
export function bulk(verb, filter, activityType) {
  const kind = KINDS[verb];
  const query = filter || "WorkflowId IS NOT NULL";
  let total = 0;
  let sentence = "Counting…";
  const counted = and(query, kind.includesEnded ? "RaftoralHasSuccessor = false" : RUNNING);
  call("CountWorkflowExecutions", { namespace: route().namespace, query: counted })
    .then((answer) => {
      total = int(answer.count);
      sentence = `This acts on ${plural(total, kind.includesEnded ? "workflow" : "running workflow")}.`;
    }, (error) => (sentence = asCallError(error).message))
    .then(drawDialog);

  /** @param {Values} values @param {string} jobId */
  const request = (values, jobId) =>
    ({ jobId, visibilityQuery: query, reason: values.reason, ...kind.operation(values, activityType) });
  openAction({
    title: activityType ? `${verb}: ${activityType}` : `${verb}: a batch job`,
    text: kind.text,
    verb,
    isFinal: kind.isFinal,
    fields: [...(kind.fields ?? []), REASON],
    preview: () => h("p.preview", h("strong", sentence)),
    isReady: () => total > 0,
    command(values, jobId) {
      const value = splitArguments(values.input ?? "");
      const hasNoCommand = verb === "Retry now" || (verb === "Signal" && value.length !== 1);
      if (hasNoCommand) return curl("StartBatchOperation", request(values, jobId));
      const flags = { query, signal: values.name, value, reason: values.reason, yes: true };
      return command("raftoral batch start", flags, kind.word ?? `reset-to-${values.point}-task`);
    },
    async perform(values, job) {
      await send("StartBatchOperation", request(values, job));
      location.hash = href("batches", { job });
      return "The batch job has started.";
    },
  });
}
