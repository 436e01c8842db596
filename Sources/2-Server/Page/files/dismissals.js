// Dismissing failures that need no retry: of one run, and of a group.
import { identity, REASON, runCommand, shortId } from "./actions.js";
import { IGNORES, Lookup, openJob, scope, selectRuns, within } from "./batch-dialog.js";
import { command, openAction, send } from "./dialog.js";
import { h } from "./dom.js";
import { int, plural } from "./format.js";

const EFFECT = "leaves the list of failures, and keeps its history. To run it again then needs consent.";

/** @param {Execution} run */
export const dismiss = (run) => openAction({
  title: `Dismiss the failure of ${shortId(run)}`,
  text: `The run ${EFFECT}`,
  verb: "Dismiss",
  fields: [REASON],
  command: ({ reason }) => runCommand("dismiss", run, { reason }),
  async perform({ reason }) {
    await send("DismissFailure", { workflowId: run.workflowId, runUuid: run.runId, reason });
    return "The failure was dismissed.";
  },
});

/**
 * Each run needs its own decision, so this takes only the first one of the problem.
 * @param {Problem} problem @param {string} namespace
 */
export const dismissSteps = ({ workflowId = "", runId = "" }, namespace) => openAction({
  title: `Dismiss the cancelled steps of ${shortId({ workflowId, runId })}`,
  text: "Find out first whether they have acted, or were needed. They are no longer reported, and neither is a failure of this run.",
  verb: "Dismiss",
  namespace,
  fields: [REASON],
  command: ({ reason }) => command("raftoral workflow dismiss", { run: runId, reason, namespace }, workflowId),
  async perform({ reason }) {
    await send("DismissFailure", { namespace, workflowId, runUuid: runId, reason });
    return "The steps were dismissed.";
  },
});

/** @param {string} query @param {string} namespace */
export function dismissMany(query, namespace) {
  const selections = new Lookup(() => selectRuns(query, namespace, "BATCH_REACH_NEWEST"));
  const selected = () => selections.get({}).answer;
  return openAction({
    title: "Dismiss these failures",
    text: `Each run that has failed on purpose, and has left nothing in effect, ${EFFECT} `
      + "The job skips the others, unless you ignore the advice.",
    verb: "Dismiss",
    isFinal: true,
    namespace,
    fields: [IGNORES, REASON],
    preview: () => selections.get({}).status ?? h("div.plan", scope(plural(selected()?.count, "workflow"), namespace)),
    isReady: () => int(selected()?.count) > 0,
    command: ({ ignores, reason }) => command("raftoral batch start",
      { query, "ignore-advice": Boolean(ignores), reason, expect: selected()?.digest, yes: true, namespace }, "dismiss"),
    async perform({ ignores, reason }, jobId) {
      await send("StartBatchDismissal",
        { namespace, query: within(query, selected()), ignoresAdvice: Boolean(ignores), jobId, reason, identity });
      return openJob(jobId, namespace);
    },
  });
}
