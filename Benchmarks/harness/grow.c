// grow: what it costs a server that speaks Temporal's gRPC API to hold many or large workflows. The Python files here run it.
//
//   cc -O2 -o grow grow.c -lnghttp2 -lpthread        (Debian: apt-get install gcc libnghttp2-dev)
//   ./grow [options] HOST:PORT[,HOST:PORT...] MODE N
//
// One thread is client and worker at once, with a sticky queue as the SDKs have. The worker keeps no state: it decides from
// the new events of a task. A second thread watches for stalls. Prints "name: value" lines.
// With several addresses it is one worker at each, with its own polls and sticky queue. All other calls go to them in turn.
// Exit code: 0 all N were done and right; 1 the server refused, lost or miscounted something; 2 wrong use.
//
//   waiting N    starts N runs; each does -a activities, then waits for a signal, with a timer of 30 days
//   paused N     starts N runs; the single attempt of their activity fails, and it pauses
//   wake N       signals N waiting runs; by -s, they end (end), end after a child (child), or keep waiting (note)
//   terminate N  terminates N runs
//   entities N   starts N runs, and sends each -e signals, one after the other
//   ended N      runs N workflows with -a activities to their ends; they have 10 types and 1,000 values of an attribute
//   lists N      after `ended N`: eight lists and counts, each compared with the right answer; `count N` is the last one
//   pages N      after `ended N` in an empty namespace: first pages and counts by one field
//   read N       describes N runs, and fetches their histories
//   timers N     N runs whose timers are due in the same second, -w seconds from now
//   backlog N    starts N runs without a worker; `drain N` ends them
//   fanout N     N runs, each with -W activities at once; `alarms N`: with -W timers, due in -w seconds
//   jobs N       runs N activities without a workflow to their ends; `queue N` only starts them, and `work N` ends them
//   steps N      runs N of Raftoral's Swift workflow `fibonacci`, of -a steps each, and waits for their results
//   keys N       gives N keys of the object class `Idle` a state, each with one call
//   idle N       only measures, for N seconds
//
//   -p PID, -D DIRECTORY  of the server, for its figures     -x PREFIX, -o NUMBER  of the ids, and of the first run
//   -b BYTES  of each input, result and signal               -N NAMESPACE
//   -c, -P, -q, -k  runs at once, polls of each kind, task queues, connections
//   -R RATE   begins at most so many runs a second           -S SECONDS  gives up without progress
//   -r        starts with the policy REJECT_DUPLICATE        -t  prints figures for each tenth of the work
//   -u        uses no sticky queue: each task has the whole history
//   -O        keeps to the rate -R however many runs are open, and drops a run whose start finds the server overloaded
//   -m SPAN   takes the N runs from among SPAN, in scattered order
//   -d        lets each activity return a new payload, instead of its input
//   -i        fills payloads with random bytes, which cannot be compressed, instead of random letters
//   -l        prints "started ID TIME" and "ended ID TIME" for each start and end that the server acknowledges
//   -L        prints "sent ID TIME" for each start that it sends
#define _GNU_SOURCE
#include <ftw.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/stat.h>

#include "grpc_client.h"

// ---- Options

static const char *namespace = "default", *prefix = "grow", *dataDirectory, *signalName = "end";
static long total, span, first, activityCount = 3, payloadBytes = 1024, signalCount = 1250, width = 2000;
static long concurrency = 200, pollerCount = 32, queueCount = 1, workerCount = 1, leadSeconds = 30, patience = 30;
static long serverPID, runsPerSecond;
static int ownPID;
static bool isIncompressible, hasDistinctResults, rejectsDuplicates, showsTenths, logsAnswers, logsRequests, isOpenLoop, isSticky = true;

// ---- Payloads

static char noise[4 << 20];

/// A JSON string of `count` bytes, or more if `head` needs them. The rest is random letters.
static void putPayload(Buffer *to, int field, const char *head, long count) {
  Buffer metadata = {0}, payload = {0}, json = {0};
  long rest = count - 2 - (long)strlen(head);
  putText(&metadata, 1, "encoding");
  putText(&metadata, 2, "json/plain");
  putMessage(&payload, 1, &metadata);
  put(&json, "\"", 1);
  put(&json, head, strlen(head));
  if (rest > 0) put(&json, noise + random() % (sizeof noise - rest), rest);
  put(&json, "\"", 1);
  putMessage(&payload, 2, &json);
  putMessage(to, field, &payload);
}

/// One payload of `payloadBytes` that begins with "RUN STEP ".
static void putPayloads(Buffer *to, int field, long run, long step) {
  Buffer payloads = {0};
  char head[48];
  snprintf(head, sizeof head, "%ld %ld ", run, step);
  putPayload(&payloads, 1, head, payloadBytes);
  putMessage(to, field, &payloads);
}

static const char *text(Field field) {
  static char copy[128];
  snprintf(copy, sizeof copy, "%.*s", (int)(field.count < 127 ? field.count : 127), field.count ? (char *)field.bytes : "");
  return copy;
}

// ---- Calls

