"""The workload of a recorded log, in Temporal's API. Each function is a scenario.

A scenario leaves nothing that is due within a century: no workflow task that is handed out or waits in a sticky queue, and no
cron schedule. It calls what a later version may refuse, too: the record has whatever the release has answered.
"""

import time
from functools import partial

from compatibility.recorded_run import (
    AT_ONCE,
    CENTURY,
    NEVER_AGAIN,
    SOON,
    Run,
    accept,
    activity,
    child,
    command,
    continue_as_new,
    fail,
    failure,
    finish,
    payload,
    payloads,
    reject,
    respond,
    span,
    timer,
    upsert,
)
from compatibility.recorder import wire_field
from compatibility.releases import OPERATOR, RAFT, TEMPORAL
from support.nodes import wait_for

SCENARIOS = []
# Equal by Unicode equivalence only.
TWINS = ("\u00e9", "e\u0301")
LARGE = "x" * 1_400_000
LINKS = [{"workflow_event": {"namespace": "default", "workflow_id": "other", "run_id": "1", "event_ref": {"event_id": 1}}}]


def scenario(function):
    SCENARIOS.append(function)
    return function


def let_pass(recorder, seconds):
    """Returns when the node has done all that is due within this time."""
    Run(recorder, "clock").begin(timer("1", span(seconds))).step(finish())


def wait_until_ended(run):
    wait_for(f"{run.name} ends", lambda: run.describe().workflow_execution_info.status != 1)


# Limits


def set_limits(recorder, limits):
    """By the codes of MachineSettings.swift, with values below 128. The leader brings its own limits back within 200 ms."""
    settings = bytes([1, *bytes(16), len(limits), *(number for limit in limits.items() for number in limit)])
    recorder.call(RAFT, "SendMessage", proposes=set(), command={"settings": {"settings": settings}})


@scenario
def forgotten_runs(recorder):
    """First, because it makes the machine forget all runs that have ended."""
    remembered_milliseconds, ended_count = 8, 13
    run = Run(recorder, "forgotten").begin(request_id="1")
    run.signal("1")
    run.step(finish())
    for name in ("ends later", "ends last"):
        other = Run(recorder, name)
        other.start()
        set_limits(recorder, {remembered_milliseconds: 0, ended_count: 1})
        other.terminate()
    set_limits(recorder, {})
    for request in ("1", "2"):
        run.start(request_id=request, workflow_id_reuse_policy=3)
    run.signal("1")
    run.call("ResetWorkflowExecution", workflow_execution=run.execution, workflow_task_finish_event_id=4, request_id="3")


@scenario
def full_cluster(recorder):
    running_count, state_byte_count = 4, 16
    for limit in (running_count, state_byte_count):
        run = Run(recorder, f"at limit {limit}")
        run.start()
        task = run.poll()
        for call in (
            Run(recorder, f"beyond limit {limit}").start, run.signal, partial(run.update, "1"),
            partial(run.signal_with_start, "1"),
            partial(run.complete, task, child(f"child beyond limit {limit}")), partial(run.complete, task, activity("1")),
            run.cancel, run.terminate,
        ):
            set_limits(recorder, {limit: 1})
            call()
        set_limits(recorder, {})


# Starts and ends


@scenario
def starts(recorder):
    run = Run(recorder, "starts")
    for request in ("1", "1", "2"):
        run.start(request_id=request, memo={"fields": {"note": payload("first")}}, links=LINKS)
    run.start(request_id="3", workflow_id_conflict_policy=2)
    options = {"attach_request_id": True, "attach_links": True}
    run.start(request_id="4", workflow_id_conflict_policy=2, on_conflict_options=options, links=LINKS)
    run.start(request_id="4")
    run.start(request_id="5", workflow_id_conflict_policy=3)
    run.step(finish())
    for policy in (3, 2, 1):
        run.start(workflow_id_reuse_policy=policy)
    run.step(fail())
    for policy in (3, 2, 4):
        run.start(workflow_id_reuse_policy=policy)
    for _ in range(2):
        run.terminate()
    run.cancel()
    run.signal()
    run.update("late")
    for request in ("6", "6", "7"):
        run.signal_with_start(request)
    Run(recorder, "unknown").signal()
    eager = Run(recorder, "eager start")
    tasks = [eager.start(request_id="1", request_eager_execution=True).eager_workflow_task for _ in range(2)]
    for task in tasks:
        eager.complete(task, finish())
    for name in TWINS:
        Run(recorder, name).start()


