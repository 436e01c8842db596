"""Repairs complete the workflows of a real worker, and repeat no step from before the fault."""

import asyncio
import threading
import uuid

import diagnosis_pb2 as pb
import diagnosis_pb2_grpc as rpc
import grpc
import pytest
from temporalio.client import Client, WorkflowFailureError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from support.nodes import PATIENCE, Processes, wait_for
from support.temporal_player import Player, command
from workflow_features import repaired_workflows as flows


class Shop:
    """A node, and a worker without a cache, which replays the whole history for each task."""

    def __init__(self, processes):
        self.processes = processes
        self.node = processes.node("--bootstrap").wait_until_running()
        self.repairs, self.diagnosis = rpc.RepairServiceStub(self.node.channel), rpc.DiagnosisServiceStub(self.node.channel)
        self.player = Player(self.node.channel, "operator")
        for words in ("endpoint create bank --target-namespace default --target-task-queue shop", "namespace create other", "namespace create small --max-history-events 100"):
            assert (result := self.command(words))[0] == 0, result
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        self.wait(self.serve())

    async def serve(self):
        self.client = await Client.connect(self.node.address)
        self.worker = Worker(
            self.client, task_queue="shop", workflows=[flows.Order], activities=[flows.work, flows.charge, flows.retired],
            nexus_service_handlers=[flows.BankHandler()], workflow_runner=UnsandboxedWorkflowRunner(), max_cached_workflows=0,
        )  # fmt: skip
        self.serving = asyncio.create_task(self.worker.run())

    def wait(self, work):
        return asyncio.run_coroutine_threadsafe(work, self.loop).result(PATIENCE)

    def start(self, shape, name):
        return self.wait(self.client.start_workflow(flows.Order.run, shape, id=name, task_queue="shop"))

    def fail(self, shape, name):
        run = self.start(shape, name)
        with pytest.raises(WorkflowFailureError):
            self.wait(run.result())
        flows.FIXED.add(name)
        return run.result_run_id

    def command(self, words):
        return self.processes.run(*words.split(), "--address", self.node.address)

    def change_code(self, shape, name=None):
        run = self.start(shape, name := name or shape)
        waits = pb.GetWaitsRequest(run_ids=[run.result_run_id])
        wait_for("it waits", lambda: [one.reason for one in self.diagnosis.GetWaits(waits).waits] == [pb.WAIT_REASON_SIGNAL])
        flows.FIXED.add(name)
        self.wait(run.signal("wake"))
        wait_for("it no longer replays", lambda: self.plan(name).event_id)

    def plan(self, name, **fields):
        return self.repairs.PlanRepair(pb.PlanRepairRequest(workflow_id=name, **fields))

    def repair(self, name, **fields):
        return self.repairs.RepairRun(pb.RepairRunRequest(workflow_id=name, **fields))

    def batch(self, query, **fields):
        self.repairs.StartBatchRepair(pb.StartBatchRepairRequest(query=query, job_id=(job := uuid.uuid4().hex), reason="fixed", **fields))
        return self.job(job)

    def job(self, job):
        wait_for("the job ends", lambda: self.player.call("DescribeBatchOperation", job_id=job).HasField("close_time"))
        ended = self.player.call("DescribeBatchOperation", job_id=job)
        return ended.complete_operation_count, ended.failure_operation_count

    def steps(self, name):
        self.wait(self.client.get_workflow_handle(name).result())
        return " ".join(sorted(flows.DONE[name]))

    def groups(self, prefix):
        return [one for one in self.diagnosis.GetOverview(pb.GetOverviewRequest()).failures if one.newest.workflow_id.startswith(prefix)]


@pytest.fixture(scope="module")
def shop(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("repairs"))
    try:
        yield (made := Shop(processes))
        made.wait(made.worker.shutdown())
    finally:
        processes.end_all()


FAILURES = {
    "plain": ("charge", "charge reserve"),
    "parallel": ("charge", "charge reserve tip"),
    "caught": ("charge", "charge reserve"),
    "compensated": ("charge work", "apologize charge reserve"),
    "locals": ("charge", "charge reserve ship"),
    "bug": ("", "note reserve ship"),
    "parent": ("charge", "charge reserve"),
    "siblings": ("charge", "charge reserve"),
    "operation": ("pay", "charge reserve"),
}


@pytest.mark.parametrize("shape", FAILURES)
def test_a_failed_run_completes_with_each_step_once(shop, shape):
    shop.fail(shape, shape)
    # The handler of the operation begins anew, with whatever steps it had completed.
    needs_consent = shape in ("compensated", "operation")
    assert bool(shop.plan(shape).obstacle) == needs_consent
    plan = shop.repair(shape, allows_repeats=needs_consent).plan
    assert (" ".join(step.name for step in plan.repeated_steps), shop.steps(shape)) == FAILURES[shape]
    assert any("not undone" in warning for warning in plan.warnings) == (shape == "compensated")