static bool isShed(Call *call) { return isOpenLoop && call->status == RESOURCE_EXHAUSTED && strstr(call->path, "/Start"); }

/// A call that may succeed later is repeated for 5 s; after that it counts as refused.
static double retryPause(Call *call) { return !isShed(call) && isTransient(call) && now() < call->firstFailure + 5 ? .5 : 0; }

static void begin(const char *method, Buffer *request, void (*handler)(Call *, Field), long run, void *context) {
  Call *call = makeCall(method, request);
  call->handler = handler;
  call->run = run;
  call->context = context;
  submit(call);
}

/// One call, to its end. The caller releases it.
static Call *ask(const char *method, Buffer *request) {
  Call *call = makeCall(method, request);
  submit(call);
  for (double end = now() + 80; !call->isOver; turn()) if (now() > end) die(1, "%s: no answer", method);
  return call;
}

// ---- What the server's process uses

/// The number after `key` in a file of /proc/PID.
static double procNumber(const char *file, const char *key) {
  char path[96], content[4096];
  snprintf(path, sizeof path, "/proc/%ld/%s", serverPID, file);
  int descriptor = open(path, O_RDONLY);
  if (descriptor < 0) return 0;
  ssize_t count = read(descriptor, content, sizeof content - 1);
  close(descriptor);
  content[count < 0 ? 0 : count] = 0;
  char *place = strstr(content, key);
  return place ? atof(place + strlen(key)) : 0;
}

static double mainThreadSeconds(void) { return procNumber("schedstat", "") / 1e9; }

typedef struct { double time, ownCPU, cpu, mainThread, resident, written, read; } Usage;

static Usage usage(void) {
  Usage used = {.time = now(), .ownCPU = (double)clock() / CLOCKS_PER_SEC};
  clockid_t clock;
  struct timespec cpu;
  if (!serverPID || clock_getcpuclockid(serverPID, &clock) || clock_gettime(clock, &cpu)) return used;
  used.cpu = cpu.tv_sec + cpu.tv_nsec / 1e9;
  used.mainThread = mainThreadSeconds();
  used.resident = procNumber("status", "VmRSS:") * 1024;
  used.written = procNumber("io", "\nwrite_bytes:");
  used.read = procNumber("io", "rchar:");
  return used;
}

static _Atomic double longestStall;

/// A stall is CPU time that the server's main thread uses while a trivial call waits. So a busy machine does not add to it.
static void *watchStalls(void *unused) {
  Connection connection = {0};
  Buffer empty = {0};
  Call *call = makeCall("GetSystemInfo", &empty);
  for (dial(&connection);; usleep(20000)) {
    submitOn(&connection, call);
    flush(&connection);
    for (double start = mainThreadSeconds(); !call->isOver;) {
      double stall = mainThreadSeconds() - start;
      exchange(&connection, 1, 4);
      if (!call->isOver && stall > longestStall) longestStall = stall;
    }
  }
  return NULL;
}

static double directoryBytes;
static int addFile(const char *path, const struct stat *file, int kind) { directoryBytes += file->st_blocks * 512.; return 0; }

static void report(Usage before, long count) {
  Usage after = usage();
  double each = count ? count : 1, MiB = 1 << 20;
  double seconds = after.time - before.time;
  printf("seconds: %.1f\nper_second: %.1f\nown_cores: %.2f\n", seconds, count / seconds, (after.ownCPU - before.ownCPU) / seconds);
  if (serverPID) {
    printf("cpu_seconds: %.2f\ncpu_ms_each: %.3f\n", after.cpu - before.cpu, (after.cpu - before.cpu) * 1000 / each);
    printf("main_thread_seconds: %.2f\nlongest_stall_ms: %.0f\n", after.mainThread - before.mainThread, longestStall * 1000);
    printf("resident_mib: %.0f\npeak_resident_mib: %.0f\n", after.resident / MiB, procNumber("status", "VmHWM:") / 1024);
    printf("resident_bytes_each: %.0f\n", (after.resident - before.resident) / each);
    printf("written_mib: %.0f\nwritten_bytes_each: %.0f\n", (after.written - before.written) / MiB, (after.written - before.written) / each);
    printf("read_mib: %.0f\n", (after.read - before.read) / MiB);
  }
  if (dataDirectory && !ftw(dataDirectory, addFile, 16)) printf("directory_mib: %.0f\n", directoryBytes / MiB);
}

// ---- Progress of the runs

static enum { WAITING, WAKE, TERMINATE, ENTITIES, ENDED, TIMERS, BACKLOG, DRAIN, FANOUT, ALARMS, LISTS, COUNT, READ, IDLE, PAGES,
              JOBS, QUEUE_JOBS, WORK, STEPS, PAUSED, KEYS, MODE_COUNT } mode;
static const char *modeNames[] = {
  "waiting", "wake", "terminate", "entities", "ended", "timers", "backlog", "drain", "fanout", "alarms", "lists", "count", "read", "idle",
  "pages", "jobs", "queue", "work", "steps", "paused", "keys"};

