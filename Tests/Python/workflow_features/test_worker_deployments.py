"""What operators do with worker deployments: the calls, their limits, and the commands."""

import json

import grpc
import pytest
from temporalio.api.enums.v1 import RoutingConfigUpdateState

from support import public_api
from support.many_runs import LoadedNode
from support.nodes import Processes
from support.temporal_player import Refusal, command, payload
from workflow_features.versioned_player import PINNED, VersionedPlayer

Code = grpc.StatusCode


@pytest.fixture(scope="module")
def loaded(program, tmp_path_factory):
    processes = Processes(program, tmp_path_factory.mktemp("deployments"))
    try:
        loaded = LoadedNode(processes)
        loaded.player.until(lambda _: True, "CreateWorkerDeployment", deployment_name="first")
        yield loaded
    finally:
        processes.end_all()


@pytest.fixture
def p(loaded, request):
    return VersionedPlayer(loaded.node.channel, request.node.originalname)


def code(outcome):
    return outcome.code if isinstance(outcome, Refusal) else Code.OK


def create(p, *builds):
    p.call("CreateWorkerDeployment", deployment_name=p.name)
    for build in builds:
        p.call("CreateWorkerDeploymentVersion", deployment_version=p.version(build))


def builds(p):
    info = p.call("DescribeWorkerDeployment", deployment_name=p.name).worker_deployment_info
    return [summary.deployment_version.build_id for summary in info.version_summaries]


def delete(p, build, **fields):
    return code(p.attempt("DeleteWorkerDeploymentVersion", deployment_version=p.version(build), **fields))


@pytest.mark.parametrize(("name", "build"), [("a.b", "1"), ("a:b", "1"), ("__a", "1"), ("", "1"), ("a", ""), ("a", "__1")])
def test_a_poll_with_a_bad_version_is_refused(p, name, build):
    options = p.options("x") | {"deployment_name": name, "build_id": build}
    assert code(p.attempt("PollWorkflowTaskQueue", task_queue=p.queue, deployment_options=options)) == Code.INVALID_ARGUMENT


def test_a_worker_that_versions_by_build_ids_gets_no_task(p):
    p.start()
    refusal = p.attempt(
        "PollWorkflowTaskQueue", task_queue=p.queue, worker_version_capabilities={"build_id": "b", "use_versioning": True}
    )
    assert refusal.code == Code.UNIMPLEMENTED and "build ids" in refusal.message
    p.terminate()


def test_only_the_manager_with_a_fresh_token_changes_the_routing(loaded, p):
    create(p, "1", "2")
    stale = p.route("1").conflict_token
    claim = public_api.request("SetWorkerDeploymentManager", deployment_name=p.name, identity="ci", self=True)
    token = public_api.Caller(loaded.node).send("SetWorkerDeploymentManager", claim.SerializeToString()).conflict_token
    assert code(p.route("2")) == delete(p, "2") == Code.FAILED_PRECONDITION
    assert code(p.route("2", identity="ci", conflict_token=stale)) == Code.FAILED_PRECONDITION
    assert p.route("2", identity="ci", conflict_token=token).previous_deployment_version.build_id == "1"
    assert code(p.route("2", identity="ci", conflict_token=token)) == Code.OK, "a repetition"
    assert code(p.route("1", float("nan"), identity="ci")) == Code.INVALID_ARGUMENT


def test_only_what_is_unused_is_deleted(p):
    create(p, "current", "ramping", "unused")
    p.join("polled")
    p.route("current")
    p.route("ramping", 5)
    assert {delete(p, build, skip_drainage=True) for build in ("current", "ramping", "polled")} == {Code.FAILED_PRECONDITION}
    assert delete(p, "unused") == delete(p, "unused") == Code.OK
    assert builds(p) == ["polled", "ramping", "current"]
    assert code(p.attempt("DeleteWorkerDeployment", deployment_name=p.name)) == Code.FAILED_PRECONDITION


def test_a_change_of_routing_is_complete_with_its_response(p):
    create(p, "1", "2")
    assert [code(p.route("1")), code(p.route("2", 10))] == [Code.OK] * 2
    info = p.call("DescribeWorkerDeployment", deployment_name=p.name).worker_deployment_info
    assert info.routing_config_update_state == RoutingConfigUpdateState.ROUTING_CONFIG_UPDATE_STATE_COMPLETED


