"""A step that has used up its attempts pauses, and an operator answers it by the command line."""

import json
import re
import shlex
import subprocess
import uuid

import grpc
import pytest
import steps_pb2
import steps_pb2_grpc

from migration.export_sides import Side
from support.nodes import PATIENCE, Processes, failure, wait_for
from support.temporal_player import SHORT, command

PAUSE = ["RaftoralOnMaxAttempts:pause"]
DOWN = {"message": "the bank answers 503", "application_failure_info": {"type": "BankDown"}}


@pytest.fixture(scope="module")
def node(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("paused-steps"))
    try:
        yield processes.node("--bootstrap").wait_until_running()
    finally:
        processes.end_all()


@pytest.fixture
def shop(processes, node):
    return Side(processes, node, f"shop-{uuid.uuid4().hex[:8]}").create()


def exhaust(side, name, attempts=2, choice=PAUSE):
    player = side[name]
    policy = {"maximum_attempts": attempts, "initial_interval": SHORT, "non_retryable_error_types": choice}
    player.run(player.schedule(retry_policy=policy))
    for _ in range(attempts):
        player.call("RespondActivityTaskFailed", task_token=player.activity_task().task_token, failure=DOWN)
    return player


def paused(side, *flags):
    return {step["workflowID"]: step for step in side.json("step", "list", *flags)["steps"]}


def table(side, *words):
    return side.processes.run(*words, *side.flags[:4])[1]


def end_of_step(player, kind):
    event = next(one for one in player.history(having=kind).history.events if one.HasField(f"{kind}_event_attributes"))
    return getattr(event, f"{kind}_event_attributes")


def test_the_job_that_the_status_prints_retries_all_but_single_attempts(shop):
    orders = [exhaust(shop, f"order-{number}") for number in range(2)]
    single = exhaust(shop, "single", attempts=1)
    wait_for("both problems", lambda: len(shop.json("status", code=1)["problems"]) == 2)
    status = table(shop, "status")
    assert 'Step Pack has used up its attempts, and is paused: BankDown "the bank answers 503"' in status
    [job] = re.findall(r"^\s*raftoral (batch start .*)$", status, re.MULTILINE)
    assert shop.processes.run(*shlex.split(job), "--yes", "--wait")[0] == 0
    assert [player.activity_task().attempt for player in orders] == [3, 3]
    assert " 3 of 4 " in table(shop, "workflow", "describe", "order-0")

    everything = ("batch", "start", "retry-steps", "--query", "WorkflowId = 'single'", "--reason", "all", "--yes", "--wait")
    assert "a of single" in shop.run(*everything, code=1)[1]
    assert "may have acted" in single.attempt("UnpauseActivity", execution=single.execution, unpause_all=True).message
    assert list(paused(shop)) == ["single"]
    shop.run(*everything, "--even-if-acted")
    assert single.activity_task().attempt == 2


def test_the_status_says_that_the_worker_of_a_silent_attempt_is_lost(shop):
    player = shop["silent"]
    player.run(player.schedule(retry_policy={"maximum_attempts": 1, "non_retryable_error_types": PAUSE}, heartbeat_timeout=SHORT))
    player.activity_task()
    wait_for("the pause", lambda: paused(shop))
    assert "may have acted. Its worker was lost, or has stopped reporting" in table(shop, "workflow", "describe", "silent")


def run_printed(side, pattern, *words, **variables):
    """Runs a command that the command `words` prints, as a shell does."""
    [line] = wait_for("the command", lambda: re.findall(rf"\braftoral ({pattern}.*)$", table(side, *words), re.MULTILINE))
    assert line.isprintable()
    typed = subprocess.run(["bash", "-c", f"printf '%s\\0' {line}"], capture_output=True, text=True, check=True).stdout
    given = [variables.get(word, word) for word in typed.split("\0")[:-1]]
    code, out, error = side.processes.run(*given, *(["--yes", "--wait"] if given[0] == "batch" else []))
    assert code == 0, out + error


def test_one_job_retries_the_steps_of_one_cause_whatever_their_names_are(shop):
    player, names = shop["invoices"], ["charge-1", "charge-2", "charge-3", "mail"]
    policy = {"maximum_attempts": 2, "initial_interval": SHORT, "non_retryable_error_types": PAUSE}
    player.run(*(player.schedule(name, activity_type={"name": name}, retry_policy=policy) for name in names))
    for _ in range(2 * len(names)):
        task = player.activity_task()
        player.call("RespondActivityTaskFailed", task_token=task.task_token, failure={"message": "full"} if task.activity_id == "mail" else DOWN)
    run_printed(shop, "batch start", "status")
    assert [step["stepID"] for step in shop.json("step", "list")["steps"]] == ["mail"]


@pytest.mark.parametrize("words", [["status"], ["workflow", "describe", "order\t7's"]], ids=["status", "describe"])
def test_printed_commands_keep_control_characters(shop, words):
    player, name = shop["order\t7's"], "tea\x1b[2J\n\\!\u202e"
    policy = {"maximum_attempts": 2, "initial_interval": SHORT, "non_retryable_error_types": PAUSE}
    player.run(player.schedule(name, activity_type={"name": name}, retry_policy=policy))
    for _ in range(2):
        player.call("RespondActivityTaskFailed", task_token=player.activity_task().task_token, failure=DOWN)
    run_printed(shop, "(?:batch start|step retry)", *words)
    assert player.activity_task().attempt == 3


@pytest.mark.variant
def test_the_job_that_the_status_prints_moves_steps_out_of_a_dropped_queue(shop):
    player = shop["stranded"]
    player.run(player.schedule(task_queue={"name": "gpu"}))
    run_printed(shop, "batch start", "status", QUEUE=player.queue["name"])
    assert player.activity_task().attempt == 1


