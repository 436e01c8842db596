"""All nodes come back at other addresses, as containers do that are recreated."""

import shutil

from support.commands import succeed
from support.nodes import free_port, wait_for, wait_for_voters
from support.temporal_player import Player, command, payloads
from support.variables import get, put


class Services:
    """Three nodes with the flags of a compose file: the first bootstraps, and each other one names its predecessor."""

    def __init__(self, processes):
        self.processes, self.ports, self.generation = processes, [free_port() for _ in range(3)], 0
        self.nodes = self.recreate()
        wait_for_voters(self.nodes[0], 3)

    def host(self):
        return f"127.0.{self.generation}.1"

    def peer(self, index):
        return f"{self.host()}:{self.ports[index]}"

    def start(self, index, *flags, data=None):
        """The node listens only at the host of this generation, so its former address is dead."""
        node = self.processes.node("--address", self.peer(index), "--data-dir", data or f"data{index}", *flags, port=self.ports[index])
        node.address = self.peer(index)
        return node

    def flags(self, index):
        return ["--peers", self.peer(index - 1)] if index else ["--bootstrap"]

    def recreate(self, flags=None):
        self.processes.end_all()
        self.generation += 1
        self.nodes = [self.start(index, *(flags or self.flags)(index)) for index in range(3)]
        return [node.wait_until_running() for node in self.nodes]

    def await_addresses(self):
        def are_recorded(node):
            return {member.address for member in node.status().members} == {node.address for node in self.nodes}

        wait_for("all members have the new addresses", lambda: all(map(are_recorded, self.nodes)))


def test_a_workflow_ends_after_all_have_moved_and_a_copy_stays_refused(processes):
    services = Services(processes)
    Player(services.nodes[0].channel, "order").start()
    processes.end_all()
    shutil.copytree(processes.directory / "data2", processes.directory / "copy")

    nodes = services.recreate()
    services.await_addresses()
    worker = Player(nodes[2].channel, "order", first_request=100)
    worker.complete(worker.task(), command("complete_workflow_execution", result=payloads("shipped")))
    assert Player(nodes[1].channel, "order").describe().workflow_execution_info.HasField("close_time")

    copy = processes.node("--data-dir", "copy", "--peers", nodes[0].address)
    assert copy.wait() == 1 and "is a copy of the data directory of node" in copy.err.text
    assert "Press Ctrl+C" not in copy.out.text


def test_nodes_without_peers_say_what_they_need(processes):
    services = Services(processes)
    put(services.nodes[0], "color", "green")
    first, second, _ = services.recreate(flags=lambda _: [])
    wait_for("the advice", lambda: "new addresses in --peers" in processes.run("status", "--address", first.address)[1])

    first.end()
    services.nodes[0] = services.start(0, "--peers", f"{second.address},{services.nodes[2].address}").wait_until_running()
    services.await_addresses()
    assert get(second, "color").value == b"green"


def test_the_advice_after_a_second_bootstrap_keeps_the_data(processes):
    services = Services(processes)
    put(services.nodes[0], "color", "green")
    processes.end_all()
    services.generation += 1
    stray = services.start(0, "--bootstrap", data="lost").wait_until_running()
    refused = services.start(1, *services.flags(1))
    assert refused.wait() == 1
    advice = refused.err.text.split("•")[1:]
    assert advice[0].strip().startswith("Keep this directory") and "stop that peer" in advice[1] and "empty" not in refused.err.text

    stray.end()
    second, third = (services.start(index, *services.flags(index)).wait_until_running() for index in (1, 2))
    first = services.start(0, "--peers", second.address, data="new").wait_until_running()
    succeed(processes, "cluster", "replace", 1, first.status().node_id, "--address", third.address)
    services.nodes = [first, second, third]
    services.await_addresses()
    wait_for("the refused node serves again", lambda: processes.run("variable", "get", "color", "--address", second.address)[0] == 0)
    assert get(first, "color").value == b"green"


def found_first_under_another_name(processes):
    """As in a compose file, the others name the first node by another address than the one that it advertises."""
    port = free_port()
    name = f"127.0.0.1:{port}"

    def start_first(host, data):
        return processes.node("--address", f"0.0.0.0:{port}", "--advertise-address", f"{host}:{port}", "--bootstrap", "--data-dir", data, port=port)

    first = start_first("127.0.7.1", "data0").wait_until_running()
    others = [processes.node("--peers", name, "--data-dir", f"data{index}").wait_until_running() for index in (1, 2)]
    wait_for_voters(others[0], 3)
    put(others[0], "color", "green")
    wait_for("both know their peer", lambda: all((processes.directory / f"data{index}" / "founding").exists() for index in (1, 2)))
    first.end()
    return name, others, start_first


def test_members_keep_a_first_node_without_its_data_from_founding(processes):
    name, others, start_first = found_first_under_another_name(processes)
    # Nobody resolves this name, because the node never serves.
    lost = start_first("new-container.invalid", "lost")
    assert lost.wait() == 1 and "would begin a second cluster" in lost.err.text and f"its node 1 at {name}" in lost.err.text
    assert "Press Ctrl+C" not in lost.out.text

    for node in others:
        node.end()
    again = start_first("new-container.invalid", "lost")
    assert again.wait() == 1 and "would begin a second cluster" in again.err.text

    others = [processes.node("--data-dir", f"data{index + 1}", port=node.port).wait_until_running() for index, node in enumerate(others)]
    back = processes.node("--peers", others[0].address, "--data-dir", "lost").wait_until_running()
    assert get(back, "color").value == b"green"


def test_members_that_start_later_stop_the_second_cluster_and_serve(processes):
    name, others, start_first = found_first_under_another_name(processes)
    for node in others:
        node.end()
    stray = start_first("127.0.8.1", "lost").wait_until_running()
    second = processes.node("--peers", name, "--data-dir", "data1", port=others[0].port).wait_until_running()
    assert stray.wait() == 1 and "has begun a second cluster" in stray.err.text
    processes.node("--peers", name, "--data-dir", "data2", port=others[1].port).wait_until_running()
    assert get(second, "color").value == b"green"
