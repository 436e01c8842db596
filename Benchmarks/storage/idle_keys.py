"""`make bench NAME=idle-keys`: the memory and the disk of objects whose calls have expired."""

import argparse
import pathlib
import sys
import time

from harness.measure import PROGRAMS, cpu_seconds, field, isolate, print_circumstances, resident_kibibytes, table, wait_until
from harness.nodes import PATIENCE, Failed, Grown, Node, build_grow, require_disk
from throughput.workflows import number, run_rows

KEY_COUNT = 1_000_000
STATE_BYTE_COUNT = 100
# The default of --memory.
RESIDENT_MEBIBYTES_MAX = 1024
KEY_BYTE_COUNT_MAX = 2000
# With fewer keys, the free pages that the store keeps in reserve outweigh them.
JUDGED_KEY_COUNT_MIN = 200_000
SAMPLE_COUNT = 200
# Within this time the state store begins to write what has changed.
BATCH_SECONDS = 4


def wait_for_batch(node: Node) -> None:
    """Until the state store has all changes, which shows in a node that is nearly idle."""

    def is_idle() -> bool:
        before = cpu_seconds(node.process.pid)
        time.sleep(0.5)
        return cpu_seconds(node.process.pid) - before < 0.1

    time.sleep(BATCH_SECONDS - 0.5)
    wait_until("the node is idle", is_idle)


def check_states(node: Node, count: int) -> None:
    for index in range(count - 1, -1, -max(1, count // SAMPLE_COUNT)):
        key = f"key-{index:08}"
        answer = node.call_path("/raftoral.ObjectService/ReadObject", field(2, b"Idle"), field(3, key.encode()))
        if f'"{index} 1 '.encode() not in answer:
            raise Failed(f"{key} has lost its state: {answer!r}")


def measure_idle_keys(count: int, folder: pathlib.Path) -> None:
    require_disk(folder, 1 + count // 250_000)
    with Node(PROGRAMS / "raftoral", folder / "node", "--bootstrap", "--no-busy-wait") as node:
        node.command("namespace", "update", "default", "--call-retention", "1s", "--yes")
        grown = Grown(build_grow(folder), node, "keys", count, "-b", STATE_BYTE_COUNT)
        print(f"{count:,} keys with states of {STATE_BYTE_COUNT} bytes, written in {grown.seconds:.0f} s.", flush=True)
        began = time.monotonic()
        wait_until("all calls have expired", lambda: node.metric("raftoral_workflow_runs") == 0, PATIENCE)
        print(f"Their last call has expired {time.monotonic() - began:.0f} s later.", flush=True)
        wait_for_batch(node)
        check_states(node, count)
        resident, peak = resident_kibibytes(node.process.pid) / 1024, node.peak_mebibytes
        node.stop()
        stored, whole = node.store_byte_count / count, node.byte_count() / count
    titles = ["resident MiB", "peak MiB", "bytes a key in the state store", "with the log"]
    table(titles, [list(map(number, (resident, peak, stored, whole)))])
    if peak > RESIDENT_MEBIBYTES_MAX or (count >= JUDGED_KEY_COUNT_MIN and stored >= KEY_BYTE_COUNT_MAX):
        raise Failed(f"idle keys must fit {RESIDENT_MEBIBYTES_MAX} MiB of memory, at under {KEY_BYTE_COUNT_MAX} bytes of disk each")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--scale", type=float, default=1, help="multiplies the number of keys")
    count = max(1, round(parser.parse_args().scale * KEY_COUNT))
    isolate()
    print_circumstances("Idle keys")
    return run_rows(["idle"], lambda _, folder: measure_idle_keys(count, folder))


if __name__ == "__main__":
    sys.exit(main())