typedef struct { int stepCount; bool isSettled; } Run;
static Run *runs;
static long begunCount, doneCount, refusedCount, shedCount, wrongCount, armedCount, stepCount;
static double lastProgress, dueTime, latestTimer;
static char firstProblem[400], identity[48];

static Run *runAt(long run) { return run >= first && run < first + (span ? span : total) ? &runs[run - first] : NULL; }
#define ID "%s-%08ld"
#define CALL_ID "raftoral/object/Idle/key-%08ld/1"
#define STICKY "%s-own-%ld"
#define QUEUE "%s-queue-%ld"

#define runNumber(execution) idNumber(get(execution, 1))

static long idNumber(Field field) {
  const char *id = text(field);
  size_t count = strlen(prefix);
  long key;
  if (mode == KEYS) return sscanf(id, CALL_ID, &key) == 1 ? key : -1;
  return !strncmp(id, prefix, count) && strlen(id) == count + 9 ? atol(id + count + 1) : -1;
}

static void settle(long run, long *counter) {
  if (!runAt(run) || runAt(run)->isSettled) return;
  runAt(run)->isSettled = true;
  ++*counter;
  lastProgress = now();
}

/// True if the call has failed; the run is then given up.
static bool isRefused(Call *call) {
  if (call->status == OK) return false;
  if (!*firstProblem)
    snprintf(firstProblem, sizeof firstProblem, "%s: status %d: %s", strrchr(call->path, '/') + 1, call->status, call->problem);
  settle(call->run, isShed(call) ? &shedCount : &refusedCount);
  return true;
}

/// CPU time for each tenth of the work shows whether it grows faster than the work.
static void countStep(long all) {
  static double last;
  if (!stepCount++) last = usage().cpu;
  lastProgress = now();
  if (!showsTenths || all < 10 || stepCount % (all / 10)) return;
  Usage used = usage();
  printf("after_%ld: %.3f ms each, %.0f MiB\n", stepCount, (used.cpu - last) * 1000 / (all / 10), used.resident / (1 << 20));
  last = used.cpu;
}

// ---- The client

static void didSend(Call *call, Field answer) {
  if (logsAnswers && call->status == OK && strstr(call->path, "/Start")) printf("started " ID " %.6f\n", prefix, call->run, now());
  if (!isRefused(call) && (mode == BACKLOG || mode == TERMINATE || mode == QUEUE_JOBS)) { settle(call->run, &doneCount); countStep(total); }
}

static void putAttributes(Buffer *request, int field, long run) {
  Buffer attributes = {0}, entry = {0};
  char customer[96];
  snprintf(customer, sizeof customer, "%s-customer-%ld", prefix, run % 1000);
  putText(&entry, 1, "GrowCustomer");
  putPayload(&entry, 2, customer, 0);
  putMessage(&attributes, 1, &entry);
  putMessage(request, field, &attributes);
}

/// With the same id, type, queue, input and search attribute as a workflow.
static void startJob(long run) {
  Buffer request = {0};
  putText(&request, 1, "%s", namespace);
  putText(&request, 2, "%s", identity);
  putText(&request, 3, "%08x-0000-4000-8000-%012lx", ownPID, run);
  putText(&request, 4, ID, prefix, run);
  putNamed(&request, 5, "%s-type-%ld", prefix, run % 10);
  putNamed(&request, 6, QUEUE, prefix, run % queueCount);
  putDuration(&request, 9, 600000);
  putPayloads(&request, 12, run, 0);
  putAttributes(&request, 15, run);
  begin("StartActivityExecution", &request, didSend, run, NULL);
}

static void start(long run) {
  Buffer request = {0};
  putText(&request, 1, "%s", namespace);
  putText(&request, 2, ID, prefix, run);
  putNamed(&request, 3, "%s-type-%ld", prefix, run % 10);
  putNamed(&request, 4, QUEUE, prefix, run % queueCount);
  putPayloads(&request, 5, run, 0);
  putDuration(&request, 8, 60000);
  putText(&request, 9, "%s", identity);
  putText(&request, 10, "%08x-0000-4000-8000-%012lx", ownPID, run);
  if (rejectsDuplicates) putNumber(&request, 11, 3);
  putAttributes(&request, 15, run);
  if (logsRequests) printf("sent " ID " %.6f\n", prefix, run, now());
  begin("StartWorkflowExecution", &request, didSend, run, NULL);
}

static void beginTask(Field answer, long worker);

static void didStartCall(Call *call, Field answer) { if (!isRefused(call)) beginTask(get(answer, 2), 0); }

/// Asks for the call's task in the answer.
static void startCall(long run) {
  Buffer request = {0}, input = {0};
  putText(&request, 1, "%s", namespace);
  putText(&request, 2, CALL_ID, run);
  putNamed(&request, 3, "Idle");
  putNamed(&request, 4, QUEUE, prefix, run % queueCount);
  putPayload(&input, 1, "fill", 0);
  putMessage(&request, 5, &input);
  putText(&request, 9, "%s", identity);
  putText(&request, 10, "%08x-0000-4000-8000-%012lx", ownPID, run);
  putNumber(&request, 17, 1);
  begin("StartWorkflowExecution", &request, didStartCall, run, NULL);
}

