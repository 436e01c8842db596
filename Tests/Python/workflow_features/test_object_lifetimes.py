"""The retention of calls, and the resets and repairs of calls and their callers, with a holder and 30 waiters."""

import diagnosis_pb2 as pb
import diagnosis_pb2_grpc as rpc
import pytest

from storage.store_checks import contradictions, copied_store
from support.nodes import PATIENCE, Processes, wait_for
from support.object_player import STATE, ObjectPlayer, call_id, input_of
from support.temporal_player import Player, Refusal, command

WAITER_COUNT = 30
GIVE_UP = command("fail_workflow_execution", failure={"message": "down"})


class Bank(ObjectPlayer):
    """Accounts in a namespace of their own, and the workflow `caller`."""

    def __init__(self, node, processes, namespace):
        super().__init__(node.channel, namespace=namespace)
        self.node, self.processes = node, processes
        self.caller = Player(node.channel, "caller", namespace)

    def command(self, *words, succeeds=True):
        code, out, error = self.processes.run(*words, "--address", self.node.address)
        assert (code == 0) == succeeds, out + error
        return out + error

    def configure(self, *flags):
        self.command("namespace", "update", self.namespace, *flags, "--yes")

    def reset(self, workflow_id, *flags, succeeds=True):
        return self.command("workflow", "reset", workflow_id, "--namespace", self.namespace, "--yes", *flags, succeeds=succeeds)

    def temporal_reset(self, workflow_id, event):
        """Returns the refusal, or an empty text."""
        outcome = self.attempt("ResetWorkflowExecution", workflow_execution={"workflow_id": workflow_id}, workflow_task_finish_event_id=event)
        return outcome.message if isinstance(outcome, Refusal) else ""

    def plan(self, workflow_id, **fields):
        request = pb.PlanRepairRequest(namespace=self.namespace, workflow_id=workflow_id, **fields)
        return rpc.RepairServiceStub(self.channel).PlanRepair(request, timeout=PATIENCE)

    def plan_copy(self, workflow_id, **fields):
        request = pb.PlanCopyRequest(namespace=self.namespace, workflow_id=workflow_id, **fields)
        return rpc.RepairServiceStub(self.channel).PlanCopy(request, timeout=PATIENCE).plan

    def deposit(self, name="pay", cents=1000, **fields):
        return command("start_child_workflow_execution", **self.call_request("ada", "add", cents, id=name, **fields))

    def decide(self, *commands):
        self.caller.complete(self.caller.task(), *commands)

    def line_up(self):
        for number in range(WAITER_COUNT):
            self.send("ada", "add", number)

    def drain(self):
        """The waiters run in their order, and add 435."""
        for number in range(WAITER_COUNT):
            task = self.task()
            assert input_of(task) == ["add", number]
            self.work(task)

    def has(self, workflow_id):
        return not isinstance(self.attempt("DescribeWorkflowExecution", execution={"workflow_id": workflow_id}), Refusal)

    def await_rows(self, *workflow_ids):
        def is_all_that_is_stored():
            with copied_store(self.processes, self.node) as store:
                assert not contradictions(store)
                rows = store.execute("SELECT workflow_id FROM executions WHERE namespace = ?", [self.namespace])
                return sorted(name for (name,) in rows) == sorted(workflow_ids)

        wait_for(f"the store has only {workflow_ids}", is_all_that_is_stored)


PAY, ADA = call_id("Account", "ada", "pay"), "raftoral/object/Account/ada"


@pytest.fixture(scope="module")
def server(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("lifetimes"))
    try:
        node = processes.node("--bootstrap", "--no-busy-wait", "--min-retention", "1s").wait_until_running()
        wait_for("the cluster has its level", lambda: node.status().protocol_level >= 10)
        yield node, processes
    finally:
        processes.end_all()


@pytest.fixture
def bank(server, request):
    bank = Bank(*server, request.node.name)
    bank.command("namespace", "create", bank.namespace)
    return bank


