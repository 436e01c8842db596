"""Conformance cases: the limits that an app declares hold across workers, builds and crashes, from the first start on."""

import collections
import hashlib
import json
import shlex
import uuid

import grpc
import pytest
import raftoral_pb2 as pb
import raftoral_pb2_grpc as rpc

from functions.sites import IS_LONG, Site, needs_raftoral, result
from sharding.groups import Groups
from support.grpc_proxy import Proxy
from support.nodes import PATIENCE, wait_for
from support.temporal_player import Player

pytestmark = [needs_raftoral, pytest.mark.long]
long_only = pytest.mark.skipif(not IS_LONG, reason="the release check has it")


@pytest.fixture
def site(processes, address, language):
    """Limits belong to a namespace, so each test has its own."""
    namespace = f"flow-{uuid.uuid4().hex[:8]}"
    assert processes.run("namespace", "create", namespace, "--address", address)[0] == 0
    with Site(processes, address, language, program="queues", namespace=namespace, lease=120) as opened:
        yield opened


def start(site, name, *arguments):
    return site.client.start(site.app.remote(name, queue=site.queue, key=lambda tenant, *_: tenant), *arguments)


def usage(site, name):
    request = pb.ListLimitsRequest(namespace=site.options["namespace"])
    limits = rpc.WorkflowServiceStub(site.channel).ListLimits(request, timeout=PATIENCE, wait_for_ready=True).limits
    return next(one for one in limits if name in (one.limit.workflow_type, one.limit.task_queue))


def await_usage(site, name, running, waiting):
    wait_for(f"{running} run, {waiting} wait", lambda: ((now := usage(site, name)).running_count, now.waiting_count) == (running, waiting))


def await_effects(site, **counts):
    wait_for(f"the effects {counts}", lambda: len(site.effects()) >= sum(counts.values()))
    assert collections.Counter(site.effects()) == counts


def call(site, method, **fields):
    return Player(site.channel, "any", site.options["namespace"]).call(method, **fields)


def keys(site):
    runs = call(site, "ListWorkflowExecutions").executions
    return sorted(json.loads(run.search_attributes.indexed_fields["RaftoralKey"].data) for run in runs)


def test_limits_hold_from_the_first_start_and_across_workers(site):
    site.worker(connects=True, lazy=True, starts=[["convert", "ada"]] * 5)
    await_usage(site, "convert", 2, 3)
    site.worker(starts=[["convert", "bob"]] * 2)
    site.worker(cache=0)
    await_effects(site, ada=2, bob=1)
    await_usage(site, "convert", 3, 4)
    site.open_gate("go")
    await_usage(site, "convert", 0, 0)
    await_effects(site, ada=5, bob=2)


@pytest.mark.parametrize("is_map", [False, True])
def test_children_and_continued_runs_count_for_their_own_keys(site, is_map):
    site.worker(cache=0)
    parent = site.start("fan_out", ["ada"] * 3, is_map)
    await_usage(site, "convert", 2, 1)
    continued = start(site, "convert", "bob", "ada")
    wait_for("it continues", lambda: site.events(continued, "workflow_execution_started")[0].continued_execution_run_id)
    await_usage(site, "convert", 2, 2)
    await_effects(site, ada=2)
    site.open_gate("go")
    assert result(parent) is result(continued) is None
    await_effects(site, ada=4)


def test_scheduled_runs_have_their_keys(site):
    site.worker(connects=True, scheduled="ada")
    await_usage(site, "convert", 1, 0)
    site.worker(schedule=True)
    await_usage(site, "sweep", 1, 0)
    assert keys(site) == ["ada", "house"]


def test_a_step_queue_counts_by_the_key_of_the_run_or_its_parent(site):
    site.worker(cache=0)
    runs = [start(site, "ask", "ada", "model", delegates) for delegates in (False, True, True)]
    await_usage(site, "model", 2, 1)
    runs += [start(site, "ask", "bob", "model") for _ in range(2)]
    await_usage(site, "model", 3, 2)
    await_effects(site, ada=2, bob=1)
    site.open_gate("go")
    assert [result(run) for run in runs] == [None] * 5

    result(start(site, "ask", "cy", "mail"))
    site.await_events(start(site, "ask", "cy", "mail"), "activity_task_scheduled")
    result(start(site, "ask", "di", "mail"))
    await_effects(site, ada=3, bob=2, cy=1, di=1)


def test_both_languages_write_a_key_alike_and_refuse_a_missing_one(site):
    kept, hashed = ["", "o'\"\\", "é" * 32, 7], ["é" * 32 + "x", "a\0b"]
    site.open_gate("go")
    site.worker(starts=[["ask", key, "model"] for key in [*kept, *hashed, "\ud800"]])
    wait_for("all steps", lambda: len(site.effects()) == 7)
    assert keys(site) == sorted([*map(str, kept), *(hashlib.sha256(key.encode()).hexdigest() for key in hashed), "\ufffd"])
    assert "the key of convert is of the type" in site.stall(site.start("fan_out", [None], False)).message


