"""The programs that are callers and workers, and the measurement of one job.

A program takes MODE ADDRESS QUEUE, connects, prints `ready`, and reads a job from each line, as JSON with the fields of `Job` in
feature_load.py. It warms up, prints `begin`, and waits for an empty line. Then its callers repeat the operation for the job's
seconds, and check every result. It prints `end COUNT P50 P99 MAX`, with times in milliseconds.
"""

import dataclasses
import json
import pathlib
import shutil
import subprocess
import sys
import threading
import time
import uuid
from typing import Any

from harness.measure import PROGRAMS, ROOT, cpu_seconds, field
from harness.nodes import Failed
from throughput.sdk_workers import PATIENCE_SECONDS, SOURCES, figures_of, read_until
from throughput.workflow_servers import Running
from throughput.workflows import Figures

from features.rows import BLOCKING, DBOS, PYTHON, SWIFT, TYPESCRIPT


def unpack_release(version: str, packages: pathlib.Path) -> None:
    for suffix, form in ("whl", "zip"), ("tgz", "gztar"):
        pattern = f"Tests/Releases/*/raftoral-{version}*.{suffix}"
        if len(found := list(ROOT.glob(pattern))) != 1:
            sys.exit(f"{len(found)} files match {pattern}: name one release that has SDKs, such as 0.6.0")
        shutil.unpack_archive(found[0], packages / suffix, form)
    (packages / "tgz/package").rename(packages / "tgz/raftoral")


def commands_of(interface: str, packages: pathlib.Path | None, server: pathlib.Path) -> list[list[object]]:
    """The last one has the callers, and is also the worker if it is the only one. `packages` has the SDKs of a release."""
    wheel, modules = (packages / "whl", packages / "tgz") if packages else (ROOT / "SDKs/Python", ROOT / ".build/node_modules")
    python: list[object] = ["env", f"PYTHONPATH={wheel}", sys.executable]
    worker = [*python, SOURCES / "feature_app.py", PYTHON]
    commands: dict[str, list[list[object]]] = {
        PYTHON: [worker],
        BLOCKING: [worker, [*python, SOURCES / "feature_app.py", BLOCKING]],
        TYPESCRIPT: [["env", f"NODE_PATH={modules}", "node", SOURCES / "feature_app.js", TYPESCRIPT]],
        SWIFT: [[PROGRAMS / "function-steps", SWIFT]],
        DBOS: [[*python, SOURCES / "feature_dbos.py", DBOS]],
    }
    return commands.get(interface, [worker, ["env", f"RAFTORAL={server}", *python, SOURCES / "feature_tools.py", interface]])


@dataclasses.dataclass
class System:
    """Its programs stay for a whole round. After a failure they start again, on a queue without the failed job's runs."""

    commands: list[list[object]]
    running: Running
    processes: list[subprocess.Popen[str]] = dataclasses.field(default_factory=list)

    def kill(self) -> None:
        for process in self.processes:
            process.kill()

    def close(self) -> None:
        self.kill()
        for process in self.processes:
            process.communicate()
        self.processes.clear()

    def start(self) -> None:
        queue = f"features-{uuid.uuid4().hex[:8]}"
        for command in self.commands:
            words = [*map(str, command), self.running.address, queue]
            self.processes.append(subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))

    def clocks(self) -> tuple[float, float]:
        """Processor seconds of the programs and of the servers."""
        own = sum(cpu_seconds(process.pid) for process in self.processes)
        if self.running.node:
            # A count waits until the state store has all changes, so their cost goes to the job that has made them.
            self.running.node.call("CountWorkflowExecutions", field(2, b"WorkflowType = 'none'"))
        return own, sum(map(cpu_seconds, self.running.pids))

    def ask(self, line: str, answer: str) -> list[float]:
        print(line, file=self.processes[-1].stdin, flush=True)
        return read_until(self.processes[-1], answer)

    def measure(self, job: dict[str, Any]) -> Figures:
        if is_new := not self.processes:
            self.start()
        deadline = threading.Timer(job["seconds"] + PATIENCE_SECONDS, self.kill)
        deadline.start()
        try:
            for process in self.processes if is_new else ():
                read_until(process, "ready")
            self.ask(json.dumps(job), "begin")
            before, began = self.clocks(), time.monotonic()
            printed = self.ask("", "end")
            wall = time.monotonic() - began
            own, server = (after - earlier for after, earlier in zip(self.clocks(), before))
        except (Failed, BrokenPipeError) as error:
            self.close()
            raise Failed(error) from error
        finally:
            deadline.cancel()
        return figures_of(printed, wall, own, server)