@pytest.mark.parametrize(("shape", "steps"), [("renamed", "new old reserve"), ("inserted", "new reserve")])
def test_a_run_that_no_longer_replays_continues_before_the_changed_step(shop, shape, steps):
    shop.change_code(shape)
    drops_a_step = shape == "renamed"
    if drops_a_step:
        assert shop.batch(f"WorkflowId = '{shape}'") == (0, 1)
    assert shop.batch(f"WorkflowId = '{shape}'", allows_repeats=drops_a_step) == (1, 0)
    assert shop.steps(shape) == steps


def test_a_step_before_the_fault_runs_again_only_with_permission(shop):
    shop.change_code("entangled")
    assert shop.plan("entangled").needs_repeats and shop.batch("WorkflowId = 'entangled'") == (0, 1)
    shop.repair("entangled", allows_repeats=True)
    assert shop.steps("entangled") == "new old reserve reserve"


def test_a_child_is_not_retried_after_its_parent_has_compensated(shop):
    shop.fail("refunded", "refunded")
    assert "may have compensated" in shop.plan("refunded/plain").obstacle
    assert shop.batch("WorkflowId STARTS_WITH 'refunded'") == (0, 2)


def test_a_failed_compensation_counts_too(shop):
    shop.fail("half_refunded", "half")
    assert "ran after the failure" in shop.plan("half").obstacle


def test_an_update_that_has_its_result_gets_another_only_with_consent(shop):
    assert shop.wait(shop.start("wallet", "wallet").execute_update("pay_now")) == "declined"
    assert "pay_now has its result" in shop.plan("wallet").obstacle


def test_an_update_and_a_later_signal_do_not_arrive_together(shop):
    run = shop.start("patient", "patient")
    Player(shop.node.channel, "patient").history(having="workflow_properties_modified")
    shop.wait(run.execute_update("note"))
    shop.wait(run.signal("wake"))
    Player(shop.node.channel, "patient").history(having="workflow_execution_failed")
    assert "in the wrong order" in shop.plan("patient", allows_repeats=True).obstacle


def test_a_cancellation_is_not_lost(shop):
    shop.change_code("renamed", "cancelled")
    shop.wait(shop.client.get_workflow_handle("cancelled").cancel())
    assert "asked to cancel" in shop.plan("cancelled").obstacle


def test_an_old_replay_error_repeats_no_step_of_a_stopped_run(shop):
    shop.change_code("renamed", "stopped")
    Player(shop.node.channel, "stopped").terminate()
    assert "retired would run again" in shop.plan("stopped").obstacle


def test_an_ambiguous_error_takes_the_last_step_and_names_the_first(shop):
    shop.change_code("looped")
    plan = shop.plan("looped")
    assert plan.event_id == 10 and any("reset to event 4," in warning for warning in plan.warnings)


def test_a_delayed_run_does_not_start_early(shop):
    player = Player(shop.node.channel, "delayed")
    player.start(workflow_start_delay={"seconds": 86_400})
    player.terminate()
    assert "before it was due" in shop.plan("delayed").obstacle


def start_child(name, queue="nobody", kind="Order"):
    return command("start_child_workflow_execution", workflow_id=name, workflow_type={"name": kind}, task_queue={"name": queue})


def give_up(player, after, message="gave up"):
    player.history(having=after)
    player.complete(player.task(), command("fail_workflow_execution", failure={"message": message}))


def test_a_run_that_somebody_terminated_continues_only_if_it_is_selected(shop):
    player = Player(shop.node.channel, "guardian")
    player.run(start_child("ward"))
    player.history(having="child_workflow_execution_started")
    Player(shop.node.channel, "ward").terminate()
    give_up(player, "child_workflow_execution_terminated")
    assert "terminated on purpose" in shop.plan("guardian").obstacle and shop.batch("WorkflowId = 'guardian'") == (0, 1)
    assert "terminated on purpose" in shop.repairs.PlanBatchRepair(pb.PlanBatchRepairRequest(query="WorkflowId = 'ward'")).warnings[0]
    assert shop.batch("WorkflowId = 'ward'") == shop.batch("WorkflowId = 'guardian'") == (1, 0)


def test_a_full_history_revives_no_child(shop):
    player = Player(shop.node.channel, "full", "small")
    timers = [command("start_timer", timer_id=str(number), start_to_fire_timeout={"seconds": 3600}) for number in range(86)]
    player.run(start_child("inner"), *timers)
    player.history(having="child_workflow_execution_started")
    player.terminate()
    player.history(having="workflow_execution_terminated", workflow_id="inner")
    assert "at its limit" in shop.plan("full", namespace="small").obstacle


