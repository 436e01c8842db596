"""A batch job acts on no other runs than its preview has counted, and on none that a misspelt name selects."""

import json
import re

import diagnosis_pb2 as pb
import diagnosis_pb2_grpc as rpc
import grpc
import pytest

from sharding.groups import Groups
from support.nodes import PATIENCE, Processes
from support.temporal_player import Player, Refusal, command, payload
from workflow_features.jobs import SIGNAL, ended_job, run_job, start_job

ORDERS = "WorkflowType = 'Order'"
PAID = {"search_attributes": {"indexed_fields": {"PaidAt": payload("monday")}}}
TERMINATE = {"termination_operation": {}}


class Shop:
    """A namespace of its own."""

    def __init__(self, groups, name):
        self.groups, self.name = groups, name
        self.player = Player(groups.entry.channel, "order", name)
        self.repairs = rpc.RepairServiceStub(groups.entry.channel)

    def start(self, *numbers, **fields):
        for number in numbers:
            self.player.start(workflow_id=f"order-{number}", **fields)

    def select(self, query=ORDERS, **fields):
        return self.repairs.SelectBatchRuns(pb.SelectBatchRunsRequest(namespace=self.name, query=query, **fields), timeout=PATIENCE)

    def bound(self, query=ORDERS, **fields):
        return f"{query} WITHIN '{self.select(query, **fields).selection}'"

    def running(self):
        found = self.player.call("ListWorkflowExecutions", query="ExecutionStatus = 'Running'").executions
        return sorted(int(run.execution.workflow_id.removeprefix("order-")) for run in found)

    def run(self, *words):
        return self.groups.run(*words, "-n", self.name)


@pytest.fixture(scope="module")
def groups(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("previews"))
    try:
        made = Groups(processes)
        made.add("first")
        yield made
    finally:
        processes.end_all()


@pytest.fixture(params=["whole", "spread"])
def shop(groups, request):
    name = re.sub(r"\W+", "-", request.node.name).strip("-")
    groups.change("namespace", "create", name, *(["--groups", "1,2"] if request.param == "spread" else []))
    return Shop(groups, name)


def test_a_job_and_its_previews_refuse_a_name_that_no_run_has(shop):
    shop.start(0, 1, 2, **PAID)
    refusal = start_job(shop.player, "job", visibility_query="Settled IS NULL", **TERMINATE)
    assert isinstance(refusal, Refusal) and refusal.code == grpc.StatusCode.INVALID_ARGUMENT and "Settled" in refusal.message
    with pytest.raises(grpc.RpcError, match="Settled is not registered"):
        shop.repairs.PlanBatchRepair(pb.PlanBatchRepairRequest(namespace=shop.name, query="Settled IS NULL"))
    for action, flag in ("terminate", "--dry-run"), ("terminate", "--yes"), ("pause-activities", "--yes"), ("retry", "--yes"):
        code, _, err = shop.run("batch", "start", action, "--query", "PayedAt IS NULL", "--reason", "unpaid", flag)
        assert code == 1 and "PayedAt" in err
    assert shop.running() == [0, 1, 2] and not shop.player.call("ListBatchOperations").operation_info
    shop.player.call("AddSearchAttributes", search_attributes={"Settled": 2})
    assert run_job(shop.player, "job", visibility_query="Settled IS NULL", **TERMINATE) == ("COMPLETED", 3, 3, 0)


def test_an_unknown_name_that_selects_nothing_gets_only_a_warning(shop):
    shop.start(0, 1, 2)
    for query in ("Customer != 'Ada'", "NOT (Customer = 'Ada' OR WorkflowId = 'order-0')", "Customer = 'Ada' OR Settled IS NULL"):
        assert start_job(shop.player, "job", visibility_query=query, **TERMINATE).code == grpc.StatusCode.INVALID_ARGUMENT, query
    for query, left in ("Customer = 'Ada'", [0, 1, 2]), ("Customer IS NOT NULL OR WorkflowId = 'order-1' AND CloseTime IS NULL", [0, 2]):
        code, _, err = shop.run("batch", "start", "terminate", "--query", query, "--reason", "closed", "--yes", "--wait")
        assert code == 0 and err.startswith("! The search attribute Customer is not registered"), err
        assert shop.running() == left


def test_a_name_is_known_if_one_run_of_any_shard_has_it(shop):
    for number in range(6):
        shop.start(number, search_attributes={"indexed_fields": {"abcdef"[number] * 3: payload(1)}})
    for letter in "abcdef":
        query = f"{letter * 3} = 1"
        assert shop.run("workflow", "count", "--query", query) == (0, "1\n", "")
        assert shop.select(query).count == 1
        # The repetition comes when no run has the name any more.
        for _ in range(2):
            assert run_job(shop.player, letter, visibility_query=query, deletion_operation={}) == ("COMPLETED", 1, 1, 0)


def test_a_job_refuses_a_filter_that_only_groups(shop):
    shop.start(0)
    refusal = start_job(shop.player, "job", visibility_query="GROUP BY ExecutionStatus", **TERMINATE)
    assert isinstance(refusal, Refusal) and "GROUP BY is for counts" in refusal.message


