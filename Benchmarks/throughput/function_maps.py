"""`make bench NAME=map`: the time of `ctx.map` grows in proportion to its items, and its worker stays small."""

import argparse
import pathlib
import subprocess
import sys
from functools import partial

from harness.measure import PROGRAMS, ROOT, add_rows, cpu_seconds, isolate, print_circumstances, resident_kibibytes, table
from harness.nodes import Failed, Node, require_disk

from throughput.sdk_workers import SOURCES
from throughput.workflows import run_rows

# The interpreter and our program.
LANGUAGES = {
    "python": (["env", f"PYTHONPATH={ROOT / 'SDKs/Python'}", sys.executable], "function_map.py"),
    "typescript": (["env", f"NODE_PATH={ROOT / '.build/node_modules'}", "node"], "function_map.js"),
}
COUNTS = 20_000, 200_000
LIMIT = 100
RATIO_MAX = 12
WORKER_MEBIBYTES_MAX = 300


def measure(language: str, count: int, folder: pathlib.Path) -> tuple[float, float, float, float]:
    """The seconds, those of the worker's and the server's processors, and the worker's peak in MiB."""
    interpreter, program = LANGUAGES[language]
    with Node(PROGRAMS / "raftoral", folder / f"node-{count}", "--bootstrap", "--no-busy-wait") as node:
        command = [*interpreter, str(SOURCES / program), node.address, str(count), str(LIMIT)]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as worker:
            try:
                if not worker.stdout or not (line := worker.stdout.readline()):
                    raise Failed(f"the worker has ended without the results of {count} items")
                peak = resident_kibibytes(worker.pid, "VmHWM") / 1024
                return float(line), cpu_seconds(worker.pid), cpu_seconds(node.process.pid), peak
            finally:
                worker.kill()


def compare(scale: float, language: str, folder: pathlib.Path) -> None:
    require_disk(folder, 4)
    counts = [round(scale * count) for count in COUNTS]
    few, many = (measure(language, count, folder) for count in counts)
    ratios = tuple(large / small for small, large in zip(few, many, strict=True))
    rows = [[name, *(f"{one:.1f}" for one in row)] for name, row in zip([*counts, "ratio"], [few, many, ratios], strict=True)]
    table(["items", "s", "worker CPU s", "server CPU s", "worker MiB"], rows)
    if ratios[0] > RATIO_MAX or many[-1] >= WORKER_MEBIBYTES_MAX:
        raise Failed(f"10 times the items may take {RATIO_MAX} times as long, in under {WORKER_MEBIBYTES_MAX} MiB")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add_rows(parser, LANGUAGES)
    parser.add_argument("--scale", type=float, default=1, help="multiplies the numbers of items")
    arguments = parser.parse_args()
    isolate()
    print_circumstances(f"Maps of a function with one step, {LIMIT} items at a time")
    return run_rows(arguments.rows, partial(compare, arguments.scale))


if __name__ == "__main__":
    sys.exit(main())