@scenario
def cancellation(recorder):
    run = Run(recorder, "cancelled").begin(activity("started"), activity("waits", task_queue={"name": "nobody"}), timer("1"))
    task = run.poll_activity()
    run.call("RespondActivityTaskCanceled", task_token=task.task_token)
    for _ in range(2):
        run.cancel()
    run.step(*(command("request_cancel_activity_task", scheduled_event_id=event) for event in (5, 6)),
             command("cancel_timer", timer_id="1"))
    run.heartbeat(task)
    run.call("RespondActivityTaskCanceled", task_token=task.task_token, details=payloads("undone"))
    run.step(command("cancel_workflow_execution", details=payloads("cancelled")))


@scenario
def workflow_timeouts(recorder):
    for name in ("workflow_run_timeout", "workflow_execution_timeout"):
        run = Run(recorder, name)
        run.start(**{name: SOON})
        wait_until_ended(run)
    run = Run(recorder, "task timeout")
    run.start(workflow_task_timeout=span(1))
    late, task = run.poll(), run.poll()
    run.complete(task, finish())
    run.complete(late, finish())
    run.terminate()
    run = Run(recorder, "start delay")
    run.start(workflow_start_delay=SOON)
    run.step(finish())


@scenario
def retries_and_cron(recorder):
    run = Run(recorder, "retried").begin(fail(), retry_policy={**AT_ONCE, "maximum_attempts": 3})
    for _ in range(2):
        run.step(fail())
    Run(recorder, "not retried").begin(fail(failure(non_retryable=True)), retry_policy=AT_ONCE)
    Run(recorder, "not retried, with NUL").begin(fail(failure("a\0b", non_retryable=True)), retry_policy=NEVER_AGAIN)
    for kind in (1, 2, 3, 4):
        timeout = {"message": "timeout", "timeout_failure_info": {"timeout_type": kind}}
        Run(recorder, f"fails with timeout {kind}").begin(fail(timeout), retry_policy=NEVER_AGAIN)
    Run(recorder, "large failure").begin(fail(failure("f" * 10_000)), retry_policy=NEVER_AGAIN)
    run = Run(recorder, "cron").begin(finish("first"), cron_schedule="@every 1s")
    run.step(fail())
    run.terminate()


@scenario
def children(recorder):
    priority = {"priority_key": 2, "fairness_key": "tenant", "fairness_weight": 3}
    names = ["completes", "fails", "continues", "is cancelled", "times out"]
    parent = Run(recorder, "parent").begin(
        *(child(f"child {name}") for name in names[:-1]), child("child times out", workflow_run_timeout=SOON), child("parent"),
        *(child(f"child with policy {policy}", parent_close_policy=policy) for policy in (1, 2, 3)),
        child("child with priority", priority={"priority_key": 4}, parent_close_policy=2),
        activity("inherits"), activity("own", priority={"fairness_key": "other"}), priority=priority)
    completes, fails, continues, cancelled, times_out = (Run(recorder, f"child {name}") for name in names)
    completes.step(finish())
    fails.step(fail())
    continues.step(continue_as_new())
    continues.step(finish())
    wait_until_ended(times_out)
    parent.step(*(
        command(kind, **target)
        for name in ("child is cancelled", "nobody", "child completes")
        for kind, target in [
            ("signal_external_workflow_execution", {"execution": {"workflow_id": name}, "signal_name": "hello"}),
            ("request_cancel_external_workflow_execution", {"workflow_id": name}),
        ]))
    cancelled.step(command("cancel_workflow_execution"))
    parent.step(finish())
    Run(recorder, "open parent").begin(child("open child"), activity("inherits"), priority=priority)
    Run(recorder, "continues with priority").begin(continue_as_new(), priority=priority)


