"""`make bench NAME=instructions`: the instructions of all threads of one node for each operation, as callgrind counts them.
They include the write to the state store, and leave out the kernel. Exits with 1 if a count is 2 % above that in counts.json."""

import argparse
import contextlib
import json
import pathlib
import re
import struct
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from harness.measure import PROGRAMS, add_rows, isolate, table
from harness.nodes import Node, run
from harness.temporal_load import make_jwt

from instructions import workloads
from instructions.lockstep import Lockstep

HERE = pathlib.Path(__file__).parent
STORED_COUNTS = HERE / "counts.json"
RISE_PERCENT_MAX = 2


@dataclass(frozen=True)
class Row:
    operation: str
    wave: Callable[[Lockstep], int]
    wave_count: int
    has_jwt: bool = False


ROWS = {
    "swift": Row("a Swift step in a node", workloads.swift, 4),
    "function": Row("a function of 10 steps", partial(workloads.function, step_count=10), 4),
    "short": Row("a function of 1 step", partial(workloads.function, step_count=1), 10),
    "temporal": Row("a Temporal workflow of 1 activity", workloads.temporal, 8),
    "jwt": Row("the same, with a JWT on every call", workloads.temporal, 8, has_jwt=True),
}


def count(row: Row, folder: pathlib.Path, profile: pathlib.Path) -> int:
    """Returns the instructions for one operation, and leaves callgrind's profile of the measured waves in `profile`."""
    program, library, since, output = (folder / name for name in ("raftoral", "slow_clock.so", "since", "callgrind"))
    # Debian's valgrind cannot read this compiler's debug information.
    run("strip", "--strip-debug", "-o", program, PROGRAMS / "raftoral")
    run("cc", "-O2", "-shared", "-fPIC", "-o", library, HERE / "slow_clock.c")
    since.write_bytes(bytes(8))
    token, flags = "", ["--bootstrap", "--no-busy-wait"]
    if row.has_jwt:
        token = make_jwt(folder / "keys.json")
        flags += ["--jwks-file", str(folder / "keys.json"), "--oidc-issuer", "bench", "--oidc-audience", "bench"]
    valgrind = ["env", f"SLOW_SINCE={since}", f"LD_PRELOAD={library}", "valgrind", "--tool=callgrind", "--demangle=no"]
    valgrind += ["--instr-atstart=no", f"--callgrind-out-file={output}"]
    with Node(program, folder / "node", *flags, under=valgrind) as node, contextlib.closing(Lockstep(node.address, token)) as link:
        # The node has mapped the file, so it must not be truncated.
        with since.open("r+b") as file:
            file.write(struct.pack("q", time.monotonic_ns()))
        # The first wave fills caches, and prepares the store's statements.
        row.wave(link)
        workloads.flush_store(link)
        run("callgrind_control", "--instr=on", node.process.pid)
        operation_count = sum(row.wave(link) for _ in range(row.wave_count))
        workloads.flush_store(link)
        run("callgrind_control", "--dump", node.process.pid)
    profile.write_bytes(output.with_suffix(".1").read_bytes())
    total = re.search(rb"^totals: (\d+)", profile.read_bytes(), re.MULTILINE)
    assert total, "callgrind did not say how many instructions it counted"
    return int(total[1]) // operation_count


def risen(counts: dict[str, int], stored: dict[str, int]) -> list[str]:
    """The rows that are too far above their stored counts, or have none."""
    return [name for name, found in counts.items() if 100 * found >= (100 + RISE_PERCENT_MAX) * stored.get(name, 0)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add_rows(parser, ROWS)
    parser.add_argument("--write", action="store_true", help="stores the counts. A rise takes its own commit, with the reason")
    parser.add_argument("--profiles", type=pathlib.Path, help="a folder that keeps callgrind's profile of each row")
    arguments = parser.parse_args()
    isolate()
    stored: dict[str, int] = json.loads(STORED_COUNTS.read_text())
    counts = {}
    for name in arguments.rows:
        print(f"counting {name}: {ROWS[name].operation}", flush=True)
        with tempfile.TemporaryDirectory(prefix="raftoral-instructions-") as folder:
            profiles = arguments.profiles or pathlib.Path(folder)
            profiles.mkdir(parents=True, exist_ok=True)
            counts[name] = count(ROWS[name], pathlib.Path(folder), profiles / f"{name}.callgrind")
    table(["instructions of a node for", "counted", "stored", "change"], [
        [ROWS[name].operation, f"{found:,}", *([f"{stored[name]:,}", f"{found / stored[name] - 1:+.1%}"] if name in stored else ["", ""])]
        for name, found in counts.items()
    ])  # fmt: skip
    if arguments.write:
        STORED_COUNTS.write_text(json.dumps(stored | counts, indent=2) + "\n")
    elif names := risen(counts, stored):
        print(
            f"instructions: at least {RISE_PERCENT_MAX} % above the stored count: {', '.join(names)}. FLAGS='--profiles FOLDER' shows "
            "where. If the rise is worth its cost, store it with FLAGS=--write, in a commit of its own that gives the reason.",
            file=sys.stderr,
        )
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
