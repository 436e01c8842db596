"""`make bench NAME=import`: exports 100,000 workflows with one activity from a node, and imports them into another one. Exits with 1
if a history differs. At full scale it also does if the import has less than half the rate of workflows, or its memory grows."""

from __future__ import annotations

import argparse
import hashlib
import json
import pathlib
import subprocess
import sys
import tempfile
import time
from contextlib import suppress

from harness.measure import PROGRAMS, ROOT, cpu_seconds, isolate, print_circumstances, resident_kibibytes, table
from harness.nodes import Failed, Grown, Node, build_grow, require_disk
from harness.temporal_load import build_load, load

RUN_COUNT = 100_000
RATIO_MIN = 0.5
# The factor by which the peak of memory may grow when the runs double.
GROWTH_MAX = 1.25
# The budget of the importing node. Half of the runs must fill its cache, which would otherwise count as growth.
MEBIBYTES = 256
PROGRAM = PROGRAMS / "raftoral"


def transfer(node: Node, count: int, *words: object) -> dict[str, float]:
    began, cpu, peak = time.monotonic(), cpu_seconds(node.process.pid), 0
    command = list(map(str, [PROGRAM, *words, "--address", node.address, "--output", "json"]))
    with tempfile.TemporaryFile("w+") as out, subprocess.Popen(command, stdout=out) as process:
        while process.poll() is None:
            # A process that has just ended has no memory.
            with suppress(AssertionError, OSError):
                peak = resident_kibibytes(process.pid, "VmHWM")
            time.sleep(0.02)
        out.seek(0)
        text = out.read()
    if process.returncode != 0 or json.loads(text)["ended"] != count:
        raise Failed(f"{' '.join(command)} has not handled {count} runs:\n{text[:2000]}")
    return {
        "runs/s": count / (time.monotonic() - began),
        "node's µs a run": (cpu_seconds(node.process.pid) - cpu) * 1e6 / count,
        "command MiB": peak / 1024,
        "node MiB": node.peak_mebibytes,
    }


def digest(path: pathlib.Path) -> int:
    """Of the ids and the histories, in any order."""
    with path.open("rb") as lines:
        runs = (line for line in lines if line.startswith(b'{"workflowId"'))
        parts = (line[: line.index(b',"workflowType"')] + line[line.index(b',"history":{"events"') :] for line in runs)
        return sum(int.from_bytes(hashlib.sha256(part).digest(), "big") for part in parts)


def measure(folder: pathlib.Path, scale: float) -> bool:
    require_disk(folder, round(4 * scale))
    grow, half = build_grow(folder), max(1, round(RUN_COUNT * scale / 2))
    files = {count: folder / f"{count}.jsonl" for count in (half, 2 * half)}
    rows = {}
    with Node(PROGRAM, folder / "source", "--bootstrap") as node:
        for count, file in files.items():
            # The payloads are about as small as those of the workflows whose rate is measured.
            Grown(grow, node, "ended", half, "-a", 1, "-b", 16, "-o", count - half)
            rows["export", count] = transfer(node, count, "export", "--out", file)
    with Node(PROGRAM, folder / "peer", "--bootstrap") as node:
        rate = load(build_load(folder), node.address, [node.process.pid], max(1, 15 * scale), 1)["rate"]
    for count, file in files.items():
        with Node(PROGRAM, folder / "target", "--bootstrap", "--memory", f"{MEBIBYTES}MiB") as node:
            rows["import", count] = transfer(node, count, "import", "--from", file)
            transfer(node, count, "export", "--out", folder / "again.jsonl")
        if digest(folder / "again.jsonl") != digest(file):
            raise Failed(f"the histories of {count} runs differ after export and import")
        (folder / "again.jsonl").unlink()

    few, many = rows["import", half], rows["import", 2 * half]
    table(["", "runs", *many], [[step, f"{count:,}", *(f"{value:,.0f}" for value in row.values())] for (step, count), row in rows.items()])
    ratio, growth = many["runs/s"] / rate, max(many[key] / few[key] for key in ("command MiB", "node MiB"))
    print(f"A node completes {rate:,.0f} workflows/s. The import has {ratio:.2f} times that rate (at least {RATIO_MIN}).")
    print(f"Twice the runs take {growth:.2f} times the memory (at most {GROWTH_MAX}). The histories are the same.")
    return scale < 1 or (ratio >= RATIO_MIN and growth <= GROWTH_MAX and many["node MiB"] <= MEBIBYTES)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--scale", type=float, default=1, help="multiplies the number of runs")
    scale = parser.parse_args().scale
    if not 0.001 <= scale <= 100:
        parser.error("the scale is from 0.001 to 100")
    isolate()
    print_circumstances(f"Export and import at scale {scale:g}")
    (ROOT / ".build").mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="import-", dir=ROOT / ".build") as folder:
        try:
            return not measure(pathlib.Path(folder), scale)
        except (Failed, AssertionError) as error:
            sys.exit(f"the benchmark has failed: {error}")


if __name__ == "__main__":
    sys.exit(main())