def test_lists_warn_of_a_name_that_no_run_has(shop):
    shop.start(0, **PAID)
    for words in ("workflow list", "workflow count", "activity list", "activity count", "operation list"):
        code, _, err = shop.run(*words.split(), "--query", "Status = 'Failed'")
        assert code == 0 and "Status is not registered" in err
    assert shop.run("workflow", "list", "--query", "PaidAt IS NULL AND WaitReason = 'Timer' AND RaftoralFailure IS NULL")[2] == ""


def test_a_bound_job_takes_the_confirmed_runs_that_still_match(shop):
    shop.start(*range(7))
    query = shop.bound()
    shop.start(*range(7, 14))
    shop.player.terminate(workflow_execution={"workflow_id": "order-0"})
    shop.start(0)
    assert run_job(shop.player, "job", visibility_query=query, **TERMINATE) == ("COMPLETED", 6, 6, 0)
    assert shop.running() == [0, *range(7, 14)]


def test_a_bound_job_follows_a_confirmed_run_only_while_its_successor_matches(shop):
    queries = []
    for number, fields in (0, {}), (1, {"workflow_type": {"name": "Other"}}):
        shop.start(number, task_queue={"name": f"q{number}"})
        queries.append(shop.bound())
        task = shop.player.call("PollWorkflowTaskQueue", task_queue={"name": f"q{number}"})
        shop.player.complete(task, command("continue_as_new_workflow_execution", **fields))
    assert run_job(shop.player, "job", visibility_query=queries[1], **TERMINATE) == ("COMPLETED", 1, 1, 0)
    assert shop.running() == [1]


def test_a_selection_reaches_no_other_namespace_and_a_damaged_one_is_refused(shop):
    other = Shop(shop.groups, "default")
    other.start(shop.name)
    shop.start(shop.name)
    assert run_job(shop.player, "job", visibility_query=other.bound(), **SIGNAL) == ("COMPLETED", 0, 0, 0)
    for selection in ("", "zz", "0", "ffff", "1001", shop.select().selection[:-2]):
        refusal = start_job(shop.player, "wrong", visibility_query=f"{ORDERS} WITHIN '{selection}'", **SIGNAL)
        assert refusal.code == grpc.StatusCode.INVALID_ARGUMENT, selection


def test_a_job_beyond_its_selection_is_refused_if_other_runs_can_come_to_match(groups):
    groups.change("namespace", "create", "large")
    shop = Shop(groups, "large")
    shop.start(0, 1, **PAID)

    def start(query):
        # A repeated field 2 raises `total_count` to 100, as if the preview had listed only its first runs.
        return start_job(shop.player, "job", visibility_query=f"{query} WITHIN '{shop.select(query).selection}1064'", **SIGNAL)

    for query in ("PaidAt = 'monday'", "RaftoralWaitQueue = 'order'", "HistoryLength > 0", f"{ORDERS} OR ExecutionStatus = 'Paused'"):
        assert "start several jobs" in start(query).message, query
    assert not isinstance(start(f"{ORDERS} AND CloseTime IS NULL"), Refusal)
    assert ended_job(shop.player, "job")[2] == 2


def test_the_command_starts_a_job_only_for_the_runs_that_it_expects(shop):
    words = ("batch", "start", "terminate", "--query", ORDERS, "--reason", "old", "--job", "job")
    shop.start(0, 1, 2)
    [old] = re.findall(r"--expect (\w+)", shop.run(*words)[2])
    shop.player.terminate(workflow_execution={"workflow_id": "order-0"})
    shop.start(3)
    code, _, err = shop.run(*words, "--yes", "--expect", old)
    assert code == 1 and "No job was started" in err and shop.running() == [1, 2, 3]
    preview = json.loads(shop.run(*words, "--dry-run", "--output", "json")[1])
    assert preview["count"] == 3
    for _ in range(2):
        assert shop.run(*words, "--yes", "--expect", preview["expect"])[0] == 0
        assert ended_job(shop.player, "job") == ("COMPLETED", 3, 3, 0)


def test_a_start_without_an_answer_names_the_id_to_repeat_it_with(processes):
    node = processes.node("--bootstrap").wait_until_running()
    node.end()
    code, _, err = processes.run("batch", "start", "cancel", "-q", ORDERS, "--reason", "old", "--yes", "--address", node.address)
    assert code == 4 and re.search(r"retry the command with --job [0-9a-f-]{36}", err)


def test_a_failure_group_counts_its_messages_and_one_kind_can_be_selected(shop):
    for number, status in enumerate([402, 402, 409, 402, 402, 409, 503]):
        failure = {"message": f"it's HTTP {status}\nat line {number}"}
        shop.player.run(command("fail_workflow_execution", failure=failure), workflow_id=f"order-{number}")
    shop.player.call("CountWorkflowExecutions")
    [group] = json.loads(shop.run("status", "--output", "json")[1])["failures"]
    assert [(one["count"], one["text"]) for one in group["messages"]] == [(4, "it's HTTP 402"), (2, "it's HTTP 409"), (1, "it's HTTP 503")]
    assert [shop.select(one["query"], reach=pb.BATCH_REACH_NEWEST).count for one in group["messages"]] == [4, 2, 1]
    assert ''' 4  "it's HTTP 402"\n''' in shop.run("status")[1]