static Buffer requestAbout(long run) {
  Buffer request = {0};
  putText(&request, 1, "%s", namespace);
  putNamed(&request, 2, ID, prefix, run);
  return request;
}

static void sendSignal(long run, const char *name) {
  static long number;
  Buffer request = requestAbout(run);
  putText(&request, 3, "%s", name);
  putPayloads(&request, 4, run, 0);
  putText(&request, 5, "%s", identity);
  putText(&request, 6, "%08x-0001-4000-8000-%012lx", ownPID, number++);
  begin("SignalWorkflowExecution", &request, didSend, run, NULL);
}

static void didGetResult(Call *call, Field answer) {
  if (isRefused(call)) return;
  long previous = 1, current = 0, result = -1;
  for (long step = 0; step < activityCount; step++) { current += previous; previous = current - previous; }
  sscanf(text(get(get(answer, 2), 2)), "{\"result\":%ld", &result);
  if (result != current) wrongCount++;
  settle(call->run, &doneCount);
  countStep(total);
}

static void didStartSteps(Call *call, Field answer) {
  if (isRefused(call)) return;
  Buffer request = {0};
  putText(&request, 1, ID, prefix, call->run);
  putText(&request, 3, "%s", namespace);
  begin("/raftoral.WorkflowService/GetWorkflowResult", &request, didGetResult, call->run, NULL);
}

static void startSteps(long run) {
  Buffer request = {0}, input = {0};
  putText(&request, 1, ID, prefix, run);
  putText(&request, 2, "fibonacci");
  putText(&input, 1, "json/plain");
  putText(&input, 2, "{\"n\":%ld}", activityCount);
  putMessage(&request, 4, &input);
  putText(&request, 6, "%s", namespace);
  begin("/raftoral.WorkflowService/StartWorkflow", &request, didStartSteps, run, NULL);
}

/// The factor is a prime above every span, so no run comes twice.
static long nextRun(void) { return first + (span ? begunCount++ * 2654435761 % span : begunCount++); }

static void beginRun(long run) {
  if (mode == WAKE) sendSignal(run, signalName);
  else if (mode == TERMINATE) { Buffer request = requestAbout(run); begin("TerminateWorkflowExecution", &request, didSend, run, NULL); }
  else if (mode == JOBS || mode == QUEUE_JOBS) startJob(run);
  else if (mode == STEPS) startSteps(run);
  else if (mode == KEYS) startCall(run);
  else if (mode != DRAIN && mode != WORK) start(run);
}

// ---- The worker

/// What is new in a workflow task.
typedef struct {
  Buffer token, execution;
  long run, worker, seenEventID, activityCount, lastStep, timerCount, noteCount;
  bool isStart, mustEnd, mustStartChild, isEnd, isAtRest;
} Task;

static void readEvents(Task *task, Field history) {
  for (Field event; takeField(&history, &event);) {
    if ((long)get(event, 1).value <= task->seenEventID) continue;
    switch (get(event, 3).value) {
    case 1: task->isStart = true; break;
    case 12: {  // ActivityTaskCompleted
      long run = -1;
      Field result = get(get(get(get(event, 17), 1), 1), 2);
      if (sscanf(text(result), "\"%ld %ld", &run, &task->lastStep) != 2 || run != task->run || (long)result.count < payloadBytes) wrongCount++;
      task->activityCount++;
      break;
    }
    case 18: {  // TimerFired
      Field time = get(event, 2);
      double late = get(time, 1).value + get(time, 2).value / 1e9 - dueTime;
      if (late > latestTimer) latestTimer = late;
      if (mode == TIMERS && late < -1) wrongCount++;
      task->timerCount++;
      break;
    }
    case 26: {  // WorkflowExecutionSignaled
      const char *name = text(get(get(event, 26), 1));
      if (!strcmp(name, "end")) task->mustEnd = true;
      else if (!strcmp(name, "child")) task->mustStartChild = true;
      else task->noteCount++;
      break;
    }
    case 32: task->mustEnd = true; break;  // ChildWorkflowExecutionCompleted
    }
  }
}

static void putCommand(Buffer *request, int type, int field, Buffer *attributes) {
  Buffer command = {0};
  putNumber(&command, 1, type);
  putMessage(&command, field, attributes);
  putMessage(request, 2, &command);
}

static void putActivity(Buffer *request, long run, long step) {
  Buffer activity = {0};
  putText(&activity, 1, "%ld", step);
  putNamed(&activity, 2, "Echo");
  putNamed(&activity, 4, QUEUE, prefix, run % queueCount);
  putPayloads(&activity, 6, run, step);
  putDuration(&activity, 9, 600000);
  if (mode == PAUSED) {
    Buffer policy = {0};
    putNumber(&policy, 4, 1);
    putText(&policy, 5, "RaftoralOnMaxAttempts:pause");
    putMessage(&activity, 11, &policy);
  }
  putCommand(request, 1, 2, &activity);
}

