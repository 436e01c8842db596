"""The clients of Tests/Programs/OrderService, and the audit of its ledger."""

import collections
import json
import random
import threading
import time

import grpc
import raftoral_pb2 as pb

from support.nodes import json_payload

PASSING = {grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.CANCELLED}
HOUR = 3_600_000
# How long orders wait for each answer, what they are told and when, and how they end.
KINDS = {
    "approved": ([HOUR, 0], [True], pb.COMPLETED),
    "approved late": ([300, HOUR], [None, True], pb.COMPLETED),
    "forgotten": ([300, 300], [], pb.FAILED),
    "declined": ([HOUR, 0], [False], pb.FAILED),
    "cancelled": ([HOUR, 0], ["cancel"], pb.CANCELLED),
    "too expensive": ([HOUR, 0], [], pb.FAILED),
}


class Shop:
    """Clients of the service. They ask another node when one does not answer."""

    def __init__(self, nodes, world):
        self.nodes, self.world = nodes, world
        self.acts, self._lock, self._unfinished = set(), threading.Lock(), ""

    def ask(self, method, request, timeout=20):
        deadline = time.monotonic() + 300
        while True:
            try:
                return getattr(random.choice(self.nodes).workflows, method)(request, timeout=timeout)
            except grpc.RpcError as error:
                if error.code() not in PASSING or time.monotonic() > deadline:
                    raise
                time.sleep(0.05)

    def tell(self, method, request):
        """A repetition may come when the order has ended by the first call."""
        try:
            self.ask(method, request)
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.NOT_FOUND:
                raise

    def wait_for_act(self, verb, name):
        while (verb, name) not in self.acts:
            with self._lock:
                # A read may see the beginning of a line that is being written.
                *lines, self._unfinished = (self._unfinished + self.world.read()).split("\n")
                self.acts.update(tuple(line.split(" ")[:2]) for line in lines)
            time.sleep(0.05)

    def order(self, name, kind):
        patience, answers, _ = KINDS[kind]
        cents = 900_000 if kind == "too expensive" else 500
        order = {"cents": cents, "items": ["tea", "pot"], "patienceMilliseconds": patience}
        self.ask("StartWorkflow", pb.StartWorkflowRequest(
            workflow_id=name, workflow_type="BuyOrder", input=json_payload(json.dumps(order)), request_id=name))
        for answer in answers:
            if answer is None:
                # The reminder comes when nobody has answered.
                self.wait_for_act("remind", name)
            elif answer == "cancel":
                # An earlier cancellation would keep the charge from beginning, and leave nothing to refund.
                self.wait_for_act("charge", name)
                self.tell("CancelWorkflow", pb.CancelWorkflowRequest(workflow_id=name, reason="changed her mind"))
            else:
                self.tell("SignalWorkflow", pb.SignalWorkflowRequest(
                    workflow_id=name, name="approval", value=json_payload(json.dumps(answer)), request_id="a"))
        return self.ask("GetWorkflowResult", pb.GetWorkflowResultRequest(workflow_id=name), timeout=120)


def kinds_of(numbers):
    """The kind of each order, by its name."""
    return {f"order-{number}": list(KINDS)[number % len(KINDS)] for number in numbers}


def audit(ledger, kinds, results, receipts=lambda _: {0}):
    """Each order is charged once, and refunded exactly when it has not completed. Requests with one key count once.

    `receipts` gives the numbers of receipts that a completed order may have.
    """
    acts = collections.defaultdict(lambda: collections.defaultdict(set))
    for line in ledger.read_text().splitlines():
        verb, order, key = line.split(" ")
        acts[order][verb].add(key)
    for name, kind in kinds.items():
        result, seen = results[name], {verb: len(keys) for verb, keys in acts[name].items()}
        assert result.status == KINDS[kind][2], (name, kind, result)
        reminded = {"remind": 1} if kind in ("approved late", "forgotten") else {}
        parcels = [len(acts[f"{name}/{item}"]["ship"]) for item in ("tea", "pot")]
        assert parcels == [int(result.status == pb.COMPLETED)] * 2, (name, kind, parcels)
        if result.status == pb.COMPLETED:
            assert seen.pop("receipt", 0) in receipts(name) and seen == {"charge": 1, **reminded}, (name, kind, acts[name])
            assert json.loads(result.result.data) == ["parcel with tea", "parcel with pot"]
        elif kind == "too expensive":
            assert seen == {} and json.loads(result.result.data) == {"cardDeclined": {}}
        else:
            assert seen == {"charge": 1, "refund": 1, **reminded}, (name, kind, seen)
