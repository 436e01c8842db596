// load: how many workflows with one activity a server of Temporal's gRPC API completes each second. temporal_load.py runs it.
//
//   cc -O2 -o load load.c -lnghttp2        (Debian: apt-get install gcc libnghttp2-dev)
//   ./load [options] 127.0.0.1:PORT
//
// One thread is client and worker. It starts workflows and awaits their results as the SDKs do, without a sticky queue or an
// eager start. Exit code: 0 all results were right; 1 one was wrong or missing; 2 wrong use.
//
//   -c, -P, -k    workflows at once, polls of each kind, connections     -N NAMESPACE
//   -d, -w        seconds of the measurement, and of the warm-up         -b BYTES  of each input
//   -p PID,PID    of the servers, for their processor time
//   -L            for a slow server: measures longer until -c workflows have ended, and only reports refused and open ones
#define _GNU_SOURCE
#include "grpc_client.h"

enum { WORKFLOW_COMPLETED_EVENT = 2, ACTIVITY_COMPLETED_EVENT = 12, SCHEDULE_ACTIVITY = 1, COMPLETE_WORKFLOW = 4, CLOSE_EVENT_ONLY = 2 };
enum { RETRY_COUNT_MAX = 50, REFUSED_COUNT_MAX = 1000, DRAIN_SECONDS = 15, EXTENDED_SECONDS_MAX = 120 };

typedef struct { char id[96]; double startTime; } Workflow;

static const char *namespace = "default", *serverPIDs = "";
static long concurrency = 100, pollerCount = 32, inputBytes = 8;
static double warmUpSeconds = 3, seconds = 20, beginTime;
static bool allowsOpen, isOver;

static char queue[64], input[1 << 20], firstProblem[400];
static long startedCount, openCount, wrongCount, refusedCount;
/// The seconds from start to result of each workflow that has ended within the measurement, as doubles.
static Buffer latencies;

// ---- Calls

static double retryPause(Call *call) {
  bool isPoll = strstr(call->path, "/Poll");
  if (!*firstProblem && !(isPoll && call->status == DEADLINE_EXCEEDED))
    snprintf(firstProblem, sizeof firstProblem, "%s: status %d %s", strrchr(call->path, '/') + 1, call->status, call->problem);
  return isPoll || ((isTransient(call) || call->status == ABORTED) && call->failureCount <= RETRY_COUNT_MAX) ? .05 : 0;
}

static void request(const char *method, const char *timeout, Buffer *message, void (*handler)(Call *, Field), Workflow *workflow) {
  Call *call = makeCall(method, message);
  call->timeout = timeout;
  call->handler = handler;
  call->context = workflow;
  submit(call);
}

static void putString(Buffer *to, int field, const char *string) { putBytes(to, field, string, strlen(string)); }

/// Payloads with one JSON string.
static void putPayloads(Buffer *to, int field, const void *bytes, size_t count) {
  Buffer metadata = {0}, json = {0}, payload = {0}, payloads = {0};
  putString(&metadata, 1, "encoding");
  putString(&metadata, 2, "json/plain");
  putMessage(&payload, 1, &metadata);
  put(&json, "\"", 1);
  put(&json, bytes, count);
  put(&json, "\"", 1);
  putMessage(&payload, 2, &json);
  putMessage(&payloads, 1, &payload);
  putMessage(to, field, &payloads);
}

// ---- The client

static void startWorkflow(void);
static void onResult(Call *call, Field answer);

static void replaceWorkflow(Call *last) {
  if (last->status != OK) refusedCount++;
  free(last->context);
  openCount--;
  if (!isOver && refusedCount < REFUSED_COUNT_MAX) startWorkflow();
}

static void awaitResult(Workflow *workflow, Field pageToken) {
  Buffer message = {0};
  putString(&message, 1, namespace);
  putNamed(&message, 2, "%s", workflow->id);
  if (pageToken.count) putBytes(&message, 4, pageToken.bytes, pageToken.count);
  putNumber(&message, 5, true);  // wait_new_event
  putNumber(&message, 6, CLOSE_EVENT_ONLY);
  putNumber(&message, 7, true);  // skip_archival
  request("GetWorkflowExecutionHistory", "70S", &message, onResult, workflow);
}

