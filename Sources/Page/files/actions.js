// What users do to one workflow.
import { call, FUNCTION_QUEUE, randomId } from "./api.js";
import { command, drawDialog, openAction, send } from "./dialog.js";
import { h } from "./dom.js";
import { clip, count } from "./format.js";
import { code, facts, failure, payloads } from "./parts.js";
import { listText, payloadValue, splitArguments, toPayloads } from "./payloads.js";
import { route, runHref, shared } from "./visit.js";

export const identity = "raftoral-page";
/** @type {Field} */
export const INPUT = { name: "input", label: "Input", isJSON: true, isOptional: true, hint: 'JSON arguments: "Ada", {"cents": 1200}' };
/** @type {Field} */
export const REASON = { name: "reason", label: "Reason" };
export const EFFECTS = {
  cancel: "Its code may undo finished steps before it ends.",
  terminate: "It ends at once. No step is undone.",
  retry: "The next attempt begins at once, and attempts are counted from 1 again.",
};

/** @param {Execution} run */
const flagsOf = (run) => ({ "workflow-id": run.workflowId, "run-id": run.runId });
/** @param {Execution} run */
const shortId = (run) => clip(run.workflowId ?? "", 80);

/** @param {{type?: string, queue?: string, input?: Payloads}} like */
export function start(like = {}) {
  /** @type {string[]} */
  let queues = [];
  const listed = call("ListQueues", { namespace: route().namespace });
  listed.then((answer) => (queues = (answer.queues ?? []).map((queue) => queue.name ?? "")), () => {});
  const types = () => (shared.overview?.types ?? []).map((type) => type.workflowType ?? "");
  openAction({
    title: "Start a workflow",
    verb: "Start",
    fields: [
      { name: "type", label: "Type", value: like.type, suggestions: types },
      { name: "queue", label: "Task queue", value: like.queue, hint: `${FUNCTION_QUEUE} for Swift workflows`,
        suggestions: () => [...new Set([...queues, FUNCTION_QUEUE])] },
      { name: "id", label: "Workflow id", value: randomId(6) },
      { ...INPUT, value: listText(like.input) },
    ],
    command: ({ type, queue, id, input }) =>
      command("temporal workflow start", { type, "task-queue": queue, "workflow-id": id, input: splitArguments(input) }),
    async perform({ type, queue, id, input }, requestId) {
      const { runId } = await send("StartWorkflowExecution", {
        workflowId: id, workflowType: { name: type }, taskQueue: { name: queue }, input: toPayloads(input), identity, requestId,
      });
      location.hash = runHref({ workflowId: id, runId });
      return "The workflow has started.";
    },
  });
}

/**
 * The field for the name of a handler. SDKs tell theirs by a query.
 * @param {Subject} subject @param {string} kind @returns {Field}
 */
function handlerField({ run, hasWorker, steps }, kind) {
  let names = steps.filter((step) => step.kind === kind || step.kind === `wait for ${kind}`).map((step) => step.name);
  if (hasWorker) {
    const request = { namespace: route().namespace, execution: run, query: { queryType: "__temporal_workflow_metadata" } };
    call("QueryWorkflow", request, { seconds: 5 }).then(({ queryResult }) => {
      /** @type {{name?: string}[]} */
      const handlers = payloadValue(queryResult?.payloads?.[0])?.definition?.[`${kind}Definitions`] ?? [];
      names = [...handlers.map(({ name }) => String(name ?? "")).filter((name) => !name.startsWith("__")), ...names];
      drawDialog();
    }).catch(() => {});
  }
  return { name: "name", label: "Name", suggestions: () => [...new Set(names)].slice(0, 50) };
}

/** @param {string} words @param {Execution} run @returns {Action["command"]} */
const messageCommand = (words, run) => ({ name, input }) =>
  command(`temporal workflow ${words}`, { ...flagsOf(run), name, input: splitArguments(input) });