def test_only_current_states_outlast_the_retention(bank):
    bank.configure("--call-retention", "1s")
    bank.put("ada", 5)
    bank.put("bob", 7)
    clearing = bank.send("bob", "set", None)
    bank.work()
    bank.send("ada", "add", 1000)
    bank.line_up()
    wait_for("the ended calls expire", lambda: not bank.has(clearing))
    assert (bank.read("ada"), bank.read("bob"), bank.work()) == (5, None, 1005)
    bank.drain()
    bank.await_rows(ADA)
    assert bank.read("ada") == 1440


def test_calls_outlast_a_shorter_retention_of_workflows(bank):
    bank.configure("--retention", "1s")
    bank.send("ada", "add", 1000, id="pay")
    bank.work()
    for _ in range(2):
        bank.caller.run(GIVE_UP)
        wait_for("the workflow expires", lambda: not bank.has("caller"))
        bank.await_rows(ADA, PAY)
    assert not bank.call("StartWorkflowExecution", **bank.call_request("ada", "add", 1000, id="pay")).started
    assert "has completed" in bank.plan(PAY, event_id=5).obstacle


def test_expired_calls_free_the_quota_of_an_idle_namespace(bank):
    bank.configure("--call-retention", "1s", "--max-stored-bytes", "16KiB")
    bank.send("ada", "fail", "x" * 20_000)

    def is_refused():
        request = bank.caller.start_request(workflow_id_conflict_policy="WORKFLOW_ID_CONFLICT_POLICY_TERMINATE_EXISTING")
        return isinstance(bank.attempt("StartWorkflowExecution", **request), Refusal)

    wait_for("the quota is reached", is_refused)
    bank.work()
    wait_for("the quota is free", lambda: not is_refused())


def test_a_call_is_reset_only_with_its_key_and_the_current_state(bank):
    bank.send("ada", "add", 1000, id="pay")
    bank.line_up()
    bank.complete(bank.task(), force_create_new_workflow_task=True)
    bank.reset(PAY, "--to", "first-task")
    bank.complete(bank.task(), force_create_new_workflow_task=True)
    bank.complete(bank.task(), GIVE_UP)
    assert "another call holds" in bank.temporal_reset(PAY, 5)
    assert "Another call holds" in bank.reset(PAY, "--allow-repeats", succeeds=False)
    bank.drain()
    assert "--to first-task" in bank.temporal_reset(PAY, 11)
    assert "--to first-task" in bank.plan(PAY, allows_repeats=True).obstacle
    bank.reset(PAY, "--to", "first-task")
    bank.complete(bank.task(), GIVE_UP)
    assert STATE not in bank.reset(PAY, "--event", 5)
    assert bank.work() == bank.read("ada") == 1435
    assert "has completed" in bank.temporal_reset(PAY, 5)
    assert "acts once" in bank.plan_copy(PAY, allows_repeats=True).obstacle


def test_a_reset_caller_joins_its_call_until_that_has_expired(bank):
    bank.configure("--call-retention", "1s")
    bank.caller.run(bank.deposit())
    bank.line_up()
    plan = bank.plan("caller", event_id=4)
    assert not plan.risks and [change.effect for change in plan.changes if change.items] == ["joined"]
    assert bank.temporal_reset("caller", 4) == ""
    bank.work()
    bank.drain()
    bank.await_rows(ADA, PAY, "caller", "caller")
    bank.decide(bank.deposit())
    bank.caller.history(having="child_workflow_execution_completed")
    bank.decide(GIVE_UP)
    wait_for("the call expires", lambda: not bank.has(PAY))
    assert not bank.plan("caller").obstacle
    assert bank.plan_copy("caller").needs_repeats
    assert "acts twice" in bank.temporal_reset("caller", 4)
    assert "has expired" in bank.reset("caller", "--to", "first-task", succeeds=False)
    bank.reset("caller", "--to", "first-task", "--allow-repeats")
    bank.decide(bank.deposit())
    assert bank.work() == 2435


