"""Lists, descriptions, answers to paused steps and schedules, from the code of both SDKs and the blocking client."""

import contextlib
import uuid

import pytest

from functions.consoles import Console, Refused
from functions.sites import IS_LONG, VARIANTS, needs_raftoral
from support.grpc_proxy import channel_to
from support.nodes import wait_for
from support.temporal_player import Player

pytestmark = pytest.mark.parametrize(("language", "blocking"), [("python", False), ("python", True), ("typescript", False)])
NEVER = "0 0 1 1 * 2099"
TEXTS = ["O'Hara", "O''Hara", 'a "b"', "c\\", "c\\'", "c\\n", "c\n", "c\0d", "c", "x' OR Customer != '", "`", "%", "", "é", "e\u0301", "🙂", "7"]


@pytest.fixture
def connect(language, blocking, address):
    with contextlib.ExitStack() as stack:
        yield lambda **options: stack.enter_context(Console(language, address, blocking=blocking, **options))


@pytest.fixture
def app(connect):
    return connect()


@pytest.fixture
def server(address):
    with channel_to(address) as channel:
        yield Player(channel, "")


def ids(runs):
    return sorted(run["id"] for run in runs)


def refused(text):
    return pytest.raises(Refused, match=text)


def await_pause(run):
    return wait_for("the pause", lambda: [step for step in run.describe()["steps"] if step["pause"]])[0]


def await_reason(run, reason):
    return wait_for(reason, lambda: (wait := run.describe()["wait"]) and wait["reason"] == reason and wait)


def run_id(server, run):
    return server.call("DescribeWorkflowExecution", execution={"workflow_id": run.id}).workflow_execution_info.execution.run_id


def continue_as_new(server, run):
    former = run_id(server, run)
    run.signal("go", "continue")
    wait_for("the next run", lambda: run_id(server, run) != former)


def reset(server, run):
    names = {"workflow_execution": {"workflow_id": run.id}, "request_id": str(uuid.uuid4())}
    server.call("ResetWorkflowExecution", reason="again", workflow_task_finish_event_id=4, **names)


@needs_raftoral
def test_a_list_survives_quotes_and_shows_progress_without_workers(app):
    runs = {text: app.obey.options(attributes={"Customer": text}).start({"of": text}) for text in TEXTS}
    attributes = {"a `b` = c": "d", "Cents": -7, "Share": 1e-7, "Urgent": False, "Tags": ["x", "y'"]}
    typed = app.obey.options(attributes=attributes).start(1)
    assert typed.progress() is None
    app.ask("serve")
    wait_for("all progress", lambda: all(run["progress"] for run in app.obey.list()))
    app.ask("stop")
    for text, run in runs.items():
        [found] = app.obey.list(where={"Customer": text})
        assert (found["id"], found["attributes"], found["progress"]) == (run.id, {"Customer": text}, {"of": text})
    assert typed.progress() == 1
    assert [run["attributes"] for run in app.obey.list(where=attributes | {"Tags": "y'"})] == [attributes]
    counts = [app.obey.count(where=where) for where in ({"Customer": TEXTS[:5]}, {"Customer": []}, attributes | {"Urgent": True})]
    assert counts == [5, 0, 0]

    for value in None, {"a": 1}, [1], "\ud800":
        with refused("UsageError: the attribute 'Customer' is"):
            app.obey.count(where={"Customer": value})
        with refused("UsageError: the attribute 'Customer' is"):
            app.obey.options(attributes={"Customer": value}).start()
    for name in "RaftoralKey", "WorkflowType":
        with refused(name):
            app.obey.options(attributes={name: "a"}).start()
    for wrong in {"status": "done"}, {"size": 0}, {"size": 1001}, {"after": "x"}, {"after": "0.____"}, {"where": "Cents = 1"}:
        with refused("UsageError"):
            app.obey.page(**wrong)