@scenario
def resets(recorder):
    run = Run(recorder, "reset").begin(activity("1"), timer("1"))
    old = run.poll_activity()
    run.signal("1")
    run.update("1")
    run.step(messages=[accept("1"), respond("1")])
    first = run.describe().workflow_execution_info.execution

    def reset(event, request, **fields):
        run.call(
            "ResetWorkflowExecution", workflow_execution=first, workflow_task_finish_event_id=event, request_id=request, **fields)

    for event, request in [(99, "0"), (4, "1"), (4, "1")]:
        reset(event, request)
    run.complete_activity(old)
    run.signal("1")
    run.step(continue_as_new(), messages=[accept("1"), respond("1")])
    run.signal("2")
    run.step(finish())
    reset(10, "2")
    reset(4, "3", reset_reapply_exclude_types=[1, 2])


# Workflow tasks


@scenario
def unhandled_command(recorder):
    run = Run(recorder, "unhandled command")
    run.start()
    task = run.poll()
    for turn in range(3):
        run.signal(f"before {turn}")
        run.complete(task, continue_as_new() if turn == 1 else finish())
        run.signal(f"scheduled {turn}")
        task = run.poll()
        run.signal(f"started {turn}")
        run.signal_with_start(f"with start {turn}")
        run.update(f"{turn}")
    run.complete(task, messages=[accept("0"), respond("0"), accept("1")])
    run.step(finish(), messages=[accept("2"), respond("2")])


@scenario
def failed_tasks(recorder):
    run = Run(recorder, "failed tasks")
    run.start()
    for _ in range(3):
        run.fail_task(run.poll())
    run.update("refused")
    run.signal()
    run.step(command("record_marker", marker_name="note", details={"data": payloads(1)}))
    for bad in (timer(""), activity("1", start_to_close_timeout=None), command("cancel_timer", timer_id="none")):
        run.signal()
        run.step(bad)
        run.step()
    too_large = Run(recorder, "message too large")
    too_large.start()
    too_large.fail_task(too_large.poll(), cause="GRPC_MESSAGE_TOO_LARGE")


@scenario
def sticky_queues(recorder):
    run = Run(recorder, "sticky")
    run.start()
    task = run.poll()
    run.signal()
    task = run.complete(task, return_new_workflow_task=True).workflow_task
    run.complete(task, force_create_new_workflow_task=True)
    sticky = {"sticky_attributes": run.sticky}
    task = run.step(return_new_workflow_task=True, force_create_new_workflow_task=True, **sticky).workflow_task
    run.complete(task, timer("1", span(0.5)), **sticky)
    run.complete(run.poll(run.sticky["worker_task_queue"]), timer("2", span(0.1)), timer("3", span(0.6)), **sticky)
    # The task of the first timer waits longer than the worker has asked for.
    let_pass(recorder, 0.6)
    run.step(**sticky)
    run.call("ResetStickyTaskQueue", execution=run.execution)
    run.signal()
    run.step(finish())


@scenario
def buffered_events(recorder):
    for name, values in [("few", [1]), ("many", range(110)), ("large", [LARGE] * 3)]:
        run = Run(recorder, f"{name} buffered events")
        run.start()
        task = run.poll()
        for value in values:
            run.signal(value=value, links=LINKS)
        run.complete(task)
        run.step(finish())


@scenario
def signal_ids(recorder):
    run = Run(recorder, "signal ids").begin()
    requests = [f"{number}" for number in range(20)]
    for end in (continue_as_new(), finish()):
        for request in requests:
            run.signal(request)
        run.step(end)
    for request in requests:
        run.signal(request)
    for request in ("19", "10", "4", "0"):
        run.signal_with_start(request)


@scenario
def equivalent_ids(recorder):
    for kind, make in [("activities", activity), ("timers", timer)]:
        run = Run(recorder, f"equivalent {kind}")
        run.start()
        run.step(*map(make, TWINS))
        run.signal()
        run.step(make(TWINS[0]))
        run.signal()
        run.step(command("cancel_timer", timer_id=TWINS[1]) if make is timer else make(TWINS[1]))
    Run(recorder, "equivalent activities").control("PauseActivityExecution", TWINS[1])
    Run(recorder, "equivalent activities").control("RespondActivityTaskCompletedById", TWINS[1])
    run = Run(recorder, "equivalent requests")
    for name in TWINS:
        run.start(request_id=name)
        run.signal(name)
        run.update(name)
    run.step(messages=[accept(TWINS[1]), respond(TWINS[0])])


