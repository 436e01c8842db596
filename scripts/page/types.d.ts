// The types that the JSDoc comments of Sources/Page/files name. Messages have the fields that the page reads, in proto3's JSON
// form, which leaves out default values.

// MARK: - The page

type Props = { selector?: never; [name: string]: unknown };
type Tag = { selector: string; props: Props; children: Child[] };
type Child = Tag | string | false | null | undefined | Child[];
/** Begins its polls, and returns what draws it. That gives nothing while the view loads. */
type View = (visit: import("../../Sources/Page/files/visit.js").Visit) => () => Child;
type Tone = "open" | "done" | "stuck" | "failed" | "ended" | "message" | "note";
type Values = Record<string, string>;

interface Field {
  name: string;
  label: string;
  value?: string;
  hint?: string;
  isOptional?: boolean;
  isJSON?: boolean;
  /** Pairs of a value and its label. */
  choices?: string[][];
  suggestions?: () => string[];
}

interface Action {
  title: string;
  text?: string;
  verb: string;
  fields?: Field[];
  /** It cannot be undone. */
  isFinal?: boolean;
  /** It changes nothing, so readers may do it. */
  isReading?: boolean;
  /** It needs no confirmation. */
  isImmediate?: boolean;
  isReady?: () => boolean;
  preview?: (values: Values) => Child;
  command: (values: Values, requestId: string) => string;
  /** A sentence closes the dialog. Anything else is an answer, which the dialog shows. */
  perform: (values: Values, requestId: string) => Promise<string | Tag>;
}

interface BulkKind {
  /** Of `raftoral batch start`. */
  word?: string;
  text: string;
  fields?: Field[];
  isFinal?: boolean;
  includesEnded?: boolean;
  operation: (values: Values, activityType?: string) => object;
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
  execution?: Execution;
}

/** One step, or a cycle of `period` steps with its repetitions. */
type Fold = { period: number; steps: Step[] };

// MARK: - Temporal's API

/** 64-bit integers are strings. */
type Int = string | number | undefined;
type Strings<Name extends string> = { [name in Name]?: string };
type Named = Strings<"name">;
type Paged = Strings<"nextPageToken">;
type Execution = Strings<"workflowId" | "runId" | "namespace">;
type Payload = { metadata?: Strings<"encoding">; data?: string };
type Payloads = { payloads?: Payload[] };
type Memo = { fields?: Record<string, Payload> };
type SearchAttributes = { indexedFields?: Record<string, Payload> };
type Outcome = { success?: Payloads; failure?: Failure };
type UpdateRequest = { meta?: Strings<"updateId" | "identity">; input?: Named & { args?: Payloads } };

interface Failure extends Strings<"message" | "stackTrace"> {
  cause?: Failure;
  applicationFailureInfo?: { type?: string; details?: Payloads };
  timeoutFailureInfo?: Strings<"timeoutType">;
}

interface HistoryEvent extends Strings<"eventId" | "eventTime" | "eventType"> {
  userMetadata?: { summary?: Payload };
  links?: { workflowEvent?: Execution }[];
  principal?: Strings<"type" | "name">;
}

/** Of all kinds of events. */
interface Attributes
  extends Strings<"activityId" | "timerId" | "startToFireTimeout" | "signalName" | "markerName" | "identity" | "cause" | "reason">,
    Strings<"scheduledEventId" | "initiatedEventId" | "startedEventId" | "workflowTaskCompletedEventId" | "protocolInstanceId">,
    Strings<"endpoint" | "service" | "operation">,
    Strings<"continuedExecutionRunId" | "originalExecutionRunId" | "newExecutionRunId"> {
  activityType?: Named;
  workflowType?: Named;
  taskQueue?: Named;
  workflowExecution?: Execution;
  attempt?: number;
  input?: Payloads;
  result?: Payloads;
  details?: Record<string, Payloads | undefined>;
  failure?: Failure;
  lastFailure?: Failure;
  meta?: UpdateRequest["meta"];
  request?: UpdateRequest;
  acceptedRequest?: UpdateRequest;
  outcome?: Outcome;
  searchAttributes?: SearchAttributes;
  upsertedMemo?: Memo;
}

interface RunInfo extends Strings<"status" | "startTime" | "closeTime" | "taskQueue" | "historyLength" | "historySizeBytes"> {
  execution?: Execution;
  parentExecution?: Execution;
  type?: Named;
  memo?: Memo;
  searchAttributes?: SearchAttributes;
}