static void onResult(Call *call, Field answer) {
  if (call->status != OK) return replaceWorkflow(call);
  Workflow *workflow = call->context;
  Field event = get(get(answer, 1), 1);
  if (!event.count) return awaitResult(workflow, get(answer, 3));
  if (get(event, 3).value != WORKFLOW_COMPLETED_EVENT || !memmem(event.bytes, event.count, workflow->id, strlen(workflow->id)))
    wrongCount++;
  double time = now(), latency = time - workflow->startTime;
  if (time >= beginTime && !isOver) put(&latencies, &latency, sizeof latency);
  replaceWorkflow(call);
}

static void onStart(Call *call, Field answer) {
  if (call->status != OK) return replaceWorkflow(call);
  awaitResult(call->context, (Field){0});
}

static void startWorkflow(void) {
  Workflow *workflow = calloc(1, sizeof *workflow);
  snprintf(workflow->id, sizeof workflow->id, "%s-%ld", queue, startedCount++);
  Buffer message = {0};
  putString(&message, 1, namespace);
  putString(&message, 2, workflow->id);
  putNamed(&message, 3, "Load");
  putNamed(&message, 4, "%s", queue);
  putPayloads(&message, 5, input, inputBytes);
  putString(&message, 9, "load");
  putString(&message, 10, workflow->id);
  openCount++;
  workflow->startTime = now();
  request("StartWorkflowExecution", "10S", &message, onStart, workflow);
}

// ---- The worker. The input and the result of the activity, and the result of the workflow, are the workflow's id.

static void pollFor(const char *method, void (*handler)(Call *, Field)) {
  Buffer message = {0};
  putString(&message, 1, namespace);
  putNamed(&message, 2, "%s", queue);
  putString(&message, 3, "load");
  request(method, "70S", &message, handler, NULL);
}

/// The server repeats a task whose completion has failed.
static void onCompletion(Call *call, Field answer) {}

static Buffer nextCommand(Field history, Field id) {
  Buffer command = {0}, attributes = {0};
  for (Field event; takeField(&history, &event);) {
    if (get(event, 3).value != ACTIVITY_COMPLETED_EVENT) continue;
    if (!memmem(event.bytes, event.count, id.bytes, id.count)) wrongCount++;
    putNumber(&command, 1, COMPLETE_WORKFLOW);
    putPayloads(&attributes, 1, id.bytes, id.count);
    putMessage(&command, 4, &attributes);
    return command;
  }
  putNumber(&command, 1, SCHEDULE_ACTIVITY);
  putString(&attributes, 1, "1");
  putNamed(&attributes, 2, "Echo");
  putNamed(&attributes, 4, "%s", queue);
  putPayloads(&attributes, 6, id.bytes, id.count);
  putDuration(&attributes, 9, 60000);
  putMessage(&command, 2, &attributes);
  return command;
}

static void onWorkflowTask(Call *call, Field task) {
  Field token = get(task, 1);
  if (token.count) {
    Buffer message = {0}, command = nextCommand(get(task, 8), get(get(task, 2), 1));
    putBytes(&message, 1, token.bytes, token.count);
    putMessage(&message, 2, &command);
    putString(&message, 3, "load");
    putString(&message, 9, namespace);
    request("RespondWorkflowTaskCompleted", "10S", &message, onCompletion, NULL);
  }
  pollFor("PollWorkflowTaskQueue", onWorkflowTask);
}

static void onActivityTask(Call *call, Field task) {
  Field token = get(task, 1), payloads = get(task, 8);
  if (token.count) {
    Buffer message = {0};
    putBytes(&message, 1, token.bytes, token.count);
    putBytes(&message, 2, payloads.bytes, payloads.count);
    putString(&message, 3, "load");
    putString(&message, 4, namespace);
    request("RespondActivityTaskCompleted", "10S", &message, onCompletion, NULL);
  }
  pollFor("PollActivityTaskQueue", onActivityTask);
}

