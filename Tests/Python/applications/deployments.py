"""Runs a copy of an application by its Procfile, and takes it through kills, outages and deploys."""

import contextlib
import os
import re
import shutil
import signal
import socket
import sys
from pathlib import Path

import httpx

from functions.sites import node_command
from support.nodes import PATIENCE, Program, free_port, wait_for
from support.reference_data import REPOSITORY

APPLICATIONS = REPOSITORY / "Examples/Applications"


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Deployment(contextlib.ExitStack):
    """`name` is a folder of Examples/Applications, or the path of another one."""

    def __init__(self, processes, name, variables):
        super().__init__()
        self.processes, self.name, self.running, self.server = processes, Path(name).name, {}, None
        self.port, self.server_port = free_port(), free_port()
        self.address, self.url = f"127.0.0.1:{self.server_port}", f"http://127.0.0.1:{self.port}"
        root = processes.directory / f"deployment-{self.port}"
        self.folder, self.data = root / "Examples/Applications" / self.name, root / "data"
        shutil.copytree(APPLICATIONS / name, self.folder, ignore=shutil.ignore_patterns("raftoral-data", "__pycache__"))
        self.data.mkdir()
        # Paths in a tsconfig.json lead there.
        for shared in "SDKs", ".build":
            (root / shared).symlink_to(REPOSITORY / shared)
        if (self.folder / "tsconfig.json").exists():
            node_command()
        self.commands = dict(re.findall(r"^(\w+): *(.+)", (self.folder / "Procfile").read_text(), re.MULTILINE))
        self.own_variables = variables
        self.variables = {
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "PYTHONPATH": REPOSITORY / "SDKs/Python",
            "PYTHONUNBUFFERED": 1,
            "NODE_PATH": REPOSITORY / ".build/node_modules",
            "RAFTORAL_ADDRESS": self.address,
            "PORT": self.port,
            "DATA": self.data,
            **variables,
        }
        # No connection is kept, because the next request may go to another process.
        limits = httpx.Limits(max_keepalive_connections=0)
        self.http = self.enter_context(httpx.Client(base_url=self.url, timeout=PATIENCE, limits=limits, trust_env=False))

    def _launch(self, command, variables):
        assignments = [f"{name}={value}" for name, value in variables.items()]
        program = Program(["setsid", "env", "PYTHONDONTWRITEBYTECODE=1", *assignments, *map(str, command)], self.folder)
        self.callback(lambda: print(f"── {command[-1]}\n{program.out.text[-2000:]}{program.err.text[-4000:]}"))
        self.callback(self._kill_group, program)
        return program

    @staticmethod
    def _kill_group(program):
        if program.is_running:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(program.process.pid, signal.SIGKILL)
        program.end()

    def _await_web(self, program):
        wait_for("the application listens", lambda: is_listening(self.port) or not program.is_running)
        assert program.is_running, program.err.text

    def run(self, command):
        """Runs a line of shell in the application's folder, and returns its output."""
        program = self._launch(["sh", "-c", command], self.variables)
        assert program.wait() == 0, program.out.text + program.err.text
        return program.out.text

    def start_server(self):
        flags = "--no-busy-wait", "--port", self.server_port, "--data-dir", self.data / "cluster"
        self.server = server = self.processes.launch("dev", *flags)
        wait_for("the server runs", lambda: "Press Ctrl+C" in server.out.text or not server.is_running)
        assert server.is_running, server.err.text

    def up(self, *names):
        """Starts the server, runs `release`, and starts these processes, or all."""
        self.start_server()
        self.run(self.commands.get("release", ":"))
        self.start(*(names or [name for name in self.commands if name != "release"]))
        return self

    def start(self, *names):
        """A name such as `worker.2` starts a further process of its kind."""
        for name in names:
            self.running[name] = self._launch(["sh", "-c", f"exec {self.commands[name.partition('.')[0]]}"], self.variables)
        if "web" in names:
            self._await_web(self.running["web"])

    def kill(self, *names):
        """With SIGKILL, also for their children."""
        for name in names:
            self._kill_group(self.running.pop(name))

    def stop(self, *names):
        for name in names:
            self.running[name].send(signal.SIGTERM)
        for name in names:
            # Uvicorn raises the signal again after its shutdown.
            assert self.running.pop(name).wait() in (0, -signal.SIGTERM), name

    @contextlib.contextmanager
    def outage(self):
        """Kills the server, and starts it again with its data after the block."""
        self.server.end()
        yield
        self.start_server()

    def edit(self, file, old, new):
        text = (self.folder / file).read_text()
        assert text.count(old) == 1, f"{file} has {old!r} {text.count(old)} times"
        (self.folder / file).write_text(text.replace(old, new))

    def deploy(self, *names):
        """Replaces these processes, or all that run, by ones with the edited code."""
        names = names or [name for name, program in self.running.items() if program.is_running]
        self.stop(*names)
        self.run(self.commands.get("release", ":"))
        self.start(*names)

    def command(self, *words):
        """Runs the program `raftoral` against the server."""
        code, out, error = self.processes.run(*words, "--address", self.address)
        assert code == 0, out + error
        return out

    @contextlib.contextmanager
    def one_command(self):
        """Starts the original as its README says, instead of `up`. The tests' environment must meet its requirements."""
        flags = "--port", self.port, "--server-port", self.server_port, "--data", self.data
        variables = {"RAFTORAL": self.processes.program, "PIP_NO_INDEX": 1, **self.own_variables}
        program = self._launch([sys.executable, APPLICATIONS / "run.py", *flags, self.name], variables)
        try:
            wait_for("the command is ready", lambda: "Press Ctrl+C to stop" in program.out.text or not program.is_running)
            assert program.is_running, program.err.text
            if "web" in self.commands:
                self._await_web(program)
            yield program
        finally:
            program.send(signal.SIGINT)
            code = program.wait()
        assert code == 0 and not is_listening(self.port) and not is_listening(self.server_port)