def test_the_code_repeats_the_failed_start_of_a_swift_child(shop):
    player, other = Player(shop.node.channel, "starter"), Player(shop.node.channel, "taken")
    other.start()
    timer = command("start_timer", timer_id="t", start_to_fire_timeout={"seconds": 3600})
    player.run(start := start_child("taken", "raftoral/functions", "ping_pong"), timer)
    give_up(player, "start_child_workflow_execution_failed")
    other.terminate()
    assert shop.repair("starter").plan.event_id == 4
    player.complete(player.task(), start, timer)
    player.history(having="child_workflow_execution_started")


@pytest.mark.parametrize(("later_count", "fault"), [(99, 5), (100, 105)])
def test_only_the_latest_failures_are_compared(shop, later_count, fault):
    player = Player(shop.node.channel, f"many-{later_count}")
    markers = [command("record_marker", marker_name="LocalActivity", failure={"message": text}) for text in "a" + "b" * later_count]
    player.run(*markers, command("fail_workflow_execution", failure={"message": "a"}))
    assert shop.plan(player.name).fault_event_id == fault


def test_the_command_retries_a_failed_swift_run_and_asks_before_it_repeats_steps(shop):
    for name, items in (("invalid", []), ("declined", ["book"])):
        order = {"orderID": name, "items": items, "amountCents": 1, "failPayment": True}
        with pytest.raises(WorkflowFailureError):
            shop.wait(shop.client.execute_workflow("process_order", order, id=name, task_queue="raftoral/functions"))
    status, out, _ = shop.command("workflow reset invalid --yes")
    assert status == 0 and "Retry from step validate" in out and "was reset" in out
    status, _, error = shop.command("workflow reset declined --yes")
    assert status != 0 and "release_inventory" in error and "--allow-repeats" in error
    status, out, _ = shop.command("workflow reset declined --yes --allow-repeats")
    assert status == 0 and "Completed steps that are kept: 2" in out and "was reset" in out


def test_a_group_is_retried_once_and_without_workflows_that_were_started_again(shop):
    runs = [shop.fail("plain", f"group-{number}") for number in range(7)]
    shop.start("only", "group-0")
    (group,) = shop.groups("group-")
    assert (group.count, group.newest.summary) == (6, 'Activity charge failed: BankDown "the bank refuses charge of group-6"')
    assert shop.diagnosis.GetFailures(pb.GetFailuresRequest(run_ids=["none", runs[6]])).failures == [group.newest]
    assert not shop.diagnosis.GetFailures(pb.GetFailuresRequest(namespace="other", run_ids=runs)).failures
    preview = shop.repairs.PlanBatchRepair(pb.PlanBatchRepairRequest(query=group.query))
    assert (preview.count, preview.repairable_count, [(step.name, step.count) for step in preview.repeated_steps]) == (6, 6, [("charge", 6)])
    assert [shop.batch(group.query), shop.batch(group.query)] == [(6, 0), (0, 0)]
    assert {shop.steps(f"group-{number}") for number in range(7)} == {"charge reserve"}
    assert not shop.groups("group-")


def test_a_batch_with_parents_and_their_children_repairs_each_once(shop):
    for name in ("family-1", "family-2"):
        shop.fail("siblings", name)
    assert shop.batch("WorkflowId STARTS_WITH 'family-'") == (8, 0)
    assert shop.steps("family-1") == shop.steps("family-2") == "charge reserve"


def test_a_repeated_call_finds_its_run_and_another_call_is_refused(shop):
    run = shop.fail("plain", "twice")
    assert len({shop.repair("twice", run=run, request_id="same").run_id for _ in range(2)}) == 1
    with pytest.raises(grpc.RpcError, match="has a newer run"):
        shop.repair("twice", run=run)
    with pytest.raises(grpc.RpcError, match="NOT_FOUND"):
        shop.plan("twice", run=run, namespace="other")
    assert shop.steps("twice") == "charge reserve" and "has not failed" in shop.plan("twice").obstacle
    assert [step.name for step in shop.plan("twice", event_id=4).repeated_steps] == ["work", "charge"]


# The tasks that end with the events 4 and 9 have each scheduled an activity: "first" is event 5, and "second" is event 10.
ERRORS = {
    "Failure handling event 10 of type 'EVENT_TYPE_ACTIVITY_TASK_SCHEDULED' during replay.": 9,
    "Failure handling event 8 of type 'EVENT_TYPE_WORKFLOW_TASK_STARTED' during replay.": 9,
    "history event is ActivityTaskScheduled: (ActivityId:first, Input:nil), replay command is StartTimer: (TimerId:10)": 4,
    "extra replay command for StartTimer: (TimerId:6)": 4,
    "lookup failed for scheduledEventID to activityID: scheduleEventID: 10, activityID: second": 9,
    "unknown command CommandType: Activity, ID: second, possible causes": 9,
    "Activity type of scheduled event 'Pack' does not match": 9,
    "No command scheduled for event HistoryEvent(id: 9223372036854775807, TimerStarted)": 0,
    "something differs": 0,
}