@needs_raftoral
def test_a_list_has_each_id_of_its_function_once(app, server):
    app.ask("serve")
    where = {"Customer": "ada"}
    app.foreign.options(attributes=where).start()
    other = app.pay.options(attributes=where).start(1)
    continued, repaired, reused, failed, *waiting = runs = [app.obey.options(attributes=where).start(5) for _ in range(7)]
    continue_as_new(server, continued)
    for run in reused, failed:
        run.signal("go", "fail")
        with refused("RunFailed"):
            run.result()
    wait_for("the first task", repaired.progress)
    reset(server, repaired)
    app.obey.options(id=reused.id, reuse=True, attributes=where).start().signal("go", "end")
    reused.result()
    assert ids(app.obey.list(where=where)) == sorted(run.id for run in runs)
    assert continued.progress() == 5
    counts = {"running": 5, "completed": 1, "failed": 1, "cancelled": 0, "terminated": 0, "timed out": 0, "paused": 0}
    assert {status: app.obey.count(status=status) for status in counts} == counts
    with refused("belongs to a run of 'pay'"):
        app.obey.handle(other.id).describe()

    for status in None, "running":
        expected = ids(app.obey.list(status=status))
        assert app.obey.page(status=status, size=len(expected))[1] is None
        seen, cursor = app.obey.page(status=status, size=2)
        app.obey.start()
        for run in continued, *waiting:
            continue_as_new(server, run)
        while cursor:
            page, cursor = app.obey.page(status=status, size=2, after=cursor)
            seen += page
        assert ids(seen) == expected
        assert all((run["ended"] is None) == (run["status"] == "running") for run in seen)


@needs_raftoral
def test_a_description_says_why_a_run_waits(app):
    app.ask("serve")
    idle, broken, parent = (app.obey.start() for _ in range(3))
    broken.signal("go", "bug")
    parent.signal("go", "child")
    wait = await_reason(idle, "Signal")
    assert "signal 'go'" in wait["message"] and not wait["is_stuck"]
    wait = await_reason(broken, "WorkflowTaskFails")
    assert "a bug" in wait["message"] and wait["is_stuck"]
    assert ids(app.obey.list(where={"WaitReason": "WorkflowTaskFails"})) == [broken.id]
    await_reason(app.limited.start("ada"), "Signal")
    wait = app.limited.start("ada").describe()["wait"]
    assert wait["reason"] in ("Queued", "Limit") and "ada" in wait["message"]

    child = app.pay.handle(wait_for("the child", lambda: app.pay.list(where={"Parent": parent.id}))[0]["id"])
    await_reason(child, "StepPaused")
    wait = await_reason(parent, "Child")
    assert "the bank is down" in wait["message"] and wait["is_stuck"]
    steps = [(step["name"], step["status"], step["attempt"], step["error"]) for step in child.describe()["steps"]]
    assert steps == [("reserve", "completed", 1, None), ("charge", "paused", 2, "ConnectionError: the bank is down")]
    assert [(one["title"], one["status"]) for one in child.describe()["timeline"][1:]] == [("reserve", "completed"), ("charge", "paused")]
    child.terminate()
    ended = child.describe()
    assert (ended["status"], ended["wait"], ended["steps"][1]["status"]) == ("terminated", None, "abandoned")
    unserved = app.foreign.start()
    assert "worker" in unserved.describe()["wait"]["message"]
    if IS_LONG:
        assert await_reason(unserved, "NoWorker")["is_stuck"]