interface PendingActivity extends Strings<"activityId" | "state" | "lastStartedTime" | "lastHeartbeatTime" | "lastWorkerIdentity"> {
  activityType?: Named;
  attempt?: number;
  maximumAttempts?: number;
  paused?: boolean;
  lastFailure?: Failure;
  heartbeatDetails?: Payloads;
}

interface Description {
  workflowExecutionInfo?: RunInfo;
  workflowExtendedInfo?: { cancelRequested?: boolean; resetRunId?: string };
  pendingActivities?: PendingActivity[];
}

interface Endpoint extends Strings<"id"> {
  spec?: Named & { target?: { worker?: Strings<"namespace" | "taskQueue">; external?: Strings<"url"> } };
}

type Slots = { currentAvailableSlots?: number; currentUsedSlots?: number };

interface WorkerReport
  extends Strings<"workerInstanceKey" | "workerIdentity" | "taskQueue" | "sdkName" | "sdkVersion" | "status" | "heartbeatTime"> {
  hostInfo?: Strings<"hostName">;
  deploymentVersion?: Strings<"buildId">;
  workflowTaskSlotsInfo?: Slots;
  activityTaskSlotsInfo?: Slots;
}

type CalendarRange = { start?: number; end?: number; step?: number };
type Calendar = { [name in "second" | "minute" | "hour" | "dayOfMonth" | "month" | "dayOfWeek" | "year"]?: CalendarRange[] };

interface Spec {
  structuredCalendar?: Calendar[];
  excludeStructuredCalendar?: Calendar[];
  interval?: Strings<"interval" | "phase">[];
  timezoneName?: string;
}

interface ScheduleTimes {
  recentActions?: (Strings<"actualTime" | "startWorkflowStatus"> & { startWorkflowResult?: Execution })[];
  futureActionTimes?: string[];
}

type ScheduleEntry = { scheduleId?: string; info?: ScheduleTimes & { spec?: Spec; workflowType?: Named; paused?: boolean } };

interface Schedule {
  spec?: Spec;
  action?: { startWorkflow?: { workflowType?: Named; taskQueue?: Named; input?: Payloads } };
  policies?: Strings<"overlapPolicy">;
  state?: { paused?: boolean; notes?: string };
}

type Job = Strings<"jobId" | "state" | "operationType" | "startTime" | "closeTime" | "identity" | "reason" | "query"> &
  Strings<"totalOperationCount" | "completeOperationCount" | "failureOperationCount">;

// MARK: - proto/sign_in.proto

type Grant = Strings<"token" | "refreshToken" | "name"> & { lifetimeSeconds?: number };
/** What the browser stores. A fixed token has no times. */
type Session = Strings<"id" | "token" | "refreshToken" | "name"> & { expiry?: number; renewal?: number; isSignedOut?: boolean };

// MARK: - proto/diagnosis.proto

interface Problem
  extends Execution,
    Strings<"reason" | "count" | "summary" | "remedy" | "sinceMilliseconds" | "query" | "taskQueue" | "activityType">,
    Strings<"cause" | "buildId" | "scheduleId" | "deadlineMilliseconds"> {
  workflowTypes?: string[];
  isOfActivities?: boolean;
  isOfOperations?: boolean;
  attempt?: number;
}

interface TypeReport extends Strings<"workflowType" | "runningCount" | "stuckCount" | "completedCount" | "failedCount"> {
  endedCounts?: string[];
  failedCounts?: string[];
}

interface NodeReport extends Strings<"nodeId" | "address" | "lagEntryCount" | "diskProblem" | "version"> {
  answers?: boolean;
  isVoter?: boolean;
  isNonVoter?: boolean;
  isLeader?: boolean;
  facts?: Strings<"startedMilliseconds" | "memoryBytes" | "cacheBytes" | "cacheBytesMax" | "diskFreeBytes"> &
    Strings<"certificateExpiryMilliseconds">;
}

interface ClusterReport extends Strings<"health" | "verdict" | "clusterId" | "answeringNodeId" | "backupMilliseconds" | "archiveMilliseconds"> {
  notes?: string[];
  nodes?: NodeReport[];
  events?: Strings<"milliseconds" | "text">[];
}

type NamespaceUsage = Strings<"runningCount" | "runningQuota" | "storedByteCount" | "storedByteQuota" | "callsPerSecondQuota">;