def test_the_oldest_unused_version_gives_its_place_to_version_101(p):
    p.join("polled")
    for number in range(99):
        p.call("CreateWorkerDeploymentVersion", deployment_version=p.version(f"b{number}"))
    p.route("b0")
    p.join("new")
    assert len(builds(p)) == 100 and builds(p)[-3:] == ["b2", "b0", "polled"]


def test_a_worker_that_finds_all_versions_in_use_may_try_again(p):
    polls = [p.poll(f"b{number}") for number in range(100)]
    p.until(
        lambda found: len(found.worker_deployment_info.version_summaries) == 100, "DescribeWorkerDeployment", deployment_name=p.name
    )
    assert all(each.future.cancel() for each in polls)
    assert p.poll("new").peek().code == Code.RESOURCE_EXHAUSTED


def test_a_version_has_1000_queues(p):
    def poll(number):
        return p.poll("1", queue={"name": f"{p.name}{number}"})

    for first in range(0, 1000, 100):
        polls = [poll(number) for number in range(first, first + 100)]
        p.until(
            lambda found, count=first + 100: len(found.version_task_queues) == count,
            "DescribeWorkerDeploymentVersion",
            deployment_version=p.version("1"),
        )
        assert all(each.future.cancel() for each in polls)
    assert "has 1000 task queues" in poll(1000).peek().message


def test_metadata_is_kept_up_to_the_size_of_a_deployment(p):
    def update(**fields):
        return p.attempt("UpdateWorkerDeploymentVersionMetadata", deployment_version=p.version("1"), **fields)

    create(p, "1")
    update(upsert_entries={"commit": payload("abc"), "old": payload(1)})
    assert list(update(remove_entries=["old"]).metadata.entries) == ["commit"]
    assert "cannot grow" in update(upsert_entries={"large": {"data": bytes(1 << 20)}}).message


def test_a_namespace_has_1000_deployments_which_go_with_it(loaded, p):
    register = {"namespace": "full", "workflow_execution_retention_period": {"seconds": 86400}}
    p.call("RegisterNamespace", **register)
    names = [f"d{number:04}" for number in range(1000)]
    loaded.each("CreateWorkerDeployment", [{"namespace": "full", "deployment_name": name} for name in names])
    assert "all that it may have" in p.attempt("CreateWorkerDeployment", namespace="full", deployment_name="more").message
    pages = [p.call("ListWorkerDeployments", namespace="full")]
    while pages[-1].next_page_token:
        pages.append(p.call("ListWorkerDeployments", namespace="full", next_page_token=pages[-1].next_page_token))
    assert [each.name for page in pages for each in page.worker_deployments] == names
    p.call("DeleteNamespace", namespace="full")
    p.call("RegisterNamespace", **register)
    assert not p.call("ListWorkerDeployments", namespace="full").worker_deployments


def test_the_commands_deploy_a_version_and_its_state_survives_a_restart(processes):
    loaded = LoadedNode(processes)
    p = VersionedPlayer(loaded.node.channel, "shop")

    def run(*words):
        return loaded.command("deployment", *words)

    def versions():
        return [
            tuple(each[key] for key in ("build", "status", "pinned"))
            for each in json.loads(run("describe", "shop", "--output", "json"))["versions"]
        ]

    p.join("1", "2")
    assert "current 1, ramping none" in run("set-current", "shop", "--build", "1")
    p.start()
    p.work("1", PINNED)
    assert "ramping 2 at 25.0 %" in run("ramp", "shop", "--build", "2", "--percent", "25")
    assert "ramping none" in run("ramp", "shop", "--end")
    run("set-current", "shop", "--build", "2")
    loaded.restart()
    p.channel = loaded.node.channel
    assert versions() == [("2", "current", 0), ("1", "draining", 1)]
    run("pin", "shop", "--build", "2", "--id", "shop")
    assert versions() == [("2", "current", 1), ("1", "drained", 0)]
    run("unpin", "--id", "shop")
    p.signal()
    p.work("1", PINNED, command("complete_workflow_execution"))
    assert versions()[1] == ("1", "drained", 0)
    run("set-current", "empty", "--build", "x", "--force")
    run("set-current", "empty", "--unversioned")
    run("delete", "empty", "--build", "x")
    run("delete", "empty")
    assert json.loads(run("list", "--output", "json")) == {"deployments": [{"name": "shop", "current": "2"}]}