@needs_raftoral
@pytest.mark.parametrize("size", [0, 3 << 20])
def test_an_answer_acts_once_and_only_on_its_pause(connect, server, size):
    app = connect(salted=True)
    app.ask("serve")
    run, single = app.pay.start(2), app.pay.start(1)
    first = await_pause(run)["pause"]
    run.retry_step(first)
    second = await_pause(run)
    run.retry_step(first)
    for late in lambda: run.fail_step(first), lambda: run.complete_step(first, {"code": 1}), lambda: single.retry_step(second["pause"]):
        with refused("NOT_FOUND"):
            late()
    assert await_pause(run) == second and second["attempt"] == 4
    reset(server, run)
    third = await_pause(run)["pause"]
    with refused("NOT_FOUND"):
        run.fail_step(second["pause"])
    for _ in range(2):
        run.complete_step(third, {"code": 81, "scan": "x" * size})
        assert run.result() == 81
    with refused("NOT_FOUND"):
        run.complete_step(third, {"code": 82})
    with refused("names no pause"):
        run.retry_step(None)

    step = await_pause(single)
    assert step["status"] == "in doubt"
    for answer in single.retry_step, single.fail_step:
        with refused("may have acted"):
            answer(step["pause"])
    for _ in range(2):
        single.fail_step(step["pause"], even_if_acted=True)
        with refused("RunFailed.*the bank is down"):
            single.result()
    assert single.describe()["steps"][1] == step | {"status": "failed", "pause": None}


@needs_raftoral
def test_a_schedule_has_arguments_and_keeps_its_pause(connect, server):
    app = connect(salted=True)
    app.ask("serve")
    id, function = app.queue, app.obey.options(attributes={"Customer": "ada"})

    def await_run(progress):
        runs = wait_for("a run", lambda: [run for run in app.obey.list(where={"Customer": "ada"}) if run["progress"] == progress])
        return app.obey.handle(runs[0]["id"])

    schedule = function.schedule(id, NEVER, "first")
    schedule.pause()
    schedule.trigger()
    first = await_run("first")
    changed = server.call("DescribeSchedule", schedule_id=id).schedule
    changed.policies.overlap_policy, changed.policies.pause_on_failure = "SCHEDULE_OVERLAP_POLICY_SKIP", True
    server.call("UpdateSchedule", schedule_id=id, schedule=changed, request_id=id)
    function.schedule(id, "@every 1s", "second")
    replaced = server.call("DescribeSchedule", schedule_id=id).schedule
    assert replaced.state.paused and replaced.policies.pause_on_failure
    assert replaced.policies.overlap_policy != changed.policies.overlap_policy
    schedule.trigger()
    assert app.obey.count(status="running") == 1
    first.signal("go", "end")
    await_run("second").signal("go", "end")
    function.schedule(id, "@every 1s", "third").resume()
    await_run("third")

    for foreign in lambda: app.pay.schedule(id, NEVER, 1), app.foreign.schedule_handle(id).delete, app.pay.schedule_handle(id).pause:
        with refused("UsageError.*starts 'obey'"):
            foreign()
    with refused("cannot have the option delay"):
        app.obey.options(delay=5).schedule(id, NEVER)
    with refused('UsageError.*"wait" for a run for each missed time, "once" for .* "skip" for none'):
        app.foreign.schedule(f"{id}-foreign", NEVER)
    with refused("6 fields"):
        function.schedule(id, "0 0 9 * * *")
    with refused("is reserved"):
        function.schedule(f"{app.queue}/obey", NEVER)
    schedule.delete()
    schedule.delete()
    with refused("NOT_FOUND"):
        schedule.trigger()
    app.limited.schedule(id, NEVER, "grace").trigger()
    wait_for("a run with the key", lambda: app.limited.count(where={"RaftoralKey": "grace"}))


def test_an_app_reads_steps_and_schedules_on_any_server(connect):
    app = connect(portable=True)
    app.ask("serve")
    run = app.pay.start(2)
    with refused("RunFailed"):
        run.result()
    assert [(step["status"], step["attempt"]) for step in run.describe()["steps"]] == [("completed", 1), ("failed", 2)]
    waiting = app.obey.start(3)
    wait_for("the progress", lambda: waiting.describe()["progress"] == 3)
    app.obey.schedule(app.queue, NEVER, 1).pause()
    app.obey.schedule(app.queue, NEVER, 2).delete()
    with refused("need a Raftoral cluster") if "reference" in VARIANTS else contextlib.nullcontext():
        assert ids(app.obey.list()) == [waiting.id]
