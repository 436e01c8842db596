"""Conformance cases: what a worker takes, how it stops, and outcomes that it cannot deliver."""

import signal
import subprocess
import time

import grpc
import pytest
from temporalio.api.workflowservice.v1 import RespondActivityTaskCompletedRequest

from functions.pauses import await_pause
from functions.proxied_sites import COMPLETED, FINISH
from functions.sites import Site, failure, interpreter, needs_raftoral, result
from functions.slow_uplink import SlowUplink
from support.grpc_proxy import Proxy
from support.nodes import PATIENCE, wait_for

pytestmark = [needs_raftoral, pytest.mark.long]
only_python = pytest.mark.parametrize("language", ["python"])
UNSTORABLE_IN_A_TEST = {
    "python": ["-c", """
import raftoral.testing
app = raftoral.App("tools")

@app.function
async def ships(ctx):
    await ctx.options(name="ship").step(lambda: object())

with raftoral.testing.serve_blocking(app) as client:
    client.start(ships).result()
"""],
    "typescript": ["-e", """
const app = new (require("raftoral").App)("tools");
const ships = app.function("ships", (ctx) => ctx.step("ship", () => new WeakMap()));
require("raftoral/testing").serve(app).then(async (environment) => (await ships.start()).result().finally(environment.close));
"""],
}


@pytest.fixture
def site(processes, address, language):
    with Site(processes, address, language, program="jobs", lease=120, fails=True) as opened:
        yield opened


def begun(site):
    return [entry for entry in site.ledger() if entry["what"] == "begins"]


def test_a_result_that_cannot_be_stored_or_delivered_starts_no_compensation(site):
    def refuse(call):
        if call.method in (COMPLETED, FINISH):
            # FinishStep has the same fields, and its further ones survive as unknown.
            call.request = RespondActivityTaskCompletedRequest.FromString(call.data)
            if (payload := call.request.result.payloads[0]).data == b'"x"':
                call.fail(grpc.StatusCode.PERMISSION_DENIED, "a firewall dislikes it")
            # Only the node sees that this one is too large.
            payload.data = bytes(3 << 20)

    site.worker(address=site.enter_context(Proxy(site.address, refuse)).address)
    for size, words in (5 << 20, "store it elsewhere"), (0, "cannot be stored"), (1, "a firewall dislikes it"), (2, "bytes"):
        run = site.start("ships", size)
        assert words in await_pause(site, run, "UnstorableResult")
        query = f"WorkflowId = '{run.id}' AND RaftoralWaitReason = 'StepInDoubt'"
        wait_for("it may have acted", lambda run=run, query=query: site.player(run).call("CountWorkflowExecutions", query=query).count)
    assert "ran, result not stored" in site.command("step", "list", "--workflow", run.id)
    assert site.effects() == ["ship"] * 4


@pytest.mark.variant
def test_a_codec_that_fails_is_asked_again_and_the_step_is_not(site):
    worker = site.worker(flaky=True)
    assert site.result("ships", 1) == "x"
    assert "Error, which the worker's log shows" in await_pause(site, site.start("ships", 2), "UnstorableResult")
    wait_for("the codec's message", lambda: "no key" in worker.err.text)
    assert site.effects() == ["ship"] * 2


def test_a_test_of_the_user_fails_at_such_a_pause(program, language, monkeypatch):
    monkeypatch.setenv("PATH", str(program.parent), prepend=":")
    command = [*interpreter(language), *UNSTORABLE_IN_A_TEST[language]]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert done.returncode and "ship#1 pauses: the step has acted" in done.stderr


def test_a_result_outlasts_an_outage_and_pauses_if_only_it_is_refused(site):
    def refuse(call):
        if call.method in refused:
            call.fail(grpc.StatusCode.ABORTED)

    refused = {COMPLETED, FINISH, "RecordActivityTaskHeartbeat"}
    proxy = site.enter_context(Proxy(site.address, refuse))
    worker = site.worker(address=proxy.address, timeout=0)
    run = site.start("ships", 1)
    wait_for("more calls than refusals may count", lambda: proxy.methods.count(FINISH) > 4)
    refused.clear()
    assert result(run) == "x"
    worker.end()

    refused |= {COMPLETED, FINISH}
    site.configure(lease=6)
    site.worker(address=proxy.address, timeout=0)
    assert "the proxy fails" in await_pause(site, site.start("ships", 1), "UnstorableResult")
    assert site.effects() == ["ship"] * 2


def test_a_compensation_that_reads_an_unknown_key_pauses_even_if_it_catches_the_error(site):
    site.worker()
    for catches in False, True:
        assert "directly before" in await_pause(site, run := site.start("guesses", catches), "UnknownKey")
        assert site.effects(run) == ["charge"]


def test_a_step_that_misuses_the_sdk_pauses_at_once_even_if_its_app_chooses_to_fail(site):
    site.worker()
    assert "emit it in parts" in await_pause(site, run := site.start("misuses"), "UsageError")
    assert site.effects(run) == ["notify"]