/** @param {Subject} subject */
export const signal = (subject) => openAction({
  title: `Signal ${shortId(subject.run)}`,
  verb: "Send signal",
  fields: [handlerField(subject, "signal"), INPUT],
  command: messageCommand("signal", subject.run),
  async perform({ name, input }, requestId) {
    const request = { workflowExecution: subject.run, signalName: name, input: toPayloads(input), identity, requestId };
    await send("SignalWorkflowExecution", request);
    return "The signal is sent.";
  },
});

/** @param {Subject} subject */
export const query = (subject) => openAction({
  title: `Query ${shortId(subject.run)}`,
  verb: "Run query",
  isReading: true,
  fields: [handlerField(subject, "query"), INPUT],
  command: messageCommand("query", subject.run),
  async perform({ name, input }) {
    const answer = await send("QueryWorkflow", { execution: subject.run, query: { queryType: name, queryArgs: toPayloads(input) } });
    if (answer.queryRejected) throw new Error("A paused workflow answers no query.");
    return facts({ Result: payloads(answer.queryResult) || "none" });
  },
});

/** @param {Subject} subject */
export const callStack = ({ run }) => openAction({
  title: `Call stack of ${shortId(run)}`,
  verb: "Ask again",
  isReading: true,
  isImmediate: true,
  command: () => command("temporal workflow stack", flagsOf(run)),
  async perform() {
    const { queryResult } = await send("QueryWorkflow", { execution: run, query: { queryType: "__stack_trace" } });
    return h("div", code(String(payloadValue(queryResult?.payloads?.[0]) ?? listText(queryResult))));
  },
});

/** @param {Subject} subject */
export const update = (subject) => openAction({
  title: `Update ${shortId(subject.run)}`,
  verb: "Send update",
  fields: [handlerField(subject, "update"), INPUT],
  command: messageCommand("update execute", subject.run),
  async perform({ name, input }, updateId) {
    const { outcome } = await send("UpdateWorkflowExecution", {
      workflowExecution: subject.run,
      waitPolicy: { lifecycleStage: "UPDATE_WORKFLOW_EXECUTION_LIFECYCLE_STAGE_COMPLETED" },
      request: { meta: { updateId, identity }, input: { name, args: toPayloads(input) } },
    });
    if (!outcome) throw new Error("The update has no result yet. Send it again to keep waiting: it is applied only once.");
    return facts(outcome.failure ? { Failure: failure(outcome.failure) } : { Result: payloads(outcome.success) || "none" });
  },
});

/** @param {Subject} subject */
export const cancel = ({ run }) => openAction({
  title: `Cancel ${shortId(run)}`,
  text: EFFECTS.cancel,
  verb: "Cancel workflow",
  command: () => command("temporal workflow cancel", flagsOf(run)),
  async perform(_, requestId) {
    await send("RequestCancelWorkflowExecution", { workflowExecution: run, identity, requestId });
    return "The workflow is asked to end.";
  },
});

/** @param {Subject} subject @param {boolean} isPaused */
export const togglePause = ({ run }, isPaused) => openAction({
  title: `${isPaused ? "Unpause" : "Pause"} ${shortId(run)}`,
  text: isPaused ? "Workers get its tasks again." : "Workers get no new task of it. Signals and timers are recorded for later.",
  verb: isPaused ? "Unpause" : "Pause",
  fields: [REASON],
  command: ({ reason }) => command(`temporal workflow ${isPaused ? "unpause" : "pause"}`, { ...flagsOf(run), reason }),
  async perform({ reason }, requestId) {
    await send(isPaused ? "UnpauseWorkflowExecution" : "PauseWorkflowExecution", { ...run, reason, identity, requestId });
    return isPaused ? "The workflow continues." : "The workflow is paused.";
  },
});

