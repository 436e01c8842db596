"""The process of grpc-echo-server, with its counters and its memory."""

import os
import re
import subprocess
import time
from pathlib import Path

import grpc

from support.http2_frames import Peer
from support.nodes import PATIENCE

FLOODS_TOTAL = "raftoral_wire_floods_total"


def memory_mib(process):
    text = Path(f"/proc/{process.pid}/status").read_text()
    return int(re.search(r"VmRSS:\s+(\d+)", text).group(1)) / 1024


class Server:
    """grpc-echo-server, and a caller who behaves."""

    def __init__(self, milliseconds=None):
        program = Path(os.environ["RAFTORAL"]).with_name("grpc-echo-server")
        self.is_impatient = milliseconds is not None
        arguments = ["0"] + ([str(milliseconds)] if milliseconds else [])
        self.process = subprocess.Popen([program, *arguments], stdout=subprocess.PIPE, text=True)
        self.port = int(self.process.stdout.readline())
        self.channel = grpc.insecure_channel(f"127.0.0.1:{self.port}", options=[("grpc.use_local_subchannel_pool", 1)])
        self.unary = self.channel.unary_unary("/echo.Echo/Unary", lambda m: m, lambda m: m)
        self.counters = self.channel.unary_unary("/echo.Echo/Counters", lambda m: m, lambda m: m)
        self.call()

    def call(self):
        """With time limits of a second, a busy machine may lose the connection of the best caller, who calls again."""
        deadline = time.monotonic() + PATIENCE
        while True:
            try:
                assert self.unary(b"well-behaved", timeout=PATIENCE, wait_for_ready=True) == b"well-behaved"
                return
            except grpc.RpcError as error:
                if not self.is_impatient or error.code() != grpc.StatusCode.UNAVAILABLE or time.monotonic() > deadline:
                    raise

    def counted(self, *names):
        """The sum of some metrics, over their labels. `name!CODE`: only what ended with another status than CODE."""
        text = self.counters(b"", timeout=PATIENCE, wait_for_ready=True).decode()
        total = 0.0
        for line in text.splitlines():
            series, _, value = line.rpartition(" ")
            for name in names:
                name, _, code = name.partition("!")
                if series.partition("{")[0] == name and not (code and f'code="{code}"' in series):
                    total += float(value)
        return total

    @property
    def memory_mib(self):
        return memory_mib(self.process)

    def peer(self, **options):
        return Peer(self.port, PATIENCE, **options)

    def end(self):
        self.channel.close()
        self.process.kill()
        self.process.wait()