interface Overview
  extends Strings<"health" | "verdict" | "stuckCount" | "stuckQuery" | "nowMilliseconds" | "stateMilliseconds" | "role"> {
  cluster?: ClusterReport;
  problems?: Problem[];
  omittedProblemCount?: number;
  runningActivityCount?: string;
  stuckActivityCount?: string;
  stuckOperationCount?: string;
  waiting?: Strings<"reason" | "count" | "query">[];
  types?: TypeReport[];
  omittedTypeCount?: number;
  usage?: NamespaceUsage;
  learnsAboutWorkers?: boolean;
  namespaces?: string[];
}

interface Wait
  extends Execution,
    Strings<"reason" | "summary" | "remedy" | "sinceMilliseconds" | "untilMilliseconds" | "activityId" | "query"> {
  isStuck?: boolean;
  attempt?: number;
  stuckChildren?: (Execution & Strings<"summary">)[];
}

interface Queue extends Strings<"name" | "backlogCount" | "oldestMilliseconds" | "problem" | "similarTaskQueue"> {
  isForActivities?: boolean;
  dispatchRate?: number;
  pollers?: Strings<"identity" | "lastPollMilliseconds">[];
}

type OperationInfo = Strings<"operationId" | "runId" | "status" | "endpoint" | "operation" | "scheduleTime" | "closeTime">;

interface ActivityInfo
  extends Strings<"activityId" | "runId" | "status" | "runState" | "taskQueue" | "scheduleTime" | "closeTime" | "lastWorkerIdentity"> {
  activityType?: Strings<"name">;
  attempt?: number;
  lastFailure?: Failure;
}

/** The response of each method that the page calls. */
interface Calls {
  GetSignIn: Strings<"issuer" | "name" | "address"> & { usesTls?: boolean; isProxied?: boolean };
  BeginSignIn: Strings<"url">;
  FinishSignIn: Grant;
  SignOut: object;
  GetOverview: Overview;
  ResendCallbacks: Strings<"count" | "nextPageToken">;
  GetWaits: { waits?: Wait[] };
  ListQueues: { queues?: Queue[]; omittedCount?: number; learnsAboutWorkers?: boolean };
  ListWorkers: Paged & { workersInfo?: { workerHeartbeat?: WorkerReport }[] };
  ListNexusEndpoints: Paged & { endpoints?: Endpoint[] };
  ListWorkflowExecutions: Paged & { executions?: RunInfo[] };
  CountWorkflowExecutions: { count?: string; groups?: { groupValues?: Payload[]; count?: string }[] };
  DescribeNamespace: { config?: { historyArchivalState?: string } };
  DescribeWorkflowExecution: Description;
  GetWorkflowExecutionHistory: Paged & { history?: { events?: HistoryEvent[] } };
  StartWorkflowExecution: Strings<"runId">;
  ResetWorkflowExecution: Strings<"runId">;
  QueryWorkflow: { queryResult?: Payloads; queryRejected?: object };
  UpdateWorkflowExecution: { outcome?: Outcome };
  SignalWorkflowExecution: object;
  RequestCancelWorkflowExecution: object;
  TerminateWorkflowExecution: object;
  ListNexusOperationExecutions: Paged & { operations?: OperationInfo[] };
  RequestCancelNexusOperationExecution: object;
  TerminateNexusOperationExecution: object;
  PauseWorkflowExecution: object;
  UnpauseWorkflowExecution: object;
  ListActivityExecutions: Paged & { executions?: ActivityInfo[] };
  DescribeActivityExecution: { info?: ActivityInfo; input?: Payloads; outcome?: { result?: Payloads; failure?: Failure } };
  RequestCancelActivityExecution: object;
  TerminateActivityExecution: object;
  ResetActivityExecution: object;
  PauseActivityExecution: object;
  UnpauseActivityExecution: object;
  ListWorkerDeployments: Paged & { workerDeployments?: Strings<"name">[] };
  DescribeWorkerDeployment: {
    workerDeploymentInfo?: Strings<"name"> & {
      routingConfig?: { rampingVersionPercentage?: number };
      versionSummaries?: (Strings<"status" | "createTime"> & { deploymentVersion?: Strings<"buildId"> })[];
    };
  };
  ListSchedules: Paged & { schedules?: ScheduleEntry[] };
  DescribeSchedule: {
    schedule?: Schedule;
    info?: ScheduleTimes & Strings<"actionCount" | "overlapSkipped" | "missedCatchupWindow" | "bufferSize">;
  };
  PatchSchedule: object;
  DeleteSchedule: object;
  ListBatchOperations: Paged & { operationInfo?: Job[] };
  DescribeBatchOperation: Job;
  StartBatchOperation: object;
  StopBatchOperation: object;
}