static void putTimer(Buffer *request, long number, long milliseconds) {
  Buffer timer = {0};
  putText(&timer, 1, "%ld", number);
  putDuration(&timer, 2, milliseconds < 1 ? 1 : milliseconds);
  putCommand(request, 3, 3, &timer);
}

static void putChild(Buffer *request, long run) {
  Buffer child = {0};
  putText(&child, 1, "%s", namespace);
  putText(&child, 2, ID "-child", prefix, run);
  putNamed(&child, 3, "%s-child", prefix);
  putNamed(&child, 4, QUEUE, prefix, run % queueCount);
  putCommand(request, 11, 12, &child);
}

static void putState(Buffer *request, long run) {
  Buffer marker = {0}, details = {0};
  putText(&marker, 1, "raftoral/state");
  putText(&details, 1, "state");
  putPayloads(&details, 2, run, 1);
  putMessage(&marker, 2, &details);
  putCommand(request, 9, 10, &marker);
}

/// The workflow code of all modes.
static void decide(Task *task, Buffer *request) {
  long run = task->run, steps = runAt(run) ? runAt(run)->stepCount + task->activityCount + task->timerCount : 0;
  if (run < 0 || task->mustEnd || mode == DRAIN) task->isEnd = true;
  else if (task->mustStartChild) putChild(request, run);
  else if (mode == KEYS) { putState(request, run); task->isEnd = true; }
  else if (mode == WAITING || mode == ENDED) {
    if (!task->isStart && !task->activityCount) return;
    if (task->lastStep < activityCount) putActivity(request, run, task->lastStep + 1);
    else if (mode == ENDED) task->isEnd = true;
    else { putTimer(request, 1, 30 * 86400000L); task->isAtRest = true; }
  } else if (mode == PAUSED) {
    if (task->isStart) putActivity(request, run, 1);
  } else if (mode == TIMERS) {
    if (task->isStart) putTimer(request, 1, (dueTime - now()) * 1000 + run % 1000);
    task->isEnd = task->timerCount;
  } else if (mode == FANOUT || mode == ALARMS) {
    for (long step = 1; task->isStart && step <= width; step++)
      if (mode == FANOUT) putActivity(request, run, step); else putTimer(request, step, leadSeconds * 1000 + step);
    task->isEnd = steps == width;
  } else if (mode == WAKE) task->isAtRest = task->noteCount;
  if (!task->isEnd) return;
  Buffer end = {0};
  putPayloads(&end, 1, run, 0);
  putCommand(request, 4, 4, &end);
}

static void releaseTask(Task *task) { free(task->token.bytes); free(task->execution.bytes); free(task); }

static void didAnswerTask(Call *call, Field answer) {
  Task *task = call->context;
  Run *run = runAt(task->run);
  // A task that the server has taken back comes again.
  if (call->status != NOT_FOUND && !isRefused(call) && run) {
    lastProgress = now();
    run->stepCount += task->activityCount + task->timerCount + task->noteCount;
    if (logsAnswers && task->isEnd) printf("ended " ID " %.6f\n", prefix, task->run, now());
    if (mode == TIMERS && task->isStart) armedCount++;
    if (mode == ENTITIES) {
      if (task->noteCount) countStep(total * signalCount);
      if (run->stepCount < signalCount) sendSignal(task->run, "note"); else settle(task->run, &doneCount);
    } else if (task->isEnd || task->isAtRest) {
      settle(task->run, &doneCount);
      countStep(total);
    }
  }
  releaseTask(task);
}

static void didGetPage(Call *call, Field answer);

static void continueTask(Task *task, Field history, Field nextPage) {
  Buffer request = {0}, sticky = {0}, queue = {0};
  readEvents(task, history);
  if (nextPage.count) {
    putText(&request, 1, "%s", namespace);
    putBytes(&request, 2, task->execution.bytes, task->execution.count);
    putBytes(&request, 4, nextPage.bytes, nextPage.count);
    begin("GetWorkflowExecutionHistory", &request, didGetPage, task->run, task);
    return;
  }
  putBytes(&request, 1, task->token.bytes, task->token.count);
  decide(task, &request);
  putText(&request, 3, "%s", identity);
  if (isSticky) {
    putText(&queue, 1, STICKY, identity, task->worker);
    putNumber(&queue, 2, 2);
    putMessage(&sticky, 1, &queue);
    putDuration(&sticky, 2, 10000);
    putMessage(&request, 4, &sticky);
  }
  putText(&request, 9, "%s", namespace);
  begin("RespondWorkflowTaskCompleted", &request, didAnswerTask, task->run, task);
}

static void didGetPage(Call *call, Field answer) {
  if (isRefused(call)) releaseTask(call->context); else continueTask(call->context, get(answer, 1), get(answer, 3));
}

enum { STICKY_QUEUE = -1 };
static void pollTasks(long worker, long queue, bool isForActivities);

static void didPollWorkflowTask(Call *call, Field answer) {
  pollTasks(call->run, (long)call->context, false);
  if (call->status == OK) beginTask(answer, call->run);
}