@scenario
def timers(recorder):
    Run(recorder, "long timers").begin(*(timer(f"{power}", span(10**power)) for power in (10, 11, 12, 15)))
    names = [f"{number}" for number in range(300)]
    run = Run(recorder, "many timers").begin(
        *(timer(name, span(0.05 - int(name) % 3 * 0.001)) for name in names), *(timer(f"long {name}") for name in names))
    wait_for("all timers fire", lambda: run.describe().workflow_execution_info.history_length >= 905)
    run.step(*(command("cancel_timer", timer_id=f"long {name}") for name in reversed(names[5:])), timer("long 7"))
    # These fire while a task is handed out, which cancels every second one.
    run = Run(recorder, "timers in a task")
    run.start()
    run.step(*(timer(name, span(1)) for name in names[:40]), force_create_new_workflow_task=True)
    task = run.poll()
    let_pass(recorder, 1)
    run.complete(task, *(command("cancel_timer", timer_id=name) for name in names[:40:2]), timer("0"))


@scenario
def search_attributes(recorder):
    def add(**types):
        recorder.call(OPERATOR, "AddSearchAttributes", search_attributes=types)

    add(Number=3, Word=2, Changed=2, Removed=1)
    add(Changed=3)
    add(Word=2)
    recorder.call(OPERATOR, "RemoveSearchAttributes", search_attributes=["Removed"])
    recorder.view("search attributes", OPERATOR, "ListSearchAttributes")
    for name, values in {
        "right": {"Number": payload(1), "Word": payload("word"), "Changed": payload(2), "Removed": payload("text")},
        "wrong type": {"Number": payload("text")},
        "wrong metadata": {"Word": payload(1, type=b"Int")},
        "large": {"Word": payload("w" * 3_000)},
        "large in sum": {f"Key{number}": payload("w" * 400) for number in range(110)},
    }.items():
        attributes = {"search_attributes": {"indexed_fields": values}}
        Run(recorder, f"start, {name}").start(**attributes)
        for kind, made in [
            ("upsert", upsert(**values)), ("parent", child(f"child, {name}", **attributes)),
            ("continued", continue_as_new(**attributes)),
        ]:
            run = Run(recorder, f"{kind}, {name}")
            run.start()
            run.step(made)
    Run(recorder, "memo").begin(
        command("modify_workflow_properties", upserted_memo={"fields": {"old": payload(None), "new": payload(2)}}),
        upsert(Word=payload(None)), memo={"fields": {"old": payload(1)}},
        search_attributes={"indexed_fields": {"Word": payload("a")}})


# Updates


@scenario
def updates(recorder):
    run = Run(recorder, "updates").begin()
    for name, messages in [("rejected", [reject]), ("ignored", []), ("completed", [accept, respond]), ("open", [accept])]:
        run.update(name)
        run.step(messages=[make(name) for make in messages])
    run.update("completed")
    for number in range(10):
        run.update(f"{number}")
    run.step(finish(), messages=[accept("0"), reject("1")])
    run.update("completed")
    run = Run(recorder, "update with start")

    def update_with_start(name, **fields):
        operations = [{"start_workflow": run.start_request(**fields)}, {"update_workflow": run.update_request(name)}]
        run.call("ExecuteMultiOperation", operations=operations)

    for name in ("1", "2"):
        update_with_start(name, workflow_id_conflict_policy=2)
        run.step(messages=[accept(name), respond(name)])
    for name in ("1", "3"):
        update_with_start(name, workflow_id_conflict_policy=1)
    run.terminate()
    for name in ("2", "4"):
        update_with_start(name, workflow_id_conflict_policy=2, workflow_id_reuse_policy=3)
    update_with_start("5")
    run.step(messages=[reject("5")])


@scenario
def updates_that_break_their_task(recorder):
    for name, commands in [("bad command", [timer("")]), ("2,001 activities", [activity(f"{n}") for n in range(2_001)])]:
        run = Run(recorder, f"update with {name}").begin()
        run.update("1")
        run.step(*commands, messages=[accept("1")])
        task = run.poll()
        run.complete(task, messages=[accept("1"), respond("1")])
        run.complete(task)
    run = Run(recorder, "update with a failed task").begin()
    run.update("1")
    run.fail_task(run.poll())
    run.step(messages=[accept("1"), respond("1")])


