"""Nexus and the registry of namespaces in a cluster with several groups."""

import concurrent.futures
import shutil
import subprocess

import grpc
import pytest

from nexus import http_scenes, operation_scenes
from nexus.bank_operations import RESULT, SUCCEEDED, connect, start_async, states
from nexus.nexus_player import NexusPlayer
from sharding.groups import Groups, repeat, wait_until_in_step
from storage.data_files import data
from support.http_client import send
from support.nodes import PATIENCE, Processes, wait_for
from support.temporal_player import Player, Refusal
from support.url_server import URLServer

pytestmark = pytest.mark.long
Code = grpc.StatusCode


@pytest.fixture(scope="module")
def shared(program, tmp_path_factory):
    """Callers are spread over the third and fourth group, handlers over the second and fifth, and all calls go to a spare node."""
    processes = Processes(program, tmp_path_factory.mktemp("groups-nexus"))
    try:
        groups = Groups(processes, 1, "--allow-url", "http://127.0.0.1:*")
        groups.add("bank")
        groups.halve(groups.split(1, "default"), "default")
        groups.halve(2, "bank")
        yield groups, groups.spares(1)[0]
    finally:
        processes.end_all()


def register(p, name, group, **fields):
    retention = {"workflow_execution_retention_period": {"seconds": 86_400}}
    return p.attempt("RegisterNamespace", namespace=name, data={"raftoral.group": str(group)}, **retention | fields)


def listed(p):
    return {each.namespace_info.name: each.namespace_info for each in p.until(lambda _: True, "ListNamespaces").namespaces}


def register_when_steady(shared, p, name, group, **fields):
    """A group that is silent for 3 s gets no namespace."""
    groups, spare = shared
    wait_until_in_step(*groups.nodes, spare)
    groups.leader(group)
    outcome = register(p, name, group, **fields)
    assert not isinstance(outcome, Refusal), outcome


@pytest.mark.parametrize(
    "scene",
    [
        operation_scenes.a_callback_that_overtakes_the_answer_starts_the_operation_first,
        operation_scenes.callbacks_pass_through_continue_as_new_retries_and_resets,
        operation_scenes.a_cancellation_waits_for_the_start_and_is_retried,
        operation_scenes.a_timeout_leaves_the_handler_running_and_its_late_result_is_dropped,
        operation_scenes.a_waiting_request_follows_its_endpoint_and_fails_with_it,
        operation_scenes.an_answer_beyond_a_limit_fails_its_operation,
    ],
    ids=lambda scene: f"test_{scene.__name__}",
)
def test_operations_work_between_groups_as_within_one(shared, scene):
    scene(connect(shared[1], scene.__name__.replace("_", "")))


def test_a_spare_node_serves_nexus_over_http(shared):
    spare = shared[1]
    http_scenes.a_caller_outside_starts_and_cancels_operations_of_workers(spare, NexusPlayer(spare.channel, "outside"))
    p = NexusPlayer(spare.channel, "completed")
    with URLServer() as server:
        p.create_endpoint(target={"external": {"url": f"{server.url}/nexus"}})
        http_scenes.an_operation_is_cancelled_and_any_node_takes_its_end_once(spare, p, server)


@pytest.mark.parametrize("protocol", ["--http1.1", "--http2-prior-knowledge"])
@pytest.mark.parametrize("size", [10, 1_000_000])
def test_a_result_keeps_its_body_while_another_node_checks_its_token(shared, protocol, size):
    p = NexusPlayer(shared[1].channel, f"body-{len(protocol)}-{size}")
    p.create_endpoint()
    p.run(p.operation())
    headers = {**p.nexus_task().request.start_operation.callback_header, "nexus-operation-state": "succeeded", "content-type": "application/json"}
    flags = [word for name, value in headers.items() for word in ("-H", f"{name}: {value}")]
    body = b'"%s"' % (b"x" * size)
    words = ["curl", "-sf", protocol, *flags, "--data-binary", "@-", f"http://{shared[1].address}/nexus/callback"]
    subprocess.run(words, input=body, check=True, timeout=PATIENCE)
    assert p.events("completed")[-1][1].result.data == body


def test_a_namespace_of_another_group_is_registered_described_and_deleted(shared):
    groups, spare = shared
    p = NexusPlayer(spare.channel, "post", "post")
    assert [register(p, "post", group).code for group in ("two", 0, 99)] == [Code.INVALID_ARGUMENT] * 2 + [Code.FAILED_PRECONDITION]
    register_when_steady(shared, p, "post", 2, description="letters")
    assert (groups.owner("post"), register(p, "post", 1).code) == (2, Code.ALREADY_EXISTS)
    groups.command("namespace", "update", "post", "--email", "a@example.com")
    infos = repeat(lambda: listed(p), lambda found: "does not answer" not in str(found))
    info = infos["post"]
    assert (info.description, info.owner_email, dict(info.data)) == ("letters", "a@example.com", {})
    for each in infos.values():
        assert p.until(lambda _: True, "DescribeNamespace", namespace="", id=each.id).namespace_info == each
    endpoint = p.create_endpoint()
    start_async(p)
    p.events("started")
    assert [p.attempt("DeleteNamespace", namespace=name).code for name in ("post", "default")] == [Code.FAILED_PRECONDITION] * 2
    p.call("DeleteNexusEndpoint", id=endpoint.id, version=1)
    groups.command("namespace", "delete", "post", "--yes")
    assert p.kinds() == ["scheduled", "started", "failed"]
    assert p.attempt("DescribeNamespace", namespace="post").code == Code.NOT_FOUND
    third = list(groups.members)[2]
    register_when_steady(shared, p, "post", third)
    assert groups.owner("post") == third
    assert listed(p)["post"].id != info.id


