"""Conformance cases: a server that cannot pause steps, and an app whose role cannot declare schedules."""

import grpc
import pytest
from raftoral._wire import schema as pb

from functions.sites import Site, needs_raftoral, result
from support.grpc_proxy import Proxy

pytestmark = needs_raftoral


@pytest.fixture
def site(processes, address, language):
    """Its workers call through a proxy. `answers` has those of a method's next calls, and its last one repeats."""

    def hook(call):
        script = opened.answers.get(call.method, [None])
        answer = script.pop(0) if len(script) > 1 else script[0]
        if answer == "old":
            limits = pb.GetWorkerLimitsResponse.FromString(call.begin().result())
            limits.pauses_steps = False
            return limits
        return answer and call.fail(answer)

    with Proxy(address, hook) as proxy, Site(processes, address, language, program="outages", cache=0) as opened:
        opened.answers, opened.options["address"] = {}, proxy.address
        yield opened


@pytest.mark.parametrize("answer", [pytest.param("old", marks=pytest.mark.variant), grpc.StatusCode.UNIMPLEMENTED])
def test_an_app_that_chooses_to_pause_refuses_a_server_that_cannot(site, answer):
    site.answers["GetWorkerLimits"] = [answer]
    refused = site.worker(choice="pause")
    assert refused.wait() != 0 and "cannot pause steps" in refused.err.text


def test_a_passing_failure_or_a_starting_node_is_no_reason_to_refuse(site):
    site.answers["GetWorkerLimits"] = [*[grpc.StatusCode.RESOURCE_EXHAUSTED] * 3, "old", None]
    assert site.worker(choice="pause").is_running
    assert site.answers["GetWorkerLimits"] == [None]


def test_only_a_new_step_that_chooses_to_pause_stalls_its_run(site):
    site.answers["GetWorkerLimits"] = [*[grpc.StatusCode.RESOURCE_EXHAUSTED] * 3, None]
    first = site.worker()
    site.await_events(recorded := site.start("catches"), "activity_task_completed")
    assert not site.events(recorded, "workflow_task_failed")
    first.end()

    site.answers["GetWorkerLimits"] = ["old"]
    site.configure(lease=4)
    site.worker()
    new = site.start("catches")
    recorded.signal("end", "replayed")
    assert result(recorded) == "replayed"
    assert "charge#1" in (text := site.stall(new).message) and "cannot pause steps" in text
    assert not site.events(new, "activity_task_scheduled")

    site.answers.clear()
    new.signal("end", "upgraded")
    assert result(new) == "upgraded"


def test_a_step_with_a_compensation_does_not_begin_on_such_a_server_even_if_it_chooses_to_fail(site):
    site.answers["GetWorkerLimits"] = [grpc.StatusCode.UNIMPLEMENTED]
    site.worker(program="sagas")
    run = site.start("undoes", "charge")
    assert "the step charge#1 has the option undo, but this server cannot" in site.stall(run).message
    assert not site.events(run, "activity_task_scheduled")


def test_an_app_that_may_not_declare_its_schedule_says_so_unless_that_exists(site):
    def log(every):
        (worker := site.worker(every=every)).end()
        return worker.err.text

    log("@every 7h")
    site.answers["CreateSchedule"] = [grpc.StatusCode.PERMISSION_DENIED]
    assert "schedule" not in log("@every 7h")
    assert "cannot create or update the schedule" in (text := log("@every 8h")) and "role application" in text
    site.answers["DescribeSchedule"] = [grpc.StatusCode.PERMISSION_DENIED]
    assert "cannot check the schedule" in log("@every 7h")