@scenario
def rejected_updates(recorder):
    run = Run(recorder, "rejected in a start delay")
    run.start(workflow_start_delay=CENTURY)
    run.update("1")
    run.step(messages=[reject("1")])
    for name in ("before", "during"):
        run = Run(recorder, f"rejected with a signal {name} the task").begin()
        run.update("1")
        if name == "before":
            run.signal()
        task = run.poll()
        if name == "during":
            run.signal()
        run.complete(task, messages=[reject("1")])
    # The speculative task brings the events of the commands before it.
    run = Run(recorder, "rejected after commands").begin(timer("1"), activity("1"))
    run.update("1")
    run.step(messages=[reject("1")])
    run.signal()
    run.step()


# Activities


@scenario
def activity_failures(recorder):
    large = {**failure("m" * 6_000, details=payloads("d" * 6_000)), "stack_trace": "s" * 6_000, "cause": failure("c" * 6_000)}
    run = Run(recorder, "attempts").begin(activity("1", retry_policy=AT_ONCE))
    first = run.poll_activity()
    run.fail_activity(first, large, last_heartbeat_details=payloads("half"))
    second = run.poll_activity()
    for task in (first, second, second):
        run.complete_activity(task)
    for name, reason, policy in [
        ("large", large, NEVER_AGAIN),
        ("large and last", large, {"maximum_attempts": 1}),
        ("non-retryable", failure(non_retryable=True), NEVER_AGAIN),
        ("non-retryable with NUL", failure("a\0b", non_retryable=True), NEVER_AGAIN),
        ("NUL in the type", failure(type="Fatal\0b"), {**NEVER_AGAIN, "non_retryable_error_types": ["Fatal"]}),
        ("listed type", failure(), {**NEVER_AGAIN, "non_retryable_error_types": ["Failed"]}),
        ("own delay", failure(next_retry_delay=CENTURY), AT_ONCE),
    ]:
        run = Run(recorder, f"activity failure: {name}").begin(activity("1", retry_policy=policy))
        run.fail_activity(run.poll_activity(), reason)


@scenario
def activity_timeouts(recorder):
    once, twice, second = {"maximum_attempts": 1}, {**AT_ONCE, "maximum_attempts": 2}, span(1)
    runs = []
    for name, attempt_count, options in [
        ("schedule to start", 0, {"schedule_to_start_timeout": SOON}),
        ("schedule to close", 0, {"schedule_to_close_timeout": SOON}),
        ("start to close", 2, {"start_to_close_timeout": second, "retry_policy": twice}),
        ("heartbeat", 2, {"heartbeat_timeout": second, "retry_policy": twice}),
        ("no time for a retry", 1, {"start_to_close_timeout": second, "schedule_to_close_timeout": span(600),
                                    "retry_policy": NEVER_AGAIN}),
        ("equal", 1, {"start_to_close_timeout": second, "schedule_to_close_timeout": second, "retry_policy": once}),
    ]:
        run = Run(recorder, f"activity timeout: {name}").begin(activity("1", **options))
        for attempt in range(attempt_count):
            run.heartbeat(run.poll_activity(), f"attempt {attempt}")
        runs.append(run)
    # An eager activity starts in the millisecond in which it is scheduled: both timeouts are due at the same time.
    for name, policy in [("once", once), ("twice", twice)]:
        runs.append(Run(recorder, f"activity timeout: equal, eager, {name}").begin(activity(
            "1", start_to_close_timeout=SOON, schedule_to_close_timeout=SOON, retry_policy=policy, request_eager_execution=True)))
    for run in runs:
        run.step(finish())


@scenario
def eager_activities(recorder):
    commands = [
        *(activity(name, input=payloads(LARGE), request_eager_execution=True) for name in "12"),
        activity("other queue", task_queue={"name": "nobody"}, request_eager_execution=True),
    ]
    run = Run(recorder, "large eager activities")
    run.start()
    for task in run.step(*commands).activity_tasks:
        run.complete_activity(task)
    # With the next workflow task the answer is too large to be sent, so it does not show the result of the entry.
    run = Run(recorder, "too large eager activities")
    run.start()
    run.step(
        *commands, sticky_attributes=run.sticky, return_new_workflow_task=True, force_create_new_workflow_task=True,
        proposes=set())
    for name in "12":
        run.control("RecordActivityTaskHeartbeatById", name)
    run.terminate()