@pytest.mark.parametrize("message", ERRORS)
def test_the_errors_of_other_sdks_give_a_point_or_an_obstacle(shop, message):
    player = Player(shop.node.channel, name := uuid.uuid4().hex)
    player.run(player.schedule(activity_id="first"))
    player.signal()
    player.complete(player.task(), player.schedule(activity_id="second"))
    player.signal()
    player.call("RespondWorkflowTaskFailed", task_token=player.task().task_token, failure={"message": f"[TMPRL1100] {message}"})
    plan = shop.plan(name)
    # From event 4 on, the code would get its start and the first signal at once.
    assert (plan.event_id, plan.needs_repeats) == (ERRORS[message], ERRORS[message] == 4)
    # The extra command belongs to the task that has scheduled "first".
    assert any("began before the fault" in risk for risk in plan.risks) == message.startswith("extra")
    assert bool(plan.obstacle) == (plan.needs_repeats or not plan.event_id)


def test_a_swift_run_is_reset_to_a_step(shop):
    run = shop.wait(shop.client.start_workflow("fibonacci", {"n": 10}, id="swift", task_queue="raftoral/functions"))
    result, before = shop.wait(run.result()), shop.wait(run.fetch_history()).events
    shop.player.call("ResetWorkflowExecution", workflow_execution={"workflow_id": "swift"}, workflow_task_finish_event_id=4)
    run = shop.client.get_workflow_handle("swift")
    assert shop.wait(run.result()) == result
    after = shop.wait(run.fetch_history()).events
    assert [old == new for old, new in zip(before, after, strict=True)][:4] == [True, True, True, False]


def test_a_batch_pauses_the_activities_of_one_type(shop):
    player = Player(shop.node.channel, "paused")
    player.run(player.schedule(activity_id="1"), player.schedule(activity_id="2", activity_type={"name": "Ship"}))
    shop.repairs.StartBatchPause(pb.StartBatchPauseRequest(query="WorkflowId = 'paused'", activity_type="Ship", job_id="pause", reason="r"))
    assert shop.job("pause") == (1, 0)
    described = player.call("DescribeWorkflowExecution", execution={"workflow_id": "paused"})
    assert [one.paused for one in described.pending_activities] == [False, True]


def test_the_summary_reports_another_namespace(shop):
    player = Player(shop.node.channel, "elsewhere")
    player.run(command("fail_workflow_execution", failure={"message": "'adress'"}))
    player = Player(shop.node.channel, "stuck")
    player.start()
    for _ in range(2):
        player.call("RespondWorkflowTaskFailed", task_token=player.task().task_token, failure={"message": "a bug"})
    overview = shop.diagnosis.GetOverview(pb.GetOverviewRequest(namespace="other", with_summary=True))
    assert (overview.verdict, overview.summary.health) == ("No workflow is running.", pb.HEALTH_WARNING)
    counts = [(one.name, one.stuck_count > 0, one.failed_count > 0) for one in overview.summary.namespaces]
    assert counts == [("default", True, True), ("other", False, False), ("small", False, False)]
    assert [group.newest.summary for group in shop.groups("elsewhere")] == ["The workflow failed: 'adress'"]


def test_a_search_takes_a_part_of_an_id_and_is_bounded(shop):
    def search(text):
        return shop.diagnosis.SearchWorkflows(pb.SearchWorkflowsRequest(text=text))

    odd = "Parcel-it's 100%_\\"
    for name in [odd, *(f"parcel-{number}" for number in range(100))]:
        Player(shop.node.channel, name).start(workflow_type={"name": "SendParcel"})
    one, many = search("%_"), search("ARCEL")
    assert (one.workflow_ids, one.is_partial, shop.player.call("CountWorkflowExecutions", query=one.query).count) == ([odd], False, 1)
    assert (len(many.workflow_ids), many.is_partial, many.other_queries) == (100, True, ["WorkflowType = 'SendParcel'"])


def test_filters_take_statuses_as_people_spell_them(shop):
    Player(shop.node.channel, "spelt").start()
    query = "WorkflowId = 'spelt' AND ExecutionStatus IN ('running', 'timed-out', 'cancelled', 'WORKFLOW_EXECUTION_STATUS_FAILED')"
    assert shop.player.call("CountWorkflowExecutions", query=query).count == 1