def test_the_reset_of_a_function_needs_consent_because_its_arguments_may_change(bank):
    bank.caller.start()
    bank.caller.complete(bank.caller.task(), bank.deposit(), sdk_metadata={"sdk_name": "raftoral-python", "lang_used_flags": [2]})
    bank.work()
    assert "other arguments" in bank.reset("caller", "--to", "first-task", succeeds=False)
    bank.reset("caller", "--to", "first-task", "--allow-repeats")


def test_the_repair_of_a_clients_call_is_not_advised(bank):
    bank.send("ada", "add", 1000, id="pay")
    bank.complete(bank.task(), force_create_new_workflow_task=True)
    bank.call("TerminateWorkflowExecution", workflow_execution={"workflow_id": PAY})
    assert bank.plan(PAY).advice.action == "settle"


def test_a_failure_that_the_sdk_has_raised_is_not_described_as_intended(bank):
    for kind in "SoldOut", "BadState", "BadArguments", "UnknownMethod", "Deadlock":
        failure = {"message": "no", "application_failure_info": {"type": kind, "non_retryable": True}}
        bank.send("ada", "add", 1, id=kind)
        bank.complete(bank.task(), command("fail_workflow_execution", failure=failure), sdk_metadata={"sdk_name": "raftoral-python"})
        assert ("on purpose" in bank.plan(call_id("Account", "ada", kind)).advice.text) == (kind == "SoldOut")


def test_the_advice_for_a_call_that_has_lost_its_key_says_what_the_call_has_done(bank):
    declined = {"message": "declined", "application_failure_info": {"non_retryable": True}}
    bank.send("ada", "add", 1, id="declined")
    bank.complete(bank.task(), command("fail_workflow_execution", failure=declined))
    bank.send("ada", "add", 1, id="down")
    bank.complete(bank.task(), GIVE_UP)
    bank.send("ada", "add", 1, id="refunded")
    bank.complete(bank.task(), command("start_child_workflow_execution", **bank.call_request("bob", "add", 1, control="undo Account#1")))
    bank.work()
    bank.complete(bank.task(), GIVE_UP)
    bank.send("ada", "add", 1)
    declined, down, refunded = (bank.plan(call_id("Account", "ada", name)).advice.text for name in ("declined", "down", "refunded"))
    assert "failed on purpose" in declined and "A saga has compensated" in refunded and "first-task" not in refunded
    assert down == "Another call holds the key. Try again when the key is free."
    assert "A repair may now need consent" in bank.command("workflow", "cancel", call_id("Account", "ada", "down"), "--namespace", bank.namespace)


def fail_with_call(bank):
    bank.complete(bank.task(), GIVE_UP)
    bank.caller.history(having="child_workflow_execution_failed")
    bank.decide(GIVE_UP)


def test_a_repair_retries_the_failed_call_once_its_key_is_free(bank):
    bank.caller.run(bank.deposit())
    bank.line_up()
    fail_with_call(bank)
    assert "Another call holds" in bank.reset("caller", "--allow-repeats", succeeds=False)
    bank.drain()
    bank.reset("caller")
    assert bank.work() == 1435
    bank.caller.history(having="child_workflow_execution_completed")


def test_a_repair_needs_consent_to_make_an_expired_call_again(bank):
    bank.configure("--call-retention", "1s")
    bank.caller.run(bank.deposit())
    fail_with_call(bank)
    wait_for("the call expires", lambda: not bank.has(PAY))
    assert "has expired" in bank.reset("caller", succeeds=False)
    bank.reset("caller", "--allow-repeats")
    bank.decide(bank.deposit())
    assert bank.work() == 1000


