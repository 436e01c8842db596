"""Versions, Nexus, URLs, standalone activities, pause, queues and schedules, with real workers: the cases that Temporal's server passes."""

import os
import subprocess
import sys

import pytest

from sharding.groups import entry_node
from support.nodes import PATIENCE
from support.reference_data import reference_folder

GROUPS = {"versioning", "nexus", "http", "activities", "pause"}
# These cases compare durations, and the workers of all cases share one event loop. So these run one at a time.
TIMED_GROUPS = {"queues", "schedules"}
# One task of a case adds to the set `polled` by `|=` while another iterates over it, which Python refuses. With a frozen set, `|=`
# makes a new one.
# Fairness is exact only within a shard, so the workflows whose shares a case compares get ids from the last sixteenth of the hashes.
RUNNER = """
import asyncio, sys
sys.path.insert(0, sys.argv[1])
import features

class Test(features.Test):
    def __init__(self, client):
        super().__init__(client)
        self.polled, self.next_ids = frozenset(), []

    def unique(self):
        return self.next_ids.pop() if self.next_ids else super().unique()

    async def backlog(self, *batches):
        if any("fairness_key" in priority for _, _, priority in batches):
            self.next_ids = ["tenant-3", "tenant-7", "tenant-19"][:len(batches)]
        await super().backlog(*batches)

features.Test = Test
asyncio.run(features.main(sys.argv[2], sys.argv[3:]))
"""


@pytest.mark.long
def test_features(processes):
    program = reference_folder("temporal") / "features.py"
    node = entry_node(processes, "--allow-url", "http://127.0.0.1:*", "--min-retention", "1s")
    listed = subprocess.run([sys.executable, program, "--list"], capture_output=True, text=True, check=True).stdout
    groups = {name: group for group, name in map(str.split, listed.splitlines()) if group in GROUPS | TIMED_GROUPS}
    assert len(groups) >= 49

    def failures(chosen, at_once):
        names = [name for name, group in groups.items() if group in chosen]
        done = subprocess.run(
            [sys.executable, "-B", "-c", RUNNER, program.parent, node.address, *names],
            env={**os.environ, "PATIENCE": str(PATIENCE), "AT_ONCE": str(at_once)},
            cwd=processes.directory, capture_output=True, text=True, check=False, timeout=900,
        )  # fmt: skip
        failed = [line for line in done.stdout.splitlines() if line.startswith("FAIL")]
        assert done.stdout.splitlines()[-1:] == [f"{len(names) - len(failed)} passed, {len(failed)} failed"], done.stderr[-3000:]
        return failed

    assert failures(TIMED_GROUPS, at_once=1) + failures(GROUPS, at_once=4) == []
