// The types of a run's timeline, and of the actions on runs.

interface BulkKind {
  /** Of `raftoral batch start`. */
  word?: string;
  text: string;
  fields?: Field[];
  isFinal?: boolean;
  includesEnded?: boolean;
  operation: (values: Values, activityType?: string) => Requests["StartBatchOperation"];
}

/** The run that an action is about. */
interface Subject {
  run: Execution;
  steps: Step[];
  resetPoints: number[];
  hasWorker: boolean;
}

/** Times are Unix milliseconds. */
interface Step {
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
  activityId?: string;
  pending?: PendingActivity;
  queue?: string;
  worker?: string;
  caller?: string;
  principal?: HistoryEvent["principal"];
  execution?: Strings<"workflowId" | "runId" | "namespace">;
}

/** One step, or a cycle of `period` steps with its repetitions. */
type Fold = { period: number; steps: Step[] };
