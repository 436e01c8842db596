"""Conformance cases: a server that cannot pause steps, one that asks for checks, and an app whose role cannot declare schedules."""

import re

import grpc
import pytest
from raftoral._wire import schema as pb

from functions.sites import Site, needs_raftoral, result
from support.grpc_proxy import Proxy
from support.nodes import wait_for

pytestmark = needs_raftoral


@pytest.fixture
def site(processes, address, language):
    """Its workers call through a proxy. `answers` has those of a method's next calls, and its last one repeats."""

    def hook(call):
        script = opened.answers.get(call.method, [None])
        answer = script.pop(0) if len(script) > 1 else script[0]
        if answer in ("old", "dev"):
            limits = pb.GetWorkerLimitsResponse.FromString(call.begin().result())
            limits.pauses_steps = limits.finds_mistakes = answer == "dev"
            return limits
        return answer and call.fail(answer)

    with Proxy(address, hook) as proxy, Site(processes, address, language, program="outages", cache=0) as opened:
        opened.answers, opened.options["address"] = {}, proxy.address
        yield opened


@pytest.mark.parametrize("answer", [pytest.param("old", marks=pytest.mark.variant), grpc.StatusCode.UNIMPLEMENTED])
def test_a_default_app_runs_on_a_server_that_cannot_pause(site, answer):
    site.answers["GetWorkerLimits"] = [answer]
    site.worker()
    assert result(site.start("catches", signal=("end", "done"))) == "done"


def test_a_passing_failure_is_no_reason_to_refuse_a_step_with_a_compensation(site):
    site.answers["GetWorkerLimits"] = [*[grpc.StatusCode.RESOURCE_EXHAUSTED] * 3, None]
    site.worker(program="jobs")
    site.await_events(run := site.start("repeats", True), "activity_task_completed")
    assert not site.events(run, "workflow_task_failed")


def test_only_the_workers_of_a_development_server_look_for_mistakes(site):
    worker = site.worker(program="jobs")
    assert site.result("draws")
    worker.end()
    site.answers["GetWorkerLimits"] = ["dev"]
    site.worker(program="jobs")
    assert re.search(r"jobs\.(py|js):\d+, the function draws a random value.*ctx\.uuid", site.stall(site.start("draws")).message)


def test_a_step_with_a_compensation_does_not_begin_on_such_a_server_even_if_it_chooses_to_fail(site):
    site.answers["GetWorkerLimits"] = [grpc.StatusCode.UNIMPLEMENTED]
    site.worker(program="sagas")
    run = site.start("undoes", "charge")
    assert "the step charge#1 has the option undo, but this server cannot" in site.stall(run).message
    assert not site.events(run, "activity_task_scheduled")


def test_an_app_that_may_not_declare_its_schedule_says_so(site):
    site.answers["Declare"] = [grpc.StatusCode.PERMISSION_DENIED]
    worker = site.worker(every="@every 7h")
    wait_for("the warning", lambda: "cannot follow the code: give this worker the role application" in worker.err.text)
    assert worker.is_running