def test_the_deletion_of_a_spread_namespace_fails_the_operations_of_all_shards(shared):
    groups, spare = shared
    groups.command("namespace", "create", "mail", "--groups", f"2,1,{list(groups.members)[2]}")
    players = [NexusPlayer(spare.channel, f"mail-{number}", "mail") for number in range(6)]
    for p in players:
        endpoint = p.create_endpoint()
        start_async(p)
        p.events("started")
        p.call("DeleteNexusEndpoint", id=endpoint.id, version=1)
    groups.command("namespace", "delete", "mail", "--yes")
    assert [p.kinds() for p in players] == [["scheduled", "started", "failed"]] * 6
    assert "mail" not in listed(players[0])


def test_requests_and_results_follow_their_namespaces_through_splits(processes):
    groups = Groups(processes)
    p = connect(groups.entry, "moved")
    start_async(p)
    p.complete(p.task(), p.operation(), p.operation())
    with concurrent.futures.ThreadPoolExecutor() as pool:
        outside = pool.submit(send, groups.entry, "POST", "/namespaces/bank/task-queues/q/nexus-services/Shop/order")
        groups.split(1, "bank")
        p.succeed(p.nexus_task({"name": "q"}))
        assert outside.result().status == 200
    p.succeed(p.nexus_task())
    p.events("completed")
    groups.split(1, "default")
    p.succeed(p.nexus_task())
    p.handle(RESULT)
    assert states(p) == [SUCCEEDED]
    wait_for("all results", lambda: p.kinds().count("completed") == 3)


def test_a_group_that_is_down_gets_results_endpoints_and_deletions_when_it_returns(processes):
    groups = Groups(processes, 2)
    [node] = groups[groups.add("shop", "old")]
    p = connect(groups.entry, "late")
    p.namespace = "shop"
    start_async(p)
    p.events("started")
    node.end()
    p.handle(RESULT)
    p.create_endpoint(name="later")
    deletion = p.begin("DeleteNamespace", namespace="old")
    assert register(p, "new", 2).code == Code.UNAVAILABLE
    assert set(listed(p)) == {"default", "shop", "old", "bank"}
    assert "is marked for deletion" in deletion.outcome().message
    groups.restart(*groups.nodes)
    p.channel = groups.entry.channel
    assert p.kinds("completed") == ["scheduled", "started", "completed"]
    assert states(p) == [SUCCEEDED]
    assert p.until(lambda _: True, "StartNexusOperationExecution", operation_id="o", endpoint="later", service="Shop", operation="order").started
    wait_for("the deletion", lambda: "old" not in listed(p))


@pytest.mark.parametrize("lost", [1, pytest.param(2, marks=pytest.mark.variant)])
def test_the_registry_follows_a_group_that_is_recovered_from_an_old_replica(processes, lost):
    groups = Groups(processes)
    groups.add("deleted", "twice")
    groups.spread("wide", 2)
    [other] = groups[groups.add()]
    groups.wait_until_steady()
    p = Player(other.channel, "registry")
    before = listed(p)
    groups[lost][0].end()
    folder, old = processes.directory / data(groups[lost][0]), processes.directory / "old"
    shutil.copytree(folder, old)
    groups.restart(*groups[lost])
    for name in ("deleted", "twice", "wide"):
        groups.command("namespace", "delete", name, "--yes")
    groups.command("namespace", "create", "created", "--group", 2)
    groups.command("namespace", "create", "twice", "--group", 3)
    after = listed(p)
    [node] = groups[lost]
    node.end()
    shutil.rmtree(folder)
    old.rename(folder)
    words = ("cluster", "recover", "--data-dir", folder, "--address", node.address, "--join", other.address, "--yes")
    code, out, err = processes.run(*words)
    assert code == 0, out + err
    groups.restart(node)
    # One shard has returned.
    wait_for("the registry has it", lambda: "wide" in listed(p))
    groups.command("namespace", "delete", "wide", "--id", before["wide"].id, "--yes")
    kept = [after["default"], after["twice"], after["created"] if lost == 1 else before["deleted"]]
    p.until(lambda page: {each.namespace_info.id for each in page.namespaces} == {info.id for info in kept}, "ListNamespaces")
    if lost == 2:
        groups.command("namespace", "delete", "twice", "--id", before["twice"].id, "--yes")
    assert groups.owner("twice") == 3
