"""Nodes and commands whose every DNS lookup takes longer than an attempt to connect may."""

import os
import shutil
import signal
import socket
import struct
import subprocess
import threading

import pytest

from support.nodes import PATIENCE, free_port, wait_for, wait_for_voters

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="a name server of its own for a process takes root")


class NameServer:
    """Answers 127.0.0.1 for every name, after `seconds`."""

    def __init__(self, folder):
        self.seconds = 0
        # The C library knows only port 53, so each test process takes another loopback address.
        host = f"127.53.{os.getpid() >> 8 & 255}.{os.getpid() & 255}"
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind((host, 53))
        (folder / "resolv.conf").write_text(f"nameserver {host}\noptions timeout:30 attempts:1\n")
        self.prefix = ("unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/resolv.conf && exec "$@"', str(folder / "resolv.conf"))
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self):
        while query := (received := self.socket.recvfrom(512))[0]:
            end = query.index(0, 12) + 5
            is_ipv4 = query[end - 3] == 1
            record = struct.pack("!HHHIH", 0xC00C, 1, 1, 30, 4) + socket.inet_aton("127.0.0.1") if is_ipv4 else b""
            answer = query[:2] + struct.pack("!5H", 0x8180, 1, is_ipv4, 0, 0) + query[12:end] + record
            timer = threading.Timer(self.seconds, self.socket.sendto, (answer, received[1]))
            timer.daemon = True
            timer.start()


def test_a_slow_name_server_only_delays(processes, tmp_path_factory):
    names = NameServer(tmp_path_factory.mktemp("names"))

    def start(folder, port, *flags):
        own = ("--advertise-address", f"node{port}.invalid:{port}", "--data-dir", folder)
        return processes.node(*own, *flags, port=port, prefix=names.prefix)

    def run(*words, at=None):
        command = [*names.prefix, processes.program, *words, "--address", at or peer]
        return subprocess.run(command, check=False, capture_output=True, text=True, timeout=PATIENCE)

    first = start("first", free_port(), "--bootstrap").wait_until_running()
    peer = f"node{first.port}.invalid:{first.port}"
    second = start("second", free_port(), "--peers", peer).wait_until_running()
    third = start("third", free_port(), "--peers", peer).wait_until_running()
    wait_for_voters(first, 3)
    for node in (second, third):
        node.send(signal.SIGTERM)
        assert node.wait() == 0
    shutil.copytree(processes.directory / "third", processes.directory / "copy")
    start("third", third.port).wait_until_running()
    assert run("variable", "put", "color", "red", "--timeout", "2m").returncode == 0

    # A restarted node and a new one have no last address of any name.
    names.seconds = 5.5
    second, copy, new = start("second", second.port), start("copy", free_port()), start("new", free_port(), "--peers", peer)
    impatient = run("variable", "get", "color", "--timeout", "3s")
    assert impatient.returncode == 4 and f"the DNS lookup of node{first.port}.invalid is slow" in impatient.stderr, impatient.stderr
    assert run("variable", "get", "color", "--timeout", "2m").stdout == "red\n"
    for node in (second, new):
        node.wait_until_running()
        # The command has no time to look up the name of the leader.
        wait_for("it writes", lambda node=node: run("variable", "put", "color", "green", "--timeout", "5s", at=node.address).returncode == 0)
        assert "a DNS lookup was slow" in node.err.text
    assert copy.wait() == 1 and "Press Ctrl+C" not in copy.out.text, copy.out.text