def test_a_worker_takes_only_its_queues(site):
    site.open_gate("go")
    with Proxy(site.address) as proxy:
        first = site.worker(address=proxy.address, only=["model"], starts=[["convert", "own"], ["ask", "queued", "model"]])
        second = site.worker(only=[site.queue])
        await_effects(site, own=1, queued=1)
        assert {one["what"]: one["pid"] for one in site.ledger()} == {"queued": first.process.pid, "own": second.process.pid}
        assert not [method for method in proxy.methods if "WorkflowTask" in method]
    pollers = call(site, "DescribeTaskQueue", task_queue={"name": "model"}, task_queue_type="TASK_QUEUE_TYPE_ACTIVITY").pollers
    assert [one.identity.partition("@")[0] for one in pollers] == [str(first.process.pid)]


def test_a_first_build_gets_a_hint_and_a_second_changes_limits_beside_it_only_on_request(site):
    old = site.worker(build="1 a", starts=[["convert", key] for key in "abcde"])
    hint = wait_for("the hint", lambda: old.err.text.partition("until: raftoral ")[2]).splitlines()[0]
    wait_for("the build is current", lambda: site.processes.run(*shlex.split(hint), "--address", site.address)[0] == 0)
    wait_for("3 steps", lambda: len(site.effects()) == 3)
    new = site.worker(build="2", limit=4, rate=7)
    wait_for("the warning", lambda: "function/convert/limit is 3 in the cluster, and 4 in the code" in new.err.text)
    wait_for("the warning", lambda: "queue/mail/rate is 100.1 in the cluster, and 7.0 in the code" in new.err.text)
    await_usage(site, "convert", 3, 2)
    site.worker(connects=True, applies=True, limit=4, rate=7)
    await_usage(site, "convert", 4, 1)
    queue = call(site, "DescribeTaskQueue", task_queue={"name": "mail"}, task_queue_type="TASK_QUEUE_TYPE_ACTIVITY", report_config=True)
    assert queue.config.queue_rate_limit.rate_limit.requests_per_second == 7
    assert "set-current" not in new.err.text


def test_a_failed_declaration_starts_nothing_and_is_repeated(site):
    is_broken = [True]

    def hook(call):
        if call.method == "Declare" and is_broken and is_broken.pop():
            call.fail(grpc.StatusCode.INVALID_ARGUMENT)

    with Proxy(site.address, hook) as proxy:
        caller = site.worker(address=proxy.address, connects=True, failures=1, starts=[["convert", "ada"]] * 20)
        wait_for("the error", lambda: "nothing was started" in caller.out.text)
        assert proxy.methods.count("Declare") < 20
    assert keys(site) == ["ada"] * 20
    await_usage(site, "convert", 2, 18)


@pytest.mark.parametrize("code", [grpc.StatusCode.PERMISSION_DENIED, pytest.param(grpc.StatusCode.UNIMPLEMENTED, marks=long_only)])
def test_a_process_that_cannot_create_limits_works_only_if_it_finds_them(site, code):
    refused = {"Declare"}
    with Proxy(site.address, lambda call: call.fail(code) if call.method in refused else None) as proxy:
        worker = site.worker(address=proxy.address)
        assert worker.wait() != 0 and "the cluster lacks limit=3 of the step queue 'model'" in worker.err.text
        assert not [method for method in proxy.methods if method.startswith("Poll")]
        site.worker(address=proxy.address, connects=True, applies=True, starts=[["convert", "ada"]] * 3)
        await_usage(site, "convert", 2, 1)
        refused.add("ListLimits")
        worker = site.worker(address=proxy.address)
        assert worker.wait() != 0 and "declares limits, but" in worker.err.text


@pytest.mark.parametrize("options", [{"limit": 2**31}, {"rate": 1e-7}, {"only": ["modle"]}])
def test_an_option_out_of_bounds_is_refused(site, options):
    worker = site.worker(**options)
    assert worker.wait() != 0 and ("must list some of the queues" if "only" in options else "to 2147483647") in worker.err.text


def test_limits_hold_for_a_worker_that_began_in_an_outage_and_after_a_crash(processes, language):
    node = processes.node("--bootstrap").wait_until_running()
    with Site(processes, node.address, language, program="queues") as site:
        parent = site.start("fan_out", ["ada"] * 4, False)
        node.end()
        worker = site.worker(lazy=True)
        node = processes.node(port=node.port).wait_until_running()
        site.await_effect("ada", 2)
        await_usage(site, "convert", 2, 2)
        if IS_LONG:
            worker.end()
            node.end()
            processes.node(port=node.port).wait_until_running()
            site.worker()
            site.await_effect("ada", 4)
        assert len({one["id"] for one in site.ledger()}) == 2
        site.open_gate("go")
        result(parent)
        assert len({one["id"] for one in site.ledger()}) == 4


@long_only
def test_limits_hold_across_shards_from_the_first_start(processes, language):
    groups = Groups(processes)
    groups.add("other")
    groups.change("namespace", "create", "shop", "--groups", "1,2")
    with Site(processes, groups.entry.address, language, program="queues", namespace="shop", lease=120) as site:
        site.worker(starts=[["convert", "ada"], ["ask", "bob", "model"]] * 10)
        await_usage(site, "convert", 2, 8)
        await_usage(site, "model", 2, 8)
        await_effects(site, ada=2, bob=2)
        site.open_gate("go")
        await_effects(site, ada=10, bob=10)
