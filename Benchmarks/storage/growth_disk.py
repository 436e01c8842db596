"""The rows of growth.py about the disk: the space of a run, the bytes written for it, and waking it from there."""

from __future__ import annotations

import os
import pathlib
import statistics
import time
from typing import TYPE_CHECKING

from harness.measure import wait_until
from harness.nodes import SMALL, Grown, Node

if TYPE_CHECKING:
    from storage.growth import Growth


def disk(growth: Growth) -> None:
    count = growth.scaled(1_000_000)

    def measure(program: pathlib.Path) -> tuple[float, float]:
        with growth.node(program=program) as node:
            Grown(growth.generator, node, "ended", count, *SMALL)
            history = Grown(growth.generator, node, "read", min(count, 100))["history_bytes_each"]
            node.stop()
            return node.store_byte_count / count, history

    size, history = measure(growth.program)
    growth.report(f"bytes of the store for an ended run with {history:,.0f} of history", size, 1_400)
    if growth.former:
        growth.report("… ÷ those of the former program", size / measure(growth.former.resolve())[0])


def written_byte_count(node: Node) -> int:
    """Waits until the store has all changes and the checkpoint has ended."""
    node.call("CountWorkflowExecutions")
    wait_until("the journal is empty", lambda: not (node.data / "state/1.state-wal").stat().st_size, 600)
    return int(pathlib.Path(f"/proc/{node.process.pid}/io").read_text().split("\nwrite_bytes:")[1].split()[0])


def written(growth: Growth) -> None:
    count = growth.scaled(200_000)

    def measure(program: pathlib.Path, options: list[str]) -> float:
        with growth.node(program=program) as node:
            before = written_byte_count(node)
            Grown(growth.generator, node, "waiting", count, *options)
            return (written_byte_count(node) - before) / count

    for payloads, options in {"random letters": [], "random bytes that never repeat": ["-i", "-d"]}.items():
        size = measure(growth.program, options)
        growth.report(f"bytes written for a waiting run with 3 activities of 1 KiB of {payloads}", size)
        if growth.former:
            growth.report("… ÷ those of the former program", size / measure(growth.former.resolve(), options), 0.6)


def restart_cold(node: Node) -> None:
    """Empties the node's cache, and removes the files of its store, and no others, from the system's."""
    node.stop()
    node.launch()
    wait_until("the node is ready", node.is_ready, 600)
    # The node releases the pages of its program one second after its start.
    time.sleep(1.5)
    for path in (node.data / "state").glob("*.state"):
        with path.open("rb") as file:
            os.fdatasync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def cold(growth: Growth) -> None:
    """Signals scattered runs twice: the second time they are in memory. No worker has cached a run that has waited so long."""
    count = growth.scaled(200_000)
    woken = min(count // 5, 10_000)

    def measure(program: pathlib.Path) -> list[float]:
        rates: list[list[float]] = [[], []]
        with growth.node(program=program) as node:
            Grown(growth.generator, node, "waiting", count + 2, "-u")
            for first in range(3):
                restart_cold(node)
                for found in rates:
                    options = ("-u", "-s", "note", "-m", count, "-o", first)
                    found.append(Grown(growth.generator, node, "wake", woken, *options)["per_second"])
        return [statistics.median(found) for found in rates]

    from_disk, in_memory = measure(growth.program)
    growth.report(f"runs woken from the disk a second, {woken:,} among {count:,}, median of 3", from_disk)
    growth.report("… ÷ the rate in memory", from_disk / in_memory, least=0.5)
    if growth.former:
        former_from_disk, former_in_memory = measure(growth.former.resolve())
        growth.report("… ÷ the rate of the former program from the disk", from_disk / former_from_disk)
        growth.report("… the former program from the disk ÷ in memory", former_from_disk / former_in_memory)
