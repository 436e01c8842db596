"""The cluster of `make stress NAME=everything SPLITS=1`: its namespaces are moved and halved, and a node dies at each step of a split."""

import asyncio
import contextlib
import time

import groups_pb2 as pb
import groups_pb2_grpc as rpc
import grpc

from faults.everything_calls import unique
from faults.everything_faults import Cluster
from sharding.groups import Groups, answered, id_of, listed
from support.nodes import PATIENCE, wait_for

STEPS = {
    "planned": lambda group: True,
    "caught up": lambda group: group.split.caught_up_node_ids,
    "frozen": lambda group: group.split.is_frozen,
    "decided": lambda group: False,
}
ROLES = ("old leader", "new node", "leader of group 0")


def accepted(call):
    """Repeats the call also while it is refused, because the last split has not ended or a node is away."""

    def attempt():
        with contextlib.suppress(grpc.RpcError):
            return call()

    return wait_for("an answer", attempt)


class ClusterWithSplits(Cluster):
    def __init__(self, processes, chance):
        super().__init__(processes, chance)
        self.groups = Groups(processes, nodes=self.nodes)
        self.spare_places = []

    def shards(self, namespace):
        by_id, summaries = {id_of(node): node for node in self.nodes}, listed(self.nodes[0])
        return [[by_id[node] for node in summaries[group].node_ids] for group in self.groups.owners(namespace)]

    def add_spares(self):
        self.spare_places = range(len(self.nodes), len(self.nodes) + 3)
        self.nodes += [None] * 3
        self.start(self.spare_places, "--spare", "--peers", self.nodes[0].address, "--discovery-timeout", 300)

    def split(self, namespace, halves, step, role):
        if not self.spare_places:
            self.add_spares()
        ids, source = [id_of(node) for node in self.nodes], self.chance.choice(self.groups.owners(namespace))
        new = [ids[place] for place in self.spare_places]
        victim = answered({
            "old leader": lambda: listed(self.nodes[0], source)[source].leader_node_id,
            "new node": lambda: self.chance.choice(new),
            "leader of group 0": lambda: self.nodes[0].group(0).leader_node_id,
        }[role])
        request = pb.SplitGroupRequest(group_id=source, namespaces=[namespace], halves=halves, node_ids=new, request_id=unique())
        plan = accepted(lambda: rpc.GroupServiceStub(self.nodes[0].channel).SplitGroup(request, timeout=PATIENCE)).group_id

        def summary():
            return listed(self.nodes[0], plan)[plan]

        answered(lambda: (found := summary()).phase != pb.GROUP_PHASE_PLANNED or STEPS[step](found))
        self.kill(ids.index(victim))
        outcome = answered(lambda: (found := summary()).split.is_settled and found)
        print(f"{'half of ' * halves}{namespace} to group {plan}, {role} killed when {step}:", outcome.split.abort_reason or "committed")
        self.fault_counts[pb.GroupPhase.Name(outcome.phase)] += 1
        if outcome.phase == pb.GROUP_PHASE_SERVING:
            self.spare_places = []

    async def mistreat(self, _, seconds):
        kills, begin = [(step, role) for step in STEPS for role in ROLES], time.monotonic()
        self.chance.shuffle(kills)
        for number, (step, role) in enumerate(kills):
            await asyncio.sleep(max(1, begin + seconds * (number + 1) / len(kills) - time.monotonic()))
            await asyncio.to_thread(self.split, ("far", "default")[number % 2], number % 4 >= 2, step, role)
        assert self.fault_counts["GROUP_PHASE_SERVING"] >= 2 and len(self.groups.owners("default")) > 1
