// The history of one run in memory. The SDK's own code performs its workflow tasks, and a test chooses each further event.

const { dirname, join } = require("node:path");

const internal = (path) => require(join(dirname(require.resolve("raftoral")), path));
const { keyOf } = internal("replay/ids");
const { decode, encode } = internal("wire/protobuf");
const { EventType } = internal("wire/schema");
const { pack, unpack } = internal("wire/values");

const EXECUTION = { workflowId: "run", runId: "5f0c7a52-93a1-4d0e-8a57-0c2f6f1b7e11" };
const LIMITS = { historyEvents: 51_200, historyBytes: 50 << 20, payloadBytes: 2 << 20 };
const ABILITIES = { pausesSteps: true, hasObjects: true, compensatesTimeouts: true, delaysChildren: true, passesSignals: false };
const EVENTS_OF_COMMANDS = {
  scheduleActivityTask: "activityTaskScheduled",
  requestCancelActivityTask: "activityTaskCancelRequested",
  startTimer: "timerStarted",
  cancelTimer: "timerCanceled",
  recordMarker: "markerRecorded",
  upsertWorkflowSearchAttributes: "upsertWorkflowSearchAttributes",
  startChildWorkflowExecution: "startChildWorkflowExecutionInitiated",
  cancelWorkflowExecution: "workflowExecutionCanceled",
  failWorkflowExecution: "workflowExecutionFailed",
  continueAsNewWorkflowExecution: "workflowExecutionContinuedAsNew",
  completeWorkflowExecution: "workflowExecutionCompleted",
};
const message = (name, fields) => decode(name, encode(name, fields));
const NOTHING = message("RespondWorkflowTaskCompletedResponse", {});
const logger = { debug() {}, info() {}, warn() {}, error() {} };

/** As `raftoral export` writes a field. */
function exported(name, value) {
  if (Buffer.isBuffer(this[name])) return this[name].toString("base64");
  if (name === "startToFireTimeout") return `${value.seconds + value.nanos / 1e9}s`;
  return name === "eventType" ? `EVENT_TYPE_${EventType[value]}` : value;
}

class OneRun {
  /** `events` is the beginning of another history. */
  constructor(events = [], workflowId = EXECUTION.workflowId, start = {}) {
    this.execution = { ...EXECUTION, workflowId };
    this.events = [...events];
    const names = { workflowType: { name: "main" }, taskQueue: { name: "queue" }, originalExecutionRunId: EXECUTION.runId };
    if (!events.length) this.add("workflowExecutionStarted", { ...names, workflowId, ...start });
  }

  /** A run that has begun with the rules of an older release. */
  static stored(langUsedFlags, ...others) {
    const run = new OneRun([], ...others);
    run.add("workflowTaskScheduled");
    run.add("workflowTaskStarted");
    run.add("workflowTaskCompleted", { sdkMetadata: { langUsedFlags } });
    return run;
  }

  /** Gives a run that has had its first workflow task the rules of an older release. */
  setFlags(langUsedFlags) {
    this.events[3].workflowTaskCompletedEventAttributes.sdkMetadata.langUsedFlags = langUsedFlags;
  }

  add(kind, attributes = {}, userMetadata = undefined) {
    const eventType = EventType[kind.replace(/[A-Z]/g, "_$&").toUpperCase()];
    const eventId = this.events.length + 1;
    this.events.push(message("HistoryEvent", { eventId, eventType, userMetadata, [`${kind}EventAttributes`]: attributes }));
  }

  all(kind) {
    const field = `${kind}EventAttributes`;
    return this.events.filter((event) => Object.hasOwn(event, field)).map((event) => ({ ...event[field], id: event.eventId }));
  }

  openSteps() {
    const kinds = ["Completed", "Failed", "TimedOut", "Canceled"];
    const ended = kinds.flatMap((kind) => this.all(`activityTask${kind}`)).map((event) => event.scheduledEventId);
    return this.all("activityTaskScheduled").filter(({ id }) => !ended.includes(id));
  }

