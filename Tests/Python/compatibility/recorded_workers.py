"""The workloads of `archived-logs` from protocol level 11 on: Swift workers, their objects, and the release of restored work."""

import grpc
import owners_pb2 as owners
import owners_pb2_grpc
import raftoral_pb2 as pb

from compatibility.archived_logs import ARCHIVE, ArchivedCluster
from compatibility.recorded_contract import Function, header
from compatibility.recorded_recoveries import ONCE
from compatibility.recorded_run import Run, activity, payload
from compatibility.recorded_swift_calls import marks
from compatibility.recorded_temporal import let_pass
from compatibility.recorder import Recorder
from compatibility.releases import OBJECTS, SWIFT
from compatibility.stored_runs import command
from support.nodes import PATIENCE, json_payload, wait_for

SCENARIOS = []


def scenario(function):
    SCENARIOS.append(function)
    return function


class Worker:
    """The session of a Swift worker, by plain calls. Its lease lapses unless it makes calls."""

    def __init__(self, node, number, lease_milliseconds=60_000):
        self.service = owners_pb2_grpc.OwnerServiceStub(node.channel)
        self.session = {"namespace": "default", "key": {"secret": bytes([number]) * 32}}
        workflows = [{"workflow_type": name, "version": 1} for name in ("Remote", "Account")]
        request = owners.OpenSessionRequest(
            **self.session, workflows=workflows, run_count_max=10, lease_milliseconds=lease_milliseconds, identity=f"worker {number}")
        self.stream = self.service.OpenSession(request, timeout=PATIENCE).stream
        self.epochs, self.command_count = {}, 0

    def exchange(self, **fields):
        request = owners.ExchangeRunsRequest(**self.session, stream=self.stream, **fields)
        for delta in self.service.ExchangeRuns(request, timeout=PATIENCE).deltas:
            if delta.HasField("head"):
                self.epochs[delta.run_id] = delta.head.epoch

    def take(self, run_id):
        """Waits for the run. Returns the fields by which its owner names it."""
        wait_for("the worker gets the run", lambda: run_id in self.epochs or self.exchange())
        return {"run_id": run_id, "epoch": self.epochs.pop(run_id)}

    def propose(self, **command):
        self.command_count += 1
        self.exchange(commands=[{"number": self.command_count, "command": command}])

    def close(self):
        self.service.CloseSession(owners.CloseSessionRequest(**self.session), timeout=PATIENCE)


def summary(recorder, name):
    return recorder.ask(SWIFT, "DescribeWorkflow", workflow_id=name).summary


def start(recorder, name):
    return recorder.call(SWIFT, "StartWorkflow", workflow_id=name, workflow_type="Remote", input=json_payload("1")).run_id


@scenario
def swift_workers(processes):
    cluster = ArchivedCluster(processes)
    recorder, worker = cluster.recorder, Worker(cluster.entry, 1)
    ends, queued = (worker.take(start(recorder, name)) for name in ("ends", "changes its worker"))
    worker.propose(end={**ends, "status": pb.COMPLETED, "result": json_payload("1")})
    slot = {"queue": "mail", "number": 1, "attempt": 1}
    worker.propose(checkpoint={**queued, "position": 0, "key": "send", "attempt": 1, "call": marks(1), "slot": slot})
    worker.exchange(releases=[queued])
    worker.take(queued["run_id"])
    cluster.note("a run has come back to its worker")
    worker.close()
    for number in (2, 3, 4):
        Worker(cluster.entry, number, lease_milliseconds=1000).take(queued["run_id"])
        owner = summary(recorder, "changes its worker").owner_node_id
        wait_for("the lease lapses", lambda owner=owner: summary(recorder, "changes its worker").owner_node_id != owner)
        cluster.note(f"worker {number} is lost")
    let_pass(recorder, 2)
    return cluster


@scenario
def swift_objects(processes):
    cluster = ArchivedCluster(processes)
    recorder, worker = cluster.recorder, Worker(cluster.entry, 1)
    caller = worker.take(start(recorder, "calls"))
    for position, end in enumerate([{"state": json_payload("5")}, {"clears_state": True}]):
        name = f"raftoral/object/Account/ada/{position}"
        call = {"workflow_id": name, "type": "Account", "task_queue": "raftoral/functions", "input": json_payload('"add"')}
        call |= {"version": 1, "arguments": [json_payload("5")], "salt": json_payload('"salt"')}
        worker.propose(delegation={**caller, **call, "position": position, "key": "call", "call": marks(position + 1)})
        wait_for("the call begins", lambda name=name: not isinstance(Run(recorder, name).describe(), grpc.RpcError))
        own = worker.take(summary(recorder, name).run_id)
        worker.propose(end={**own, "status": pb.COMPLETED, "result": json_payload("5"), **end})
        wait_for("the call ends", lambda name=name: summary(recorder, name).status == pb.COMPLETED)
        assert recorder.ask(OBJECTS, "ReadObject", object_class="Account", key="ada").state.data == (b"" if position else b"5")
        cluster.note(f"call {position} has ended")
    return cluster


@scenario
def released_work(processes):
    """The archive begins with a restored backup. A limit for its lag keeps the held attempts out of the first image."""
    [old] = processes.cluster(1)
    for name in ("held", "terminated"):
        Run(Recorder(old), name).begin(activity("1", **ONCE))
    command(processes, old, "schedule", "create", "hourly", "--cron", "0 * * * *", "--type", "Recorded", "--task-queue", "hourly")
    command(processes, old, "backup", "--out", "backup")
    old.end()
    command(processes, old, "restore", "--from", "backup", "--data-dir", "restored")
    restored = processes.node("--data-dir", "restored", *ARCHIVE, "--archive-lag-max", "10s", port=old.port).wait_until_running()
    cluster = ArchivedCluster(processes, nodes=[restored])
    let_pass(cluster.recorder, 2)
    Function(cluster.recorder, "has the seed of the first cluster").start(header=header(format_3=payload(None), seed=payload("")))
    cluster.workflow("terminated", "default").terminate()
    cluster.note("the work is held")
    cluster.command("release", "--yes")
    cluster.workflow("held", "default").poll_activity()
    let_pass(cluster.recorder, 2)
    return cluster