static void beginTask(Field answer, long worker) {
  Field token = get(answer, 1), execution = get(answer, 2);
  if (!token.count) return;
  Task *task = calloc(1, sizeof *task);
  put(&task->token, token.bytes, token.count);
  put(&task->execution, execution.bytes, execution.count);
  task->run = runNumber(execution);
  task->worker = worker;
  task->seenEventID = get(answer, 4).value;
  continueTask(task, get(answer, 8), get(answer, 9));
}

static void didAnswerActivity(Call *call, Field answer) {
  if (isRefused(call)) return;
  lastProgress = now();
  if (mode == JOBS || mode == WORK || mode == PAUSED) { settle(call->run, &doneCount); countStep(total); }
}

static void didPollActivity(Call *call, Field answer) {
  Field token = get(answer, 1), input = get(answer, 8);
  Buffer request = {0};
  pollTasks(call->run, (long)call->context, true);
  if (call->status != OK || !token.count) return;
  putBytes(&request, 1, token.bytes, token.count);
  long owner, step;
  if (mode == PAUSED) {
    Buffer failure = {0};
    putText(&failure, 1, "the bank answers 503");
    putNamed(&failure, 5, "BankDown");
    putMessage(&request, 2, &failure);
  } else if (hasDistinctResults && sscanf(text(get(get(input, 1), 2)), "\"%ld %ld", &owner, &step) == 2) putPayloads(&request, 2, owner, step);
  else putBytes(&request, 2, input.bytes, input.count);
  putText(&request, 3, "%s", identity);
  putText(&request, 4, "%s", namespace);
  // Only an activity without a workflow has a run id of its own.
  bool isJob = get(answer, 20).count;
  long run = isJob ? idNumber(get(answer, 6)) : runNumber(get(answer, 4));
  if (isJob && (!runAt(run) || runAt(run)->stepCount++ || atol(text(get(get(input, 1), 2)) + 1) != run)) wrongCount++;
  begin(mode == PAUSED ? "RespondActivityTaskFailed" : "RespondActivityTaskCompleted", &request, didAnswerActivity, run, NULL);
}

static void pollTasks(long worker, long queue, bool isForActivities) {
  Buffer request = {0}, name = {0};
  putText(&request, 1, "%s", namespace);
  if (queue == STICKY_QUEUE) putText(&name, 1, STICKY, identity, worker); else putText(&name, 1, QUEUE, prefix, queue);
  putNumber(&name, 2, queue == STICKY_QUEUE ? 2 : 1);
  putMessage(&request, 2, &name);
  putText(&request, 3, "%s", identity);
  Call *call = makeCall(isForActivities ? "PollActivityTaskQueue" : "PollWorkflowTaskQueue", &request);
  call->handler = isForActivities ? didPollActivity : didPollWorkflowTask;
  call->run = worker;
  call->context = (void *)queue;
  if (workerCount > 1) call->connection = &connections[worker];
  submit(call);
}

static void startWorker(long worker) {
  if (mode == JOBS || mode == WORK) {
    // As many polls as the worker of workflows has of its three kinds together.
    for (long i = 0; i < 3 * pollerCount || i < queueCount; i++) pollTasks(worker, i % queueCount, true);
  } else if (mode != BACKLOG && mode != TERMINATE && mode != QUEUE_JOBS && mode != STEPS) {
    for (long i = 0; isSticky && i < pollerCount; i++) pollTasks(worker, STICKY_QUEUE, false);
    for (long i = 0; i < pollerCount || i < queueCount; i++) {
      pollTasks(worker, i % queueCount, false);
      if (mode == FANOUT || mode == PAUSED || (activityCount && (mode == WAITING || mode == ENDED))) pollTasks(worker, i % queueCount, true);
    }
  }
}

// ---- Modes that drive runs

static void registerAttribute(void) {
  Buffer request = {0}, entry = {0};
  putText(&entry, 1, "GrowCustomer");
  putNumber(&entry, 2, 2);
  putMessage(&request, 1, &entry);
  putText(&request, 2, "%s", namespace);
  release(ask("/temporal.api.operatorservice.v1.OperatorService/AddSearchAttributes", &request));
}

static bool drive(void) {
  runs = calloc(span ? span : total, sizeof *runs);
  registerAttribute();
  Usage before = usage();
  for (long worker = 0; worker < workerCount; worker++) startWorker(worker);
  dueTime = mode == TIMERS || mode == ALARMS ? now() + leadSeconds : 0;
  bool isArmed = false, isOffering = isOpenLoop;
  for (lastProgress = now(); now() < (lastProgress > dueTime ? lastProgress : dueTime) + patience; turn()) {
    long passed = (mode == TIMERS ? armedCount : doneCount) + refusedCount;
    long allowed = runsPerSecond ? (now() - before.time) * runsPerSecond + 1 : total;
    while (begunCount < total && begunCount < allowed && !refusedCount && (isOpenLoop || mode == DRAIN || mode == WORK || begunCount - passed < concurrency)) beginRun(nextRun());
    if (isOffering && begunCount == total) {
      isOffering = false;
      double seconds = now() - before.time;
      printf("offered_per_second: %.1f\ndone_per_second_meanwhile: %.1f\n", total / seconds, doneCount / seconds);
    }
    if (doneCount + refusedCount + shedCount == begunCount && (refusedCount || begunCount == total)) break;
    if (mode != TIMERS || isArmed || armedCount < total) continue;
    // The figures are those of firing the timers and ending the runs.
    isArmed = true;
    if (now() > dueTime) printf("note: the timers were set %.0f s too late; give a larger -w\n", now() - dueTime);
    before = usage();
    before.time = dueTime;
    longestStall = 0;
  }
  printf("done: %ld\nrefused: %ld\nstuck: %ld\nwrong: %ld\nretries: %ld\n", doneCount, refusedCount,
         begunCount - doneCount - refusedCount - shedCount, wrongCount, retryCount);
  if (*firstProblem) printf("first_problem: %s\n", firstProblem);
  if (mode == TIMERS) printf("last_timer_after_seconds: %.1f\n", latestTimer);
  report(before, doneCount);
  return doneCount + shedCount == total && !wrongCount;
}

