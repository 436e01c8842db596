"""Nodes that all start with the same flags."""

import shutil
import time

from support.nodes import free_port, wait_for


class Site:
    """Five machines, of which --peers names the first three."""

    def __init__(self, processes, *flags):
        self.processes, self.running = processes, {}
        self.ports = [free_port() for _ in range(5)]
        self.flags = ["--bootstrap-expect", 3, "--peers", ",".join(f"127.0.0.1:{port}" for port in self.ports[:3]), *flags]

    @property
    def nodes(self):
        return [self.running[place] for place in sorted(self.running)]

    def folder(self, place):
        return self.processes.directory / f"data-{place}"

    def start(self, place, *flags):
        self.running[place] = self.processes.node("--data-dir", self.folder(place), *self.flags, *flags, port=self.ports[place])
        return self.running[place]

    def kill(self, place):
        node = self.running.pop(place)
        assert node.is_running, node.err.text
        node.end()

    def lose(self, place):
        self.kill(place)
        shutil.rmtree(self.folder(place))

    def found(self):
        for place in range(3):
            self.start(place)
        return self.settle()

    def settle(self, non_voters=0):
        """Returns the cluster's id once the running nodes are its only members, and all vote that should."""
        for node in self.nodes:
            node.wait_until_running()

        def settled():
            time.sleep(0.1)
            seen = [node.status() for node in self.nodes]
            assert len({status.cluster_id for status in seen}) == 1
            ids = sorted(status.node_id for status in seen)
            return all(
                [m.node_id for m in status.members] == [r.node_id for r in group.replicas] == ids
                and sum(not r.voter for r in group.replicas) == non_voters
                and group.leader_node_id
                for status in seen
                for group in status.groups
            ) and seen[0].cluster_id

        return wait_for("the members have settled", settled)


def says(node, text):
    wait_for(f"{node.address} logs '{text}'", lambda: text in node.err.text or not node.is_running)
    assert node.is_running, node.err.text
