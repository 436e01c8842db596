"""What disturbs the import of import_kills.py: signals to the source, and kills at moments that the import's progress decides."""

import collections
import concurrent.futures
import itertools
import json
import random
import threading
import time

import grpc
import raftoral_pb2
import transfer_pb2 as transfer

from support.grpc_proxy import Proxy
from support.nodes import PATIENCE, leader_and_followers
from support.temporal_player import Refusal, payloads

# Who dies, whether before, during or after a call, which call, and the share of the runs that must have come that far.
KILLS = [
    ("command", "after", "CheckRuns", 0),
    ("leader", "during", "ImportRuns", 0),
    ("command", "after", "ImportRuns", 0),
    ("command", "after", "saved", 0.1),
    ("leader", "during", "saved", 0.2),
    ("command", "before", "fenced", 0.3),
    ("leader", "during", "fenced", 0.4),
    ("command", "during", "saved", 0.6),
    ("leader", "after", "fenced", 0.7),
    ("command", "during", "fenced", 0.8),
    ("command", "after", "fenced", 0.9),
    ("command", "before", "release", 0),
    ("leader", "after", "release", 0),
    ("command", "after", "release", 0),
    ("command", "before", "done", 0),
]
STAGES = {transfer.HOLD_STAGE_SAVED: "saved", transfer.HOLD_STAGE_FENCED: "fenced"}
PHASES = {transfer.IMPORT_PHASE_RELEASING: "release", transfer.IMPORT_PHASE_DONE: "done"}


class Signals:
    """Signals workflows on the source until their fence, above all those that the command is about to terminate."""

    def __init__(self, move, names):
        self.move, self.names, self.numbers = move, names, itertools.count()
        self.acknowledged, self.late_count = collections.defaultdict(list), 0
        self.next_to_fence = collections.deque(maxlen=20)
        self.lock, self.stopped = threading.Lock(), threading.Event()

    def send(self, name, is_late):
        with self.lock:
            player, number = self.move.there(name), next(self.numbers)
            fields = {"signal_name": "add", "input": payloads(number), "request_id": f"signal-{number}"}
            outcome = player.attempt("SignalWorkflowExecution", workflow_execution=player.execution, **fields)
            if isinstance(outcome, Refusal):
                assert outcome.code in (grpc.StatusCode.NOT_FOUND, grpc.StatusCode.RESOURCE_EXHAUSTED), outcome
            else:
                self.acknowledged[name].append(number)
                self.late_count += is_late

    def keep_sending(self):
        chance = random.Random(1)
        while not self.stopped.wait(0.02 if self.next_to_fence else 0.2):
            is_late = bool(self.next_to_fence)
            self.send(self.next_to_fence.pop() if is_late else chance.choice(self.names), is_late)

    def __enter__(self):
        self.sender = concurrent.futures.ThreadPoolExecutor(1).submit(self.keep_sending)
        return self

    def __exit__(self, *_):
        self.stopped.set()
        self.sender.result()


class Faults:
    """A hook of a proxy between the command and the cluster."""

    def __init__(self, move, nodes, signals, say):
        self.move, self.nodes, self.signals, self.say = move, nodes, signals, say
        self.kills, self.kill_counts, self.reached = list(KILLS), collections.Counter(), collections.defaultdict(set)
        self.command, self.released, self.lock = None, None, threading.Lock()

    def run_command(self):
        """Repeats the command after each kill, and returns its report. It has to outlive the leaders."""
        with Proxy(self.move.target, self) as proxy:
            while True:
                with self.lock:
                    self.move.target = proxy.address if self.kills else self.nodes[0].address
                    self.command = self.move.launch("--yes", "--json", "--from-rate", 10_000)
                code = self.command.wait(3 * PATIENCE + len(self.signals.names) / 5)
                if code != -9:
                    assert code == 0, self.command.out.text + self.command.err.text
                    return json.loads(self.command.out.text)

    def __call__(self, call):
        if call.method == "Discover":
            # A command that knows the leader's address sends half of its calls there.
            answer = raftoral_pb2.DiscoveryResponse.FromString(call.begin().result())
            answer.leader_address = ""
            return answer
        if "ImportService" not in call.path:
            return None
        with self.lock:
            due = self.due(self.labels(call))
            if not due or not call.context.is_active() or not self.command.is_running:
                return None
            leader, _ = leader_and_followers(self.nodes)
            if early := [kill for kill in due if kill[1] == "before"]:
                self.kill(early[0], leader)
                call.fail(grpc.StatusCode.UNAVAILABLE)
            answer = call.begin()
            for kill in sorted(due, key=lambda kill: kill[0] == "command"):
                is_alive = (leader if kill[0] == "leader" else self.command).is_running
                if is_alive and (kill[1] == "during" or answer.exception() is None):
                    self.kill(kill, leader)
        return answer.result()

    def labels(self, call):
        labels = {call.method}
        if call.method == "UpdateImport":
            labels.add(PHASES.get(call.request.phase))
        if "release" in labels:
            self.released = time.time()
        for run in call.request.runs if call.method == "ImportRuns" else ():
            if run.stage in STAGES and not run.workflow_id.startswith("ended"):
                label = STAGES[run.stage]
                labels.add(label)
                self.reached[label].add(run.workflow_id)
                if label == "saved":
                    self.signals.next_to_fence.append(run.workflow_id)
                    # These signals are certain to fall between the first read and the fence.
                    if len(self.reached[label]) % 11 == 0:
                        self.signals.send(run.workflow_id, is_late=True)
        return labels

    def due(self, labels):
        if "release" in labels:
            # Few runs need fewer calls than there are kills.
            self.kills = [(kill[0], "before", "release", 0) if kill[3] else kill for kill in self.kills]
        count = len(self.signals.names)
        return [kill for kill in self.kills if kill[2] in labels and len(self.reached[kill[2]]) >= kill[3] * count]

    def kill(self, kill, leader):
        victim, moment, label, _ = kill
        if victim == "command":
            self.command.process.kill()
            self.command.wait()
        else:
            leader.end()
            self.nodes[self.nodes.index(leader)] = self.move.processes.node(port=leader.port).wait_until_running()
        self.kills.remove(kill)
        self.kill_counts[victim] += 1
        self.say(f"killed the {victim} {moment} the call '{label}', with {len(self.reached['fenced'])} runs fenced")
