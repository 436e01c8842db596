"""Workers that outlive their servers, so that a round pays neither for imports nor for the warm-up of a JIT compiler.

A program of sdk_workers.py that gets only its MODE reads one job from each line: ADDRESS STEPS AT_ONCE SECONDS WARM_UP SHAPE.
After `begin` and after `end` it waits for an empty line, while its clocks are read. It prints `idle` once it has disconnected.
Durable functions, DBOS and Temporal's Python SDK can do this. The last has only the shape `sequence`.
For the writes of objects, SHAPE is the number of keys.
"""

import dataclasses
import subprocess
import threading
import time

from harness.measure import cpu_seconds
from harness.nodes import Failed

from throughput.sdk_workers import PATIENCE_SECONDS, figures_of, read_until
from throughput.workflow_servers import Running

FIRST_WARM_UP_SECONDS_MAX = 5
# On each new server. Every caller completes at least one run, however long that takes.
WARM_UP_SECONDS = 0.2


@dataclasses.dataclass(frozen=True)
class Work:
    shape: str
    step_count: int
    at_once: int


class ResidentWorker:
    def __init__(self, command: list[object]) -> None:
        self.process = subprocess.Popen(list(map(str, command)), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.is_warm = False

    def close(self) -> None:
        self.process.kill()
        self.process.communicate()

    def ask(self, answer: str, *words: object) -> list[float]:
        try:
            print(*words, file=self.process.stdin, flush=True)
        except BrokenPipeError as error:
            raise Failed(f"{self.process.args!r} has ended before printing '{answer}'") from error
        return read_until(self.process, answer)

    def measure(self, running: Running, work: Work, seconds: float) -> dict[str, float]:
        def clocks() -> tuple[float, float]:
            return cpu_seconds(self.process.pid), sum(map(cpu_seconds, running.pids))

        warm_up = WARM_UP_SECONDS if self.is_warm else min(3 * seconds, FIRST_WARM_UP_SECONDS_MAX)
        self.is_warm = True
        deadline = threading.Timer(seconds + PATIENCE_SECONDS, self.process.kill)
        deadline.start()
        try:
            self.ask("begin", running.address, work.step_count, work.at_once, seconds, warm_up, work.shape)
            before, began = clocks(), time.monotonic()
            printed = self.ask("end")
            wall = time.monotonic() - began
            own, server = (after - earlier for after, earlier in zip(clocks(), before))
            self.ask("idle")
        finally:
            deadline.cancel()
        return figures_of(printed, wall, own, server)
