// The options of a new workflow, which a start and a schedule share.
import { call, FUNCTION_QUEUE } from "./api.js";
import { markAsInput } from "./codec.js";
import { drawDialog, NoCommand } from "./dialog.js";
import { DURATION, lines, number, optionsOf, TEXT } from "./form.js";
import { clip } from "./format.js";
import { encodingOf, jsonPayload, listText, payloadText, payloadValue, splitArguments, toPayloads } from "./payloads.js";
import { route, shared } from "./visit.js";

/** @type {Format<Payloads>} */
const ARGUMENTS = { show: listText, parse: toPayloads, words: splitArguments, field: { isJSON: true, isHalf: false } };

/** @type {Format<Payload>} */
const NOTE = {
  show: (payload) => String(payloadValue(payload) ?? payloadText(payload)),
  parse: (text) => (text ? markAsInput(jsonPayload(JSON.stringify(text))) : undefined),
  field: { isHalf: false },
};

/** @type {Format<string[]>} */
const NAMES = { show: (value = []) => value.join("\n"), parse: lines, words: lines, field: { isLines: true } };

/** @type {Format<Temporal.workflow.VersioningOverride>} */
const VERSION = {
  show: ({ pinned, pinnedVersion = "" } = {}) =>
    (pinned?.version ? `${pinned.version.deploymentName}.${pinned.version.buildId}` : pinnedVersion),
  parse(text) {
    if (!text) return undefined;
    const [, deploymentName, buildId] = /^([^.:]+)[.:](.+)$/.exec(text.trim()) ?? [];
    if (!buildId) throw new Error("write the deployment and the build id, such as shop.1.1.");
    return { pinned: { behavior: "PINNED_OVERRIDE_BEHAVIOR_PINNED", version: { deploymentName, buildId } } };
  },
};

/**
 * The name and the JSON of `name=value`. A value that does not look like JSON is text.
 * @param {string} line
 */
