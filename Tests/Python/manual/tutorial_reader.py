"""Follows a tutorial of the manual block by block, as a reader would. Only the port differs.

- A block below the name of an example is saved as a file, and a `diff` block edits such a file.
- An `sh` block starts a program in its own terminal, after Ctrl+C if it is running there.
- A `console` block has commands, each with its whole output or with none. `…` stands for any text.
- A `bash` block installs Raftoral, and is left to the tests of the packages.
"""

import os
import pathlib
import re
import signal
import subprocess
import sys
import time

from support.nodes import PATIENCE, Program, free_port, wait_for

BLOCK = re.compile(r"^(?:<!-- Examples/\S+/(\S+) -->\n)?```(\w+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
# These commands only read, so a reader repeats them until the worker has caught up.
OBSERVES = re.compile(r"raftoral (status|workflow (describe|list|count))\b")
VARYING = re.compile(
    r"[0-9a-f]{8}-[0-9a-f-]{27}|\d{4}-\d\d-\d\d|\d\d:\d\d:[\d.]+|(?:\b[\d.]+ ?(?:ms|[smhd])\b ?)+|(?:attempt|event) \d+"
)


def matches(shown, printed):
    """Run ids, times, attempts and the widths of columns may differ."""
    shown, printed = (" ".join(VARYING.sub(" # ", text).split()) for text in (shown, printed))
    return re.fullmatch(".*".join(re.escape(part.strip()) for part in shown.split("…")), printed)


class Reader:
    def __init__(self, processes):
        self.processes, self.address = processes, f"127.0.0.1:{free_port()}"
        self.files, self.terminals, self.commands = [], {}, []
        path = f"{processes.program.parent}:{pathlib.Path(sys.executable).parent}:{os.environ['PATH']}"
        # A test run in the background inherits an ignored SIGINT.
        self.shell = ["env", "--default-signal=INT", f"PATH={path}", f"RAFTORAL_ADDRESS={self.address}", "sh", "-c"]

    def follow(self, text):
        actions = {"diff": self.edit, "sh": self.start, "console": self.converse, "bash": lambda _: None}
        for name, language, block in BLOCK.findall(text.replace("127.0.0.1:7233", self.address)):
            if name:
                assert f"as `{name}`" in " ".join(text.split()), f"the tutorial does not say to save {name}"
                self.files.append(self.processes.directory / name)
                self.files[-1].write_text(block)
            else:
                actions[language](block)

    def edit(self, diff):
        old, new = ("".join(line[1:] for line in diff.splitlines(keepends=True) if line[0] != sign) for sign in "+-")
        (file,) = [file for file in self.files if file.read_text().count(old) == 1]
        file.write_text(file.read_text().replace(old, new))

    def start(self, command):
        if running := self.terminals.get(command):
            running.send(signal.SIGINT)
            assert running.wait() == 0, running.err.text
        program = self.terminals[command] = Program([*self.shell, f"exec {command}"], self.processes.directory)
        self.processes.started.append(program)
        wait_for(command, lambda: "Ctrl+C" in program.out.text + program.err.text or not program.is_running)
        assert program.is_running, program.out.text + program.err.text

    def converse(self, block):
        for exchange in re.split(r"^\$ ", block, flags=re.MULTILINE)[1:]:
            command, _, shown = exchange.partition("\n")
            self.commands.append(command)
            deadline = time.monotonic() + PATIENCE
            while not matches(shown or "…", printed := self.enter(command)):
                assert OBSERVES.match(command) and time.monotonic() < deadline, f"$ {command}\n{printed}\nis not\n{shown}"
                time.sleep(0.2)

    def enter(self, command):
        # Installing and compiling an SDK takes minutes.
        timeout = PATIENCE if command.startswith("raftoral") else 10 * PATIENCE
        done = subprocess.run(
            [*self.shell, f"exec {command}"], cwd=self.processes.directory, stdin=subprocess.DEVNULL, capture_output=True,
            text=True, check=False, timeout=timeout)
        assert done.returncode in ((0, 1) if command == "raftoral status" else (0,)), f"$ {command}\n{done.stdout}{done.stderr}"
        return done.stdout