  openTimers() {
    const ended = [...this.all("timerFired"), ...this.all("timerCanceled")].map((event) => event.startedEventId);
    return this.all("timerStarted").filter(({ id }) => !ended.includes(id));
  }

  isClosed() {
    return this.events.at(-1).eventType === EventType.WORKFLOW_EXECUTION_COMPLETED;
  }

  complete(step, result) {
    this.add("activityTaskCompleted", { scheduledEventId: step.id, result: pack(result) });
  }

  /** The open step as the worker has it. */
  closureOf({ activityId }) {
    return this.runs.entryOf(this.execution.runId).run.open.get(activityId);
  }

  /** The key that an attempt of this open step would get, if any. */
  keyOf(step, which = "identity") {
    const closure = this.closureOf(step);
    return keyOf(closure.run.originalId, closure[which]);
  }

  signal(signalName, value) {
    this.add("workflowExecutionSignaled", { signalName, input: pack(value) });
  }

  export() {
    return JSON.stringify({ history: { events: this.events } }, exported);
  }

  /** Starts a worker, which has an empty cache. `abilities` differ from those of today's server. `sdk` is a release's folder. */
  deploy(app, abilities = {}, sdk = undefined) {
    const { findsMistakes } = abilities;
    const { Runs } = sdk ? require(join(sdk, "dist/worker/runs")) : internal("worker/runs");
    const send = async (_, completion) => {
      setImmediate(this.endTask, { completion });
      return NOTHING;
    };
    const same = (_, request) => request;
    const channel = { send, pace: { milliseconds: () => 0 } };
    const client = {
      limits: { ...LIMITS, ...ABILITIES, ...abilities },
      learnLimits() {},
      settings: {},
      encode: same,
      seal: same,
      channel,
      ask: async () => {},
    };
    const steps = { reservedCount: 0, reserve: () => false, withdraw() {} };
    const report = (_, stall) => setImmediate(this.endTask, { stall });
    const checked = (packed) => packed;
    this.runs = new Runs({ app, client, steps, report, logger, findsMistakes, options: {}, stickyQueue: {}, checked });
  }

  /** One workflow task. Returns its `stall`, or the `answer` to the query "seen". */
  async task(fields = {}) {
    const previousStartedEventId = this.all("workflowTaskStarted").at(-1)?.id ?? 0;
    this.add("workflowTaskScheduled");
    this.add("workflowTaskStarted");
    const ids = { workflowExecution: this.execution, previousStartedEventId, startedEventId: this.events.length };
    const task = message("PollWorkflowTaskQueueResponse", { ...ids, ...fields, queries: { seen: { queryType: "seen" } } });
    task.history = { events: this.events.slice(this.runs.cache.entries.size ? previousStartedEventId : 0) };
    const { stall, completion } = await new Promise((resolve) => {
      this.endTask = resolve;
      this.runs.take(task, Infinity);
    });
    if (stall) {
      this.events.length -= 2;
      return { stall };
    }
    this.add("workflowTaskCompleted", { sdkMetadata: completion.sdkMetadata });
    for (const command of completion.commands) {
      const field = Object.keys(command).find((name) => name.endsWith("CommandAttributes"));
      if (command.protocolMessageCommandAttributes) {
        const [updateId, kind] = command[field].messageId.split("/");
        if (kind === "Acceptance") this.add("workflowExecutionUpdateAccepted", { protocolInstanceId: updateId });
        else this.add("workflowExecutionUpdateCompleted", { meta: { updateId } });
        continue;
      }
      const startedEventId = this.openTimers().find(({ timerId }) => timerId === command[field].timerId)?.id;
      this.add(
        EVENTS_OF_COMMANDS[field.replace("CommandAttributes", "")],
        { ...command[field], startedEventId },
        command.userMetadata,
      );
    }
    const { answer, errorMessage } = completion.queryResults.seen;
    return { answer: answer ? unpack(answer) : new Error(errorMessage) };
  }
}

module.exports = { OneRun };