/** @param {Subject} subject */
export const terminate = ({ run }) => openAction({
  title: `Terminate ${shortId(run)}`,
  text: EFFECTS.terminate,
  verb: "Terminate workflow",
  isFinal: true,
  fields: [REASON],
  command: ({ reason }) => command("temporal workflow terminate", { ...flagsOf(run), reason }),
  async perform({ reason }) {
    await send("TerminateWorkflowExecution", { workflowExecution: run, reason, identity });
    return "The workflow is terminated.";
  },
});

/**
 * "reserve, charge ×3"
 * @param {Step[]} steps
 */
function tally(steps) {
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const { name } of steps) counts.set(name, (counts.get(name) ?? 0) + 1);
  const names = [...counts].slice(0, 12).map(([name, times]) => clip(name, 60) + (times > 1 ? ` ×${count(times)}` : ""));
  return names.join(", ") + (counts.size > 12 ? `, and ${count(counts.size - 12)} more` : "");
}

/** @param {Subject} subject @param {number} [chosen] the event that ended a workflow task */
export function reset({ run, steps, resetPoints }, chosen = resetPoints.at(-1)) {
  const points = resetPoints.filter((point, at) => at < 20 || at >= resetPoints.length - 50 || point === chosen);
  const work = steps.filter((step) => /^((local )?activity|child|timer|sent .*)$/.test(step.kind));
  const choices = points.map((point) => {
    const next = work.find((step) => step.taskEventId === point);
    const last = steps.filter((step) => step.id < point).at(-1);
    const place = next ? `before ${next.name}` : last?.kind === "start" ? "the beginning" : `after ${last?.name}`;
    return [String(point), `Event ${point}, ${clip(place, 60)}`];
  });
  openAction({
    title: `Reset ${shortId(run)}`,
    text: "A new run continues from this point. If a run of this workflow is running, it is terminated.",
    verb: "Reset workflow",
    isFinal: true,
    fields: [{ name: "point", label: "Reset to", choices, value: String(chosen) }, REASON],
    preview(values) {
      const point = Number(values.point);
      // An activity that was open at the point has no result in the new run.
      const isRepeated = (/** @type {Step} */ step) =>
        step.id > point || (step.kind === "activity" && (step.endEventId ?? Infinity) > point);
      return h("div.preview", facts({
        "Runs again": tally(work.filter(isRepeated)) || "nothing",
        "Is kept": tally(work.filter((step) => !isRepeated(step))),
        "Arrives again": tally(steps.filter((step) => step.id > point && /^(signal|update)$/.test(step.kind))),
      }));
    },
    command: ({ point, reason }) => command("temporal workflow reset", { ...flagsOf(run), "event-id": point, reason }),
    async perform({ point, reason }, requestId) {
      const request = { workflowExecution: run, workflowTaskFinishEventId: point, reason, identity, requestId };
      const { runId } = await send("ResetWorkflowExecution", request);
      location.hash = runHref({ ...run, runId });
      return "This is the new run.";
    },
  });
}

/** @type {Record<string, [keyof Calls, string, string, string]>} */
const CONTROLS = {
  "Retry now": ["ResetActivityExecution", "reset", EFFECTS.retry, "The activity is retried."],
  Pause: ["PauseActivityExecution", "pause", "No further attempt begins until you unpause it.", "The activity is paused."],
  Unpause: ["UnpauseActivityExecution", "unpause", "The next attempt begins at once.", "The activity continues."],
};

/** @param {string} verb @param {Execution} run @param {PendingActivity} activity */
export function controlActivity(verb, run, { activityId, activityType }) {
  const [method, word, text, done] = CONTROLS[verb];
  openAction({
    title: `${verb}: ${clip(activityType?.name ?? "", 80)}`,
    text,
    verb,
    fields: word === "pause" ? [{ ...REASON, isOptional: true }] : [],
    command: ({ reason }) => command(`temporal activity ${word}`, { ...flagsOf(run), "activity-id": activityId, reason }),
    async perform({ reason }, requestId) {
      await send(method, { ...run, activityId, reason, identity, requestId });
      return done;
    },
  });
}