@scenario
def many_activities(recorder):
    run = Run(recorder, "many activities")
    run.start()
    tasks = run.step(
        *(activity(f"{n}", request_eager_execution=True) for n in range(30)),
        *(activity(f"timeout {n}", schedule_to_start_timeout=span(0.05 - n % 3 * 0.001)) for n in range(200)),
        *(activity(f"waits {n}") for n in range(200))).activity_tasks
    for task in tasks[::-2]:
        run.complete_activity(task)
    wait_for("they time out", lambda: len(run.describe().pending_activities) == 215)
    run.step(*(command("request_cancel_activity_task", scheduled_event_id=event) for event in range(420, 240, -1)))
    run = Run(recorder, "large heartbeats")
    run.start()
    for task in run.step(*(activity(f"{n}", request_eager_execution=True) for n in range(7))).activity_tasks:
        run.heartbeat(task, LARGE)
    run.signal()
    run.step()


@scenario
def activities_of_ended_runs(recorder):
    for name, end in [("completed", finish()), ("continued", continue_as_new()), ("terminated", None)]:
        run = Run(recorder, f"{name} with open activities").begin(activity("started"), activity("waits"), timer("1"))
        task = run.poll_activity()
        run.heartbeat(task)
        run.signal()
        if end:
            run.step(end)
        else:
            run.terminate()
        run.heartbeat(task)
        run.complete_activity(task)


@scenario
def activity_controls(recorder):
    for method in ("UnpauseActivityExecution", "ResetActivityExecution", "UnpauseActivity", "ResetActivity"):
        run = Run(recorder, f"jitter in {method}").begin(activity("1", retry_policy=NEVER_AGAIN))
        run.fail_activity(run.poll_activity())

        def is_due_in_decades(run=run, method=method):
            run.control("PauseActivityExecution", "1", reason="wait")
            if method.endswith("Execution"):
                run.control(method, "1", jitter=CENTURY)
            else:
                run.call(method, execution=run.execution, id="1", jitter=CENTURY)
            [pending] = run.describe().pending_activities
            return pending.next_attempt_schedule_time.seconds > time.time() + CENTURY["seconds"] / 2

        # The test of the record would fail from the day on which the attempt is due.
        wait_for("the jitter is long", is_due_in_decades)
    run = Run(recorder, "controlled").begin(activity("1", retry_policy=NEVER_AGAIN))
    task = run.poll_activity()
    for method in ("PauseActivityExecution", "ResetActivityExecution"):
        run.control(method, "1")
        run.heartbeat(task)
        run.control(method, "none")
    run.fail_activity(task)
    for path in ("retry_policy", "none"):
        run.control(
            "UpdateActivityExecutionOptions", "1", activity_options={"retry_policy": AT_ONCE}, update_mask={"paths": [path]})
    run.poll_activity()
    run.control("RespondActivityTaskCompletedById", "1", result=payloads("by id"))


@scenario
def task_tokens(recorder):
    def give_back(number, task, rest=b""):
        """As the leader does for a worker that has gone, or that repeats its poll."""
        command = wire_field(number, wire_field(1, task.task_token) + rest)
        recorder.call(RAFT, "SendMessage", proposes=set(), command={"execution": {"command": command}})

    run = Run(recorder, "tokens")
    run.start()
    returned = run.poll()
    run.signal()
    give_back(6, returned)
    task = run.poll()
    run.complete(returned)
    run.complete_activity(task)
    run.complete(task, activity("out"), activity("reclaimed"))
    returned, reclaimed = run.poll_activity(), run.poll_activity()
    run.complete(returned)
    give_back(10, returned)
    give_back(21, reclaimed, wire_field(2, b"poll"))
    out = run.poll_activity()
    for name, task in [("returned", returned), ("reclaimed", reclaimed), ("valid", out), ("used", out)]:
        recorder.view(f"a token that is {name}", TEMPORAL, "RespondActivityTaskCompleted", task_token=task.task_token)