function pair(line) {
  const [, name, value] = /^([^=]+?)\s*=\s*(.*)$/s.exec(line) ?? [];
  if (!name) throw new Error(`write name=value on each line, not "${clip(line, 40)}".`);
  try {
    JSON.parse(value);
    return [name, value];
  } catch {
    if (/^["[{]/.test(value)) throw new Error(`the value of ${clip(name, 40)} is not valid JSON.`);
    return [name, JSON.stringify(value)];
  }
}

/** @param {[string, Payload]} entry */
const pairLine = ([name, payload]) => `${name}=${payloadText(payload)}`.replace(/[\r\n]/g, " ").trim();

/** @param {(json: string) => Payload} toPayload @returns {Format<Record<string, Payload>>} */
const pairs = (toPayload) => ({
  field: { isLines: true, isHalf: false },
  show: (fields = {}) => Object.entries(fields).map(pairLine).sort().join("\n"),
  parse(text, before = {}) {
    const kept = new Map(Object.entries(before).map((entry) => [pairLine(entry), entry]));
    /** @type {Map<string, Payload>} */
    const fields = new Map();
    for (const line of lines(text)) {
      // The line of a value that was not decoded when the form opened stands for that value, too.
      const sealed = /=\([\w./+-]+, [\d,]+ bytes?\)$/.test(line) && before[pair(line)[0]];
      const [name, payload] = kept.get(line) ?? [pair(line)[0], sealed || toPayload(pair(line)[1])];
      if (fields.has(name)) throw new Error(`${clip(name, 40)} appears twice.`);
      fields.set(name, payload);
    }
    return Object.fromEntries(fields);
  },
  words(text, initial) {
    const [now, before] = [lines(text), lines(initial)];
    const isRemoved = (/** @type {string} */ old) => !now.some((line) => line.split("=")[0].trim() === old.split("=")[0]);
    if (now.length && before.some(isRemoved)) throw new NoCommand("No raftoral command removes a single memo or search attribute.");
    const changed = now.filter((line) => !before.includes(line));
    if (now.length && !changed.length) return undefined;
    return changed.map((line) => pair(line).join("="));
  },
});

/** Suggests the task queues of the namespace, once they have loaded. */
function queueSuggestions() {
  let queues = [FUNCTION_QUEUE];
  call("ListQueues", { namespace: route().namespace }).then((answer) => {
    queues = [...new Set([...(answer.queues ?? []).map((queue) => queue.name ?? ""), FUNCTION_QUEUE])];
    drawDialog();
  }, () => {});
  return () => queues;
}

/** @param {Payloads | undefined} input */
function inputHelp(input) {
  const other = input?.payloads?.map(encodingOf).find((encoding) => encoding !== "json/plain" && encoding !== "binary/null");
  return other && `This input is stored as ${other}. Leave it unchanged to send the same bytes, or replace all of it with plain JSON.`;
}

/** @template Message @param {(message: Message) => NewWorkflow} workflow @param {Message} original */
export function basicOptions(workflow, original) {
  const types = () => (shared.overview?.types ?? []).map((type) => type.workflowType ?? "");
  const type = optionsOf((/** @type {Message} */ message) => (workflow(message).workflowType ??= {}));
  const queue = optionsOf((/** @type {Message} */ message) => (workflow(message).taskQueue ??= {}));
  return [
    type("name", TEXT, "type", "Workflow type", { isOptional: false, suggestions: types }),
    queue("name", TEXT, "task-queue", "Task queue",
      { name: "queue", isOptional: false, hint: `${FUNCTION_QUEUE} for Swift`, suggestions: queueSuggestions() }),
    optionsOf(workflow)("input", ARGUMENTS, "input", "Input",
      { hint: 'JSON arguments: "Ada", {"cents": 1200}', help: inputHelp(workflow(original).input) }),
  ];
}

/** @template Message @param {(message: Message) => NewWorkflow} workflow */
export function furtherOptions(workflow) {
  /** @template Part @param {string} section @param {(workflow: NewWorkflow) => Part} part */
  const within = (section, part) => optionsOf((/** @type {Message} */ message) => part(workflow(message)), { section });
  const [LABELS, ROUTING] = ["Memo and search attributes", "Priority and version"];
  const timeout = within("Timeouts", (all) => all);
  const retry = within("Retries", (all) => (all.retryPolicy ??= {}));
  const priority = within(ROUTING, (all) => (all.priority ??= {}));
  const note = within("Description", (all) => (all.userMetadata ??= {}));
  const help = "One name=value on each line. A value is JSON or plain text.";
  return [
    within(LABELS, (all) => (all.memo ??= {}))("fields", pairs((json) => markAsInput(jsonPayload(json))), "memo", "Memo",
      { hint: "channel=web", help }),
    within(LABELS, (all) => (all.searchAttributes ??= {}))("indexedFields", pairs(jsonPayload), "search-attribute", "Search attributes",
      { hint: "Customer=c7", help: "Filters find workflows by these. They are never encrypted." }),
    timeout("workflowExecutionTimeout", DURATION, "execution-timeout", "Execution timeout",
      { hint: "none", help: "For all runs together, such as 1h30m." }),
    timeout("workflowRunTimeout", DURATION, "run-timeout", "Run timeout", { hint: "none", help: "For each run." }),
    timeout("workflowTaskTimeout", DURATION, "task-timeout", "Task timeout", { hint: "10s" }),
    retry("maximumAttempts", number(1), "attempts", "Maximum attempts", { hint: "unlimited" }),
    retry("backoffCoefficient", number(1, 1000, false), "retry-backoff", "Backoff coefficient", { hint: "2" }),
    retry("initialInterval", DURATION, "retry-interval", "Initial interval", { hint: "1s" }),
    retry("maximumInterval", DURATION, "retry-max-interval", "Maximum interval", { hint: "100 times the initial interval" }),
    retry("nonRetryableErrorTypes", NAMES, "non-retryable", "Non-retryable errors",
      { isHalf: false, hint: "One error type per line", help: "If this whole section is empty, a failed workflow is not retried." }),
    priority("priorityKey", number(1, 5), "priority", "Priority", { hint: "3 (1 is first, 5 is last)" }),
    within(ROUTING, (all) => all)("versioningOverride", VERSION, "pinned-version", "Pinned version", { hint: "deployment.build" }),
    priority("fairnessKey", TEXT, "fairness-key", "Fairness key"),
    priority("fairnessWeight", number(0.001, 1000, false), "fairness-weight", "Fairness weight", { hint: "1" }),
    note("summary", NOTE, "summary", "Summary"),
    note("details", NOTE, "details", "Details", { isLines: true }),
  ];
}

/**
 * An empty retry policy would mean unlimited retries, whereas an empty section of the form means none.
 * @param {{retryPolicy?: Temporal.common.RetryPolicy}} workflow
 */
export function dropEmptyRetries(workflow) {
  if (!Object.values(workflow.retryPolicy ?? {}).flat().some(Boolean)) delete workflow.retryPolicy;
}

/**
 * Commands start a Swift workflow if they get no task queue.
 * @param {Flags} flags @returns {Flags}
 */
export const withoutSwiftQueue = (flags) => (flags["task-queue"] === FUNCTION_QUEUE ? { ...flags, "task-queue": undefined } : flags);