// ---- Modes that read

static bool printRead(const char *name, Usage before, long found, long expected, long callCount) {
  Usage after = usage();
  printf("%s: %ld found, %ld expected, %ld calls, %.3f s, cpu %.3f s, main thread %.3f s, stall %.0f ms, read %.1f MiB\n",
         name, found, expected, callCount, after.time - before.time, after.cpu - before.cpu,
         after.mainThread - before.mainThread, longestStall * 1000, (after.read - before.read) / (1 << 20));
  longestStall = 0;
  return found == expected;
}

static Call *askOrDie(const char *method, Buffer *request) {
  Call *call = ask(method, request);
  if (call->status != OK) die(1, "%s: status %d: %s", method, call->status, call->problem);
  return call;
}

static bool count(const char *name, long expected, const char *query) {
  Buffer request = {0};
  Usage before = usage();
  putText(&request, 1, "%s", namespace);
  putText(&request, 2, query, prefix);
  Call *call = askOrDie("CountWorkflowExecutions", &request);
  long found = get(answerOf(call), 1).value;
  release(call);
  return printRead(name, before, found, expected, 1);
}

/// Follows the pages until it has `wanted` runs, or to the end. A run counts once.
static bool list(const char *name, long expected, long wanted, const char *query) {
  Buffer token = {0};
  Usage before = usage();
  long found = 0, callCount = 0;
  bool *isSeen = calloc(total, 1), hasRepetitions = false;
  do {
    Buffer request = {0};
    putText(&request, 1, "%s", namespace);
    putNumber(&request, 2, wanted < 1000 ? wanted : 1000);
    putBytes(&request, 3, token.bytes, token.count);
    putText(&request, 4, query, prefix);
    Call *call = askOrDie("ListWorkflowExecutions", &request);
    Field answer = answerOf(call), next = get(answer, 2);
    for (Field info; takeField(&answer, &info);) {
      long run = info.number == 1 ? runNumber(get(info, 1)) : -1;
      if (run < 0 || run >= total) continue;
      if (isSeen[run]) hasRepetitions = true; else found++;
      isSeen[run] = true;
    }
    token.count = 0;
    put(&token, next.bytes, next.count);
    release(call);
  } while (++callCount < 100000 && token.count && found < wanted);
  free(isSeen);
  free(token.bytes);
  if (hasRepetitions) printf("note: %s has a run twice\n", name);
  return printRead(name, before, found, expected, callCount) && !hasRepetitions;
}

static bool countAll(void) { return count("count_by_status", total, "WorkflowId STARTS_WITH '%s-' GROUP BY ExecutionStatus"); }

/// After `ended N`.
static bool lists(void) {
  bool isRight = list("list_first_page", total < 100 ? total : 100, 100, "WorkflowId STARTS_WITH '%s-'");
  isRight &= list("list_by_id", 1, total, "WorkflowId = '%s-00000000'");
  isRight &= list("list_by_id_prefix", total < 100 ? total : 100, total, "WorkflowId STARTS_WITH '%s-000000'");
  isRight &= list("list_by_attribute", (total + 999) / 1000, total, "GrowCustomer = '%s-customer-0'");
  isRight &= list("list_no_match", 0, total, "WorkflowType = '%s-none'");
  isRight &= list("list_running", 0, total, "ExecutionStatus = 'Running' AND WorkflowType = '%s-type-0'");
  isRight &= count("count_by_type", (total + 9) / 10, "WorkflowType = '%s-type-0'");
  return countAll() && isRight;
}

static long atMost(long limit, long value) { return value < limit ? value : limit; }

static bool pages(void) {
  bool isRight = list("page_by_type", atMost(100, (total + 9) / 10), 100, "WorkflowType = '%s-type-0'");
  isRight &= list("page_by_status", atMost(100, total), 100, "ExecutionStatus = 'Completed'");
  isRight &= list("page_by_attribute", atMost(100, (total + 999) / 1000), 100, "GrowCustomer = '%s-customer-0'");
  isRight &= count("count_of_one_status", total, "ExecutionStatus = 'Completed'");
  return count("count_of_each_status", total, "GROUP BY ExecutionStatus") && isRight;
}