def test_a_call_that_compensates_forbids_a_repair(bank):
    bank.caller.run(bank.deposit())
    bank.work()
    bank.decide(bank.deposit("back", -1000, control="undo Account#1"))
    bank.work()
    bank.decide(GIVE_UP)
    assert "saga has compensated" in bank.plan("caller", allows_repeats=True).obstacle
    assert "a saga has called" in bank.plan("caller", event_id=4, allows_repeats=True).obstacle


def test_no_repair_drops_a_call_that_a_saga_has_made_after_the_failure(bank):
    bank.caller.run(bank.caller.schedule(retry_policy={"maximum_attempts": 1}))
    bank.caller.call("RespondActivityTaskFailed", task_token=bank.caller.activity_task().task_token, failure={"message": "down"})
    bank.decide(bank.deposit(header={"fields": {"raftoral-saga": {"data": b"origin"}}}))
    bank.work()
    bank.decide(GIVE_UP)
    assert "a saga has called" in bank.plan("caller", allows_repeats=True).obstacle


def test_no_reset_passes_a_compensation_that_is_unfinished(bank):
    bank.caller.run(bank.deposit())
    bank.work()
    bank.decide(bank.deposit("back", -1000, control="undo Account#1"))
    assert "a saga has called" in bank.temporal_reset("caller", 4)
    assert "a saga has called" in bank.reset("caller", "--to", "first-task", "--allow-repeats", succeeds=False)
    assert bank.work() == 0


def test_no_reset_restarts_a_child_that_has_compensated(bank):
    parent = Player(bank.node.channel, "parent", bank.namespace)
    child = {"workflow_id": "caller", "workflow_type": {"name": "caller"}, "task_queue": {"name": "caller"}}
    parent.run(command("start_child_workflow_execution", **child))
    bank.decide(bank.deposit())
    bank.work()
    bank.decide(bank.deposit("back", -1000, control="undo Account#1"))
    assert bank.work() == 0
    wait_for("the parent hears of it", lambda: "a saga has called" in bank.plan("parent", event_id=4, allows_repeats=True).obstacle)
    assert "a saga has called" in bank.temporal_reset("parent", 4)


def test_no_reset_starts_a_child_again_whose_saga_has_called(bank):
    bank.caller.run(bank.deposit())
    bank.work()
    bank.decide(bank.deposit("back", -1000, control="undo Account#1"))
    bank.work()
    parent = Player(bank.node.channel, "parent", bank.namespace)
    parent.run(command("start_child_workflow_execution", workflow_id="caller", workflow_type={"name": "caller"}))
    parent.history(having="start_child_workflow_execution_failed")
    parent.complete(parent.task(), GIVE_UP)
    bank.decide(GIVE_UP)
    assert "a saga has called" in bank.plan("parent", event_id=4, allows_repeats=True).obstacle


def test_a_preview_lists_more_than_three_risks(bank):
    calls = [ObjectPlayer(bank.channel, f"Class{number}", bank.namespace).call_request("ada", "add", 1) for number in range(5)]
    bank.caller.start()
    commands = [command("start_child_workflow_execution", **call) for call in calls]
    bank.caller.complete(bank.caller.task(), *commands, sdk_metadata={"sdk_name": "raftoral-python", "lang_used_flags": [2]})
    assert bank.reset("caller", "--to", "first-task", succeeds=False).count("acts a second time") == 5


def test_a_batch_job_carries_the_consent(bank):
    bank.configure("--call-retention", "1s")
    bank.caller.run(bank.deposit())
    bank.work()
    bank.decide(GIVE_UP)
    wait_for("the call expires", lambda: not bank.has(PAY))
    flags = ("--query", "WorkflowId = 'caller'", "--reason", "again", "--namespace", bank.namespace)
    bank.command("batch", "start", "reset-to-first-task", *flags, "--allow-repeats", "--yes")
    bank.decide(bank.deposit())
    assert bank.work() == 2000
