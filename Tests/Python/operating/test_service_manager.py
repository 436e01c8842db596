"""What a node reports to systemd under `Type=notify`. test_client_port.py tests the watchdog."""

import contextlib
import socket
import urllib.request
import uuid

from support.nodes import PATIENCE, free_port, wait_for, wait_for_voters


class Unit:
    def __init__(self, processes, port, ports, stack):
        self.processes, self.port, self.stack, self.admin = processes, port, stack, f"127.0.0.1:{free_port()}"
        self.flags = ["--bootstrap-expect", 3, "--peers", ",".join(f"127.0.0.1:{each}" for each in ports)]

    def start(self):
        """As `systemctl start`. Returns the status at its end."""
        name = str(uuid.uuid4())
        self.socket = self.stack.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        self.socket.bind(f"\0{name}")
        self.socket.settimeout(PATIENCE)
        self.node = self.processes.node(
            *self.flags, "--admin-address", self.admin, port=self.port, prefix=["env", f"NOTIFY_SOCKET=@{name}"])
        return list(iter(self.receive, "READY=1"))[-1]

    def receive(self):
        return self.socket.recv(4096).decode()


def test_units_start_and_restart_one_after_the_other(processes):
    ports = [free_port() for _ in range(3)]
    with contextlib.ExitStack() as stack:
        units = [Unit(processes, port, ports, stack) for port in ports]
        first = units[0]
        assert first.start().startswith("STATUS=Waiting")
        for unit in units[1:]:
            unit.start()
        wait_for("the status follows the node", lambda: first.receive() == "STATUS=Ready")
        for unit in units:
            wait_for_voters(unit.node.wait_until_running(), 3)

        first.node.end()
        assert first.start() == "STATUS=Ready"
        assert urllib.request.urlopen(f"http://{first.admin}/startupz", timeout=PATIENCE).status == 200

        for unit in units:
            unit.node.end()
        assert first.start() == "STATUS=Not ready: group 0 has no leader; group 1 has no leader"