/// Describes N runs, and reads their histories.
static bool readRuns(void) {
  long eventCount = 0, found = 0, callCount = 0, byteCount = 0;
  Usage before = usage();
  for (long run = first; run < first + total; run++) {
    Buffer request = requestAbout(run);
    Call *call = askOrDie("DescribeWorkflowExecution", &request);
    eventCount += get(get(answerOf(call), 2), 6).value;
    release(call);
  }
  printRead("describe", before, total, total, total);
  before = usage();
  for (long run = first; run < first + total; run++) {
    Buffer token = {0};
    long eventID = 0;
    do {
      Buffer request = requestAbout(run);
      putBytes(&request, 4, token.bytes, token.count);
      Call *call = askOrDie("GetWorkflowExecutionHistory", &request);
      Field history = get(answerOf(call), 1), next = get(answerOf(call), 3);
      byteCount += history.count;
      for (Field event; takeField(&history, &event);) found += (long)get(event, 1).value == ++eventID;
      token.count = 0;
      put(&token, next.bytes, next.count);
      release(call);
    } while (++callCount < 10000000 && token.count);
    free(token.bytes);
  }
  printf("events_each: %ld\nhistory_bytes_each: %ld\n", eventCount / total, byteCount / total);
  return printRead("history_events", before, found, eventCount, callCount);
}

static bool idle(void) {
  Usage before = usage();
  while (now() < before.time + total) turn();
  report(before, total);
  return true;
}

int main(int count, char **arguments) {
  for (int option; (option = getopt(count, arguments, "a:b:c:e:k:m:o:p:q:s:w:x:D:N:P:R:S:W:dilrtuLO")) != -1;) switch (option) {
    case 'a': activityCount = atol(optarg); break;
    case 'b': payloadBytes = atol(optarg); break;
    case 'c': concurrency = atol(optarg); break;
    case 'e': signalCount = atol(optarg); break;
    case 'k': connectionCount = atol(optarg); break;
    case 'm': span = atol(optarg); break;
    case 'o': first = atol(optarg); break;
    case 'p': serverPID = atol(optarg); break;
    case 'q': queueCount = atol(optarg); break;
    case 's': signalName = optarg; break;
    case 'w': leadSeconds = atol(optarg); break;
    case 'x': prefix = optarg; break;
    case 'D': dataDirectory = optarg; break;
    case 'N': namespace = optarg; break;
    case 'P': pollerCount = atol(optarg); break;
    case 'R': runsPerSecond = atol(optarg); break;
    case 'S': patience = atol(optarg); break;
    case 'W': width = atol(optarg); break;
    case 'O': isOpenLoop = true; break;
    case 'd': hasDistinctResults = true; break;
    case 'i': isIncompressible = true; break;
    case 'L': logsRequests = true; break;
    case 'l': logsAnswers = true; break;
    case 'r': rejectsDuplicates = true; break;
    case 't': showsTenths = true; break;
    case 'u': isSticky = false; break;
    default: return 2;
  }
  if (optind != count - 3) die(2, "usage: grow [options] HOST:PORT MODE N (see the head of grow.c)");
  address = arguments[optind];
  total = atol(arguments[optind + 2]);
  while (mode < MODE_COUNT && strcmp(modeNames[mode], arguments[optind + 1])) mode++;
  if (mode == MODE_COUNT) die(2, "there is no mode '%s'", arguments[optind + 1]);
  if (total < 1 || first < 0 || first + total > 99999999 || payloadBytes < 0 || payloadBytes > 3 << 20 || concurrency < 1
      || connectionCount < 1 || connectionCount > 500 || queueCount < 1 || pollerCount < 1 || strlen(prefix) > 40
      || (span && (span < total || first + span > 99999999))
      || strlen(namespace) > 200 || strlen(signalName) > 100 || (mode == STEPS && activityCount > 92))
    die(2, "a number or name is out of range");

  signal(SIGPIPE, SIG_IGN);
  setvbuf(stdout, NULL, _IOLBF, 0);
  for (size_t i = 0; i < sizeof noise; i++) noise[i] = isIncompressible ? random() : 'a' + random() % 26;
  ownPID = getpid();
  snprintf(identity, sizeof identity, "%d@grow-worker-host", ownPID);
  for (const char *comma = address; (comma = strchr(comma, ',')); comma++) workerCount++;
  if (workerCount > 500) die(2, "there are more than 500 addresses");
  // Short turns begin the runs evenly, so that a low rate does not come in batches.
  if (workerCount > 1) { connectionCount = workerCount; turnMilliseconds = 2; }
  connections = calloc(connectionCount, sizeof *connections);
  for (int i = 0; i < connectionCount; i++) {
    if (workerCount > 1) address = strsep(&arguments[optind], ",");
    dial(&connections[i]);
  }
  pthread_t watcher;
  if (serverPID) pthread_create(&watcher, NULL, watchStalls, NULL);
  if (mode == PAGES) return !pages();
  return !(mode == LISTS ? lists() : mode == COUNT ? countAll() : mode == READ ? readRuns() : mode == IDLE ? idle() : drive());
}
