// The types of a run's timeline, and of the actions on runs.

interface BulkKind {
  /** Of `raftoral batch start`. */
  word: string;
  title: string;
  text: string;
  fields?: Field[];
  flags?: (values: Values) => Flags;
  /** A pause and an answer have none, because Temporal's API has no such jobs. */
  operation?: (values: Values) => Requests["StartBatchOperation"];
  answer?: StepAnswer;
}

/** An answer to a step that has used up its attempts. */
interface StepAnswer {
  verb: string;
  /** Of the API, and of `raftoral step`. */
  word: "retry" | "complete" | "fail";
  fields: Field[];
  /** Continues "The step". */
  effect: string;
  /** Follows "Find out whether it has acted." */
  risk: string;
  done: string;
  isFinal?: boolean;
}

/** The run that an action is about. */
interface Subject {
  run: Execution;
  steps: Step[];
  resetPoints: number[];
  hasWorker: boolean;
  /** It has failed or timed out, or its workflow task keeps failing. */
  hasFault: boolean;
}

/** What the view of a run knows. */
interface RunState {
  subject: Subject;
  description: Description;
  info: RunInfo;
  history: import("../../Sources/2-Server/Page/files/steps.js").History;
  /** All events so far are loaded. */
  isWhole: boolean;
  wait?: Wait;
  failure?: Raftoral.RunFailure;
}

/** Times are Unix milliseconds. */
interface Step {
  /** What its newest attempt has emitted, by the numbers of the batches. A batch without values ends the stream. */
  stream?: { attempt: string; batches: Map<number, Payload | undefined> };
  /** Of its first event. */
  id: number;
  kind: string;
  name: string;
  tone: Tone;
  /** The same for steps that repeat each other. */
  pattern?: string;
  start: number;
  /** When a worker began its last attempt. */
  began?: number;
  end?: number;
  endEventId?: number;
  /** The event that completed the workflow task which asked for it. */
  taskEventId?: number;
  /** Of a timer. */
  length?: number;
  /** Of a fold: its repetitions. */
  times?: number;
  attempt?: number;
  note?: string;
  input?: Payloads;
  result?: Payloads;
  failure?: Failure;
  lastFailure?: Failure;
  summary?: Payload;
  childId?: string;
  activityId?: string;
  options?: Temporal.activity.ActivityOptions;
  pending?: PendingActivity;
  queue?: string;
  worker?: string;
  caller?: string;
  principal?: HistoryEvent["principal"];
  execution?: Strings<"workflowId" | "runId" | "namespace">;
}

/** One step, or a cycle of `period` steps with its repetitions. */
type Fold = { period: number; steps: Step[] };