// ---- The measurement

static double serverSeconds(void) {
  double sum = 0;
  for (char *rest = (char *)serverPIDs; *rest; rest += *rest == ',') {
    clockid_t clock;
    struct timespec used;
    long pid = strtol(rest, &rest, 10);
    if (pid <= 0 || clock_getcpuclockid(pid, &clock) || clock_gettime(clock, &used)) die(2, "-p %s: no such process", serverPIDs);
    sum += used.tv_sec + used.tv_nsec / 1e9;
  }
  return sum;
}

static int ascending(const void *one, const void *other) {
  return (*(double *)one > *(double *)other) - (*(double *)one < *(double *)other);
}

static void report(double cpuSeconds) {
  double *times = (double *)latencies.bytes;
  size_t count = latencies.count / sizeof *times;
  printf("%.1f workflows/s (%zu in %.1f s, %ld at once)", count / seconds, count, seconds, concurrency);
  if (count) {
    qsort(times, count, sizeof *times, ascending);
    printf("; p50 %.1f ms, p99 %.1f ms, max %.1f ms; server CPU %.3f ms a workflow", 1000 * times[(count - 1) / 2],
           1000 * times[(count - 1) * 99 / 100], 1000 * times[count - 1], 1000 * cpuSeconds / count);
  }
  if (*firstProblem || wrongCount || openCount)
    printf("\n  %ld repeated calls; workflows: %ld wrong, %ld refused, %ld left open. %s", retryCount, wrongCount, refusedCount,
           openCount, firstProblem);
  printf("\n");
}

static void readOptions(int count, char **arguments) {
  for (int option; (option = getopt(count, arguments, "c:P:k:d:w:p:N:b:L")) != -1;) switch (option) {
    case 'c': concurrency = atol(optarg); break;
    case 'P': pollerCount = atol(optarg); break;
    case 'k': connectionCount = atol(optarg); break;
    case 'd': seconds = atof(optarg); break;
    case 'w': warmUpSeconds = atof(optarg); break;
    case 'p': serverPIDs = optarg; break;
    case 'N': namespace = optarg; break;
    case 'b': inputBytes = atol(optarg); break;
    case 'L': allowsOpen = true; break;
    default: exit(2);
  }
  if (optind != count - 1 || concurrency < 1 || pollerCount < 1 || connectionCount < 1 || seconds <= 0 || warmUpSeconds < 0
      || (size_t)inputBytes > sizeof input)
    die(2, "usage: load [options] 127.0.0.1:PORT; the top of load.c has the options");
  address = arguments[optind];
}

int main(int count, char **arguments) {
  readOptions(count, arguments);
  memset(input, 'x', inputBytes);
  snprintf(queue, sizeof queue, "load-%d-%lx", getpid(), (long)time(NULL));
  connections = calloc(connectionCount, sizeof *connections);
  for (int i = 0; i < connectionCount; i++) dial(&connections[i]);
  beginTime = now() + warmUpSeconds;
  for (int i = 0; i < pollerCount; i++) {
    pollFor("PollWorkflowTaskQueue", onWorkflowTask);
    pollFor("PollActivityTaskQueue", onActivityTask);
  }
  for (int i = 0; i < concurrency; i++) startWorkflow();
  while (now() < beginTime) turn();
  double before = serverSeconds();
  while (now() < beginTime + seconds) turn();
  while (allowsOpen && latencies.count < concurrency * sizeof(double) && now() < beginTime + EXTENDED_SECONDS_MAX) turn();
  isOver = true;
  seconds = now() - beginTime;
  double cpuSeconds = serverSeconds() - before;
  while (openCount && now() < beginTime + seconds + DRAIN_SECONDS) turn();
  report(cpuSeconds);
  return wrongCount || (!allowsOpen && (openCount || refusedCount));
}