@pytest.mark.parametrize("is_bound", [False, True])
def test_a_step_without_a_key_pauses_even_if_its_app_chooses_to_fail(site, is_bound):
    site.worker()
    run = site.start("repeats", is_bound)
    site.await_effect("mail")
    run.signal("go")
    assert "item.id" in (message := await_pause(site, run, "UnknownKey")) and "raftoral step retry" in message
    site.command("step", "complete", run.id, "--result", '"by hand"')
    assert result(run) == "by hand" and site.effects(run) == ["mail"]


def test_a_registered_compensation_waits_for_the_body_of_an_attempt_that_has_timed_out(site):
    worker = site.worker()
    run = site.start("books")
    site.await_effect("aborted")
    # The worker has had the time to report, once it has timed another attempt out.
    assert failure(site.start("stages", [{"name": "other", "gate": "slow", "timeout": 0.5}])).type == "TimedOut"
    site.open_gate("slow")
    assert failure(run).message == "declined" and site.effects(run) == ["aborted", "reserved", "released"]
    assert worker.err.text.count("its saga waits") == 1


@pytest.mark.parametrize(("delay", "expected"), [(7_200, 7_200), (1e12, 86_400)])
def test_a_step_names_the_delay_before_its_next_attempt_up_to_a_day(site, delay, expected):
    def retrying():
        pending = site.player(run).call("DescribeWorkflowExecution", execution={"workflow_id": run.id}).pending_activities
        return [one for one in pending if one.attempt == 2]

    site.worker()
    run = site.start("throttled", delay, 0.01)
    [step] = wait_for("the failure", retrying)
    assert step.last_failure.message == "rate limit" and site.effects(run) == ["call"]
    assert step.next_attempt_schedule_time.seconds - time.time() == pytest.approx(expected, abs=PATIENCE)


def test_a_delay_that_has_passed_replaces_a_long_backoff(site):
    site.worker()
    result(site.start("throttled", -5, 3_600))
    assert [entry["attempt"] for entry in site.ledger()] == [1, 2]


def test_waiting_steps_stay_in_their_queue_by_priority_and_see_the_variables_of_their_function(site):
    site.worker(**{"threads" if site.language == "python" else "slots": 1})
    result(site.start("stages", [{"name": "first", "thread": True}]))
    runs = [site.start("stages", [{"name": f"bulk-{number}", "thread": True, "gate": "free"} for number in range(12)], priority=5)]
    site.await_effect("begins", 2)
    runs.append(site.start("stages", [{"name": "urgent", "thread": True}], priority=1))
    site.await_events(runs[1], "activity_task_scheduled")
    site.open_gate("free")
    assert [result(run) for run in runs] == [[[0] * 12], [[0]]]
    # The worker has opened 4 polls before it knew that the queue has steps for threads.
    assert "urgent" in [entry["name"] for entry in begun(site)[:6]]
    assert all(entry["tenant"] == entry["name"] for entry in begun(site))


def test_a_body_that_cannot_be_stopped_is_reported_at_its_timeout_and_after_the_grace(site):
    worker = site.worker(grace=0)
    job = {"name": "render", "thread": True, "gate": "never"}
    assert failure(site.start("stages", [job | {"timeout": 0.2}])).type == "TimedOut"
    run = site.start("stages", [job])
    site.await_effect("begins", 2)
    worker.send(signal.SIGTERM)
    assert worker.wait() == 0
    assert ["shut down" in event.failure.message for event in site.events(run, "activity_task_failed")] == [True]


def test_a_shutdown_waits_for_the_upload_of_a_result(site):
    worker = site.worker(grace=0, address=site.enter_context(SlowUplink(site.address, 250_000)).address)
    run = site.start("ships", 1_000_000)
    site.await_effect("ship")
    worker.send(signal.SIGTERM)
    assert worker.wait() == 0 and site.events(run, "activity_task_completed")


def test_a_remote_start_does_not_run_the_local_function_of_that_name(site):
    site.worker(namesake=(queue := f"{site.queue}-remote"))
    remote = site.worker(queue=queue)
    assert [entry["pid"] for entry in wait_for("the step", lambda: begun(site))] == [remote.process.pid]


@only_python
def test_threads_that_starve_the_event_loop_keep_their_leases(site):
    site.worker(lease=8)
    run = site.start("starves", 20, 9)
    site.await_effect("begins", 20)
    site.open_gate("hog")
    assert result(run) == [False] * 20


@only_python
@pytest.mark.parametrize("fault", [signal.SIGKILL, pytest.param(signal.SIGSTOP, marks=pytest.mark.variant)])
def test_the_leases_of_many_threads_end_when_their_worker_dies_or_freezes(site, fault):
    worker = site.worker(lease=2)
    run = site.start("starves", 4, 0)
    site.await_effect("begins", 4)
    worker.send(fault)
    site.await_events(run, "activity_task_timed_out")


@only_python
def test_a_step_can_terminate_a_process_that_it_has_forked(site):
    site.worker()
    assert [site.result("forks") for _ in range(2)] == [-signal.SIGTERM] * 2