def test_the_code_gets_the_result_or_the_failure_of_an_answer(shop):
    done, given_up, many = (exhaust(shop, name) for name in ("done", "given-up", "many"))
    error = shop.processes.run("step", "complete", "done", "--result", "nojson")[2]
    assert "--result is not JSON" in error and "--input" not in error
    shop.run("step", "complete", "done", "--result", '{"receipt":7}')
    assert json.loads(end_of_step(done, "activity_task_completed").result.payloads[0].data) == {"receipt": 7}
    shop.run("step", "fail", "given-up", "--step", "Pack")
    assert end_of_step(given_up, "activity_task_failed").failure.message == DOWN["message"]
    assert "has no paused step" in shop.run("step", "retry", "done", code=3)[1]
    shop.run("batch", "start", "complete-steps", "--id", "many", "--activity-type", "Pack", "--result", "8", "--reason", "by hand", "-y", "--wait")
    assert end_of_step(many, "activity_task_completed").result.payloads[0].data == b"8"


def test_an_answer_is_for_one_pause(shop, node):
    player = exhaust(shop, "single", attempts=1)
    first = paused(shop, "--workflow", "single")["single"]
    assert f"--pause {first['pauseID']}" in shop.run("step", "retry", "single", code=1)[1]

    def answer(word, **fields):
        names = {"workflow_id": "single", "run_uuid": first["runID"], "activity_id": "a", "pause_id": first["pauseID"]}
        request = steps_pb2.AnswerStepRequest(namespace=shop.namespace, answer=word, **names | fields)
        return steps_pb2_grpc.StepServiceStub(node.channel).AnswerStep(request, timeout=PATIENCE)

    for word, fields in [("again", {}), ("retry", {"pause_id": 0}), ("retry", {"result": {"data": b"1"}})]:
        assert failure(lambda word=word, fields=fields: answer(word, **fields)).code() == grpc.StatusCode.INVALID_ARGUMENT
    answer("retry")
    player.call("RespondActivityTaskFailed", task_token=player.activity_task().task_token, failure=DOWN)
    answer("retry")
    assert failure(lambda: answer("fail")).code() == grpc.StatusCode.NOT_FOUND
    second = paused(shop, "--workflow", "single")["single"]
    assert second["attemptCount"] == 2 and second["pauseID"] != first["pauseID"]


def test_a_failed_run_says_how_its_namespace_can_choose_to_pause(shop):
    player = exhaust(shop, "before", choice=[])
    step = {"activity_type": {"name": "Pack"}, "retry_state": end_of_step(player, "activity_task_failed").retry_state}
    player.complete(player.task(), command("fail_workflow_execution", failure={"activity_failure_info": step, "cause": DOWN}))
    [advice] = re.findall(r"raftoral (namespace update .*)$", table(shop, "workflow", "describe", "before"), re.MULTILINE)
    assert shop.processes.run(*shlex.split(advice))[0] == 0
    exhaust(shop, "after", choice=[])
    assert list(paused(shop)) == ["after"]
    code, _, error = shop.processes.run("namespace", "update", shop.namespace, "--data", "raftoral.on_max_attempts=wait", *shop.flags[:2])
    assert code != 0 and "give pause or fail" in error


def test_a_move_keeps_the_pause(shop, processes):
    exhaust(shop, "single", attempts=1)
    exhaust(shop, "retried")
    shop.run("step", "retry", "retried")
    new = Side(processes, processes.node("--bootstrap").wait_until_running(), shop.namespace)
    shop.run("export", "--out", "moved", *new.as_target)
    new.take("moved")
    step = paused(new)["single"]
    assert step["isSingleAttempt"] and step["cause"] == "BankDown"
    new.run("step", "retry", "single", "--pause", step["pauseID"])
    assert " 3 of 4 " in table(new, "workflow", "describe", "retried")
    assert new["single"].activity_task().attempt == 2


def test_the_same_commands_answer_swift_steps(shop):
    def start(name):
        order = {"orderID": name, "items": ["tea"], "amountCents": 1, "failPayment": True, "pausePayment": True}
        assert shop.processes.run("workflow", "start", "--type", "process_order", "--id", name, "--input", json.dumps(order), *shop.flags[:4])[0] == 0

    start("done")
    start("given-up")
    wait_for("both pauses", lambda: len(paused(shop)) == 2)
    [job] = re.findall(r"^\s*raftoral (batch start .*)$", table(shop, "status"), re.MULTILINE)
    assert shop.processes.run(*shlex.split(job), "--yes", "--wait")[0] == 0
    wait_for("the next pauses", lambda: [step["attemptCount"] for step in paused(shop).values()] == [6, 6])
    assert "raftoral step retry" in table(shop, "workflow", "describe", "done")
    shop.run("step", "complete", "done", "--result", '"by hand"')
    assert "by hand" in table(shop, "workflow", "result", "done")
    shop.run("step", "fail", "given-up", "--step", "charge_payment")
    wait_for("the compensation", lambda: "its items are released" in table(shop, "workflow", "describe", "given-up"))


def test_a_long_stack_trace_does_not_hide_the_cause_of_a_pause(shop):
    player = shop["long"]
    player.run(player.schedule(retry_policy={"maximum_attempts": 1, "non_retryable_error_types": PAUSE}))
    player.call("RespondActivityTaskFailed", task_token=player.activity_task().task_token, failure=DOWN | {"stack_trace": "frame\n" * 2000})
    assert 'BankDown "the bank answers 503"' in table(shop, "status")
