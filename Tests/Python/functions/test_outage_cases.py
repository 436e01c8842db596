"""Conformance cases: steps that pause when their attempts are used up, and the answers of an operator."""

import asyncio
import json
import re
import shlex
import signal
from datetime import timedelta

import pytest
from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.common import RetryPolicy
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from functions.sites import Site, failure, needs_raftoral, result
from support.nodes import PATIENCE, wait_for

pytestmark = needs_raftoral
WAIT = "RaftoralOnTimeout:wait"


@pytest.fixture
def site(processes, address, language, cache_size):
    with Site(processes, address, language, cache=cache_size, program="outages") as opened:
        yield opened


def await_pause(site, run, step_id="ship#1", attempt=2):
    def is_paused():
        pending = site.player(run).call("DescribeWorkflowExecution", execution={"workflow_id": run.id}).pending_activities
        return [(one.activity_id, one.attempt) for one in pending if one.paused] == [(step_id, attempt)]

    wait_for(f"the pause of {step_id}", is_paused)


def choices(site, run):
    return [list(event.retry_policy.non_retryable_error_types) for event in site.events(run, "activity_task_scheduled")]


def test_a_step_pauses_unless_it_chooses_to_fail(site):
    site.worker()
    await_pause(site, run := site.start("chooses", None))
    assert choices(site, run) == [["RaftoralOnMaxAttempts:pause", WAIT]] * 2
    assert failure(run := site.start("chooses", "fail")).message == "ship answers 503"

    run = site.start("delegates", f"{site.queue}-legacy")
    site.await_events(run, "activity_task_scheduled")
    assert choices(site, run) == [["RaftoralOnMaxAttempts:pause"]]


def test_the_choice_of_a_step_wins_over_that_of_its_app_and_answers_reach_the_code(site):
    failing = site.worker(choice="fail")
    assert failure(site.start("chooses", None)).message == "ship answers 503"
    await_pause(site, run := site.start("chooses", "pause"))
    assert choices(site, run) == [["RaftoralOnMaxAttempts:fail", WAIT], ["RaftoralOnMaxAttempts:pause", WAIT]]
    failing.send(signal.SIGTERM)
    assert failing.wait() == 0
    site.worker()

    completed, retried = site.start("dated"), site.start("dated")
    await_pause(site, completed)
    site.command("step", "complete", completed.id, "--result", '"1999-12-31"')
    assert result(completed) == 1999

    await_pause(site, retried)
    site.open_gate("up")
    site.command("step", "retry", retried.id)
    assert result(retried) == 2001
    assert [chunk.value or chunk.kind for chunk in retried.stream()] == [1, "restart", 2, "restart", 3]

    site.command("export", "--query", f"TaskQueue = '{site.queue}'", "--out", site.folder / "runs.jsonl")
    replay = site.worker(replay="runs.jsonl")
    assert (replay.wait(), replay.out.text.strip()) == (0, "4")


def test_a_run_says_what_to_do_about_a_result_of_the_wrong_type(site):
    site.configure(lease=2)
    site.worker()
    await_pause(site, run := site.start("dated"))
    site.command("step", "complete", run.id, "--result", "{}")
    described = wait_for("the diagnosis", lambda: "stuck:" in (text := site.command("workflow", "describe", run.id)) and text)
    assert 'has stalled: UnfitResult "the value of ship#1 does not fit' in described and "reset the workflow to before the step" in described
    site.open_gate("up")
    site.reset(run)
    assert result(run) == 2001


@pytest.mark.variant
def test_a_step_that_an_operator_fails_after_a_timeout_reaches_the_code(site):
    frozen = site.worker()
    overdue = site.start("overdue")
    site.await_effect("sleep")
    frozen.send(signal.SIGSTOP)
    site.worker()
    await_pause(site, overdue, "sleep#1", 1)
    [listed] = json.loads(site.command("step", "list", "--workflow", overdue.id, "--output", "json"))["steps"]
    site.command("step", "fail", overdue.id, "--pause", str(listed["pauseID"]))
    assert result(overdue) == "TimedOut"


def test_a_cancellation_ends_the_pause_of_a_step_and_never_that_of_a_compensation(site):
    site.worker()
    cancelled, failed = site.start("saga"), site.start("saga")
    for run in cancelled, failed:
        await_pause(site, run)
    cancelled.cancel()
    site.command("step", "fail", failed.id)
    for run in cancelled, failed:
        await_pause(site, run, "undo recall#1")
    task_count = len(site.events(failed, "workflow_task_completed"))
    failed.cancel()
    site.await_events(failed, "workflow_task_completed", task_count + 1)
    site.open_gate("up")
    for run in cancelled, failed:
        assert site.effects(run) == ["charge"]
        site.command("step", "retry", run.id)
        assert failure(run).type == "Cancelled" and site.effects(run) == ["charge", "recall", "refund"]


def follow_status(site, step_count):
    """Runs the one job that `status` prints, once it counts all the paused steps."""

    def printed():
        text = site.processes.run("status", "--address", site.address)[1]
        return re.search(rf"\b{step_count}  Step ship has used up its attempts", text) and text

    [job] = re.findall(r"^\s*raftoral (batch start .*)$", wait_for("the diagnosis", printed), re.MULTILINE)
    site.open_gate("up")
    code, out, error = site.processes.run(*shlex.split(job), "--yes", "--wait")
    assert code == 0, out + error


def test_one_command_finishes_all_functions_after_an_outage(processes, language):
    with Site(processes, processes.node("--bootstrap").wait_until_running().address, language, program="outages") as site:
        site.worker()
        runs = [site.start("chooses", None), site.start("saga"), site.start("family")]
        follow_status(site, 4)
        for run in runs:
            result(run)
        assert sorted(site.effects()) == ["charge"] * 4 + ["ship"] * 4
        assert len({entry["key"] for entry in site.ledger()}) == 8


@workflow.defn
class Order:
    @workflow.run
    async def run(self, shape):
        def step(name):
            retry = RetryPolicy(timedelta(milliseconds=10), maximum_attempts=2, non_retryable_error_types=["RaftoralOnMaxAttempts:pause"])
            return workflow.execute_activity(name, start_to_close_timeout=timedelta(minutes=1), retry_policy=retry)

        if shape == "parent":
            return await workflow.execute_child_workflow(Order.run, "saga", id="child")
        if shape == "parallel":
            return await asyncio.gather(step("charge"), step("ship"))
        await step("charge")
        try:
            return await step("ship")
        except Exception:
            await step("refund")
            raise


def test_one_command_finishes_all_workflows_of_temporals_sdk_after_an_outage(processes):
    effects = []

    def service(name):
        @activity.defn(name=name)
        async def act():
            if name == "ship" and not (site.folder / "up").exists():
                raise OSError("ship answers 503")
            effects.append((activity.info().workflow_id, name))

        return act

    async def drill():
        client, services = await Client.connect(site.address), [service(name) for name in ("charge", "ship", "refund")]
        async with Worker(client, task_queue="shop", workflows=[Order], activities=services, workflow_runner=UnsandboxedWorkflowRunner()):
            runs = [await client.start_workflow(Order.run, shape, id=shape, task_queue="shop") for shape in ("saga", "parallel", "parent")]
            await asyncio.to_thread(follow_status, site, 3)
            await asyncio.wait_for(asyncio.gather(*(run.result() for run in runs)), PATIENCE)

    with Site(processes, processes.node("--bootstrap").wait_until_running().address, "python") as site:
        asyncio.run(drill())
    assert sorted(effects) == [(name, what) for name in ("child", "parallel", "saga") for what in ("charge", "ship")]
