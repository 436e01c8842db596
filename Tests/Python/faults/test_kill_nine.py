"""kill -9 of random nodes under a load of workflows and variables: nothing that was acknowledged is lost, no step is
recorded and no put carried out twice, and all nodes have applied the same.

A killed process leaves to its files what it has written, synchronized or not: losses of power are for the simulator and
for the fake disks of `NodeCrashTests`.

`make stress NAME=kills` does 200 rounds with one node and 200 with three.
"""

import random
import time

import pytest

from faults.workflow_load import Load, check_results, check_values
from support import run_options
from support.digests import check_digests

# By the count of nodes.
ROUNDS = {3: run_options.size(10, full=200), 1: run_options.size(4, full=200)}


@pytest.mark.long
@pytest.mark.parametrize("count", ROUNDS)
def test_kills(processes, capsys, count):
    rounds = ROUNDS[count]
    seed = run_options.seed(1)
    with capsys.disabled():
        print(f"\n{rounds} rounds of kill -9 on {count}, seed {seed}: ", end="", flush=True)
    chance = random.Random(seed)
    nodes = processes.cluster(count)
    addresses = [node.address for node in nodes]
    load = Load(addresses, chance)
    began = time.monotonic()

    def tell(done, end):
        with capsys.disabled():
            print(
                f"{done} kills, {len(load.acknowledged)} workflows and {load.put_count} puts acknowledged in "
                f"{time.monotonic() - began:.0f} s", end=end, flush=True)

    try:
        for done in range(rounds):
            if run_options.IS_FULL and done % 10 == 0:
                tell(done, "\n")
            time.sleep(chance.uniform(0.2, 3.0))
            place = chance.randrange(count)
            nodes[place].process.kill()
            nodes[place].wait()
            time.sleep(chance.uniform(0, 3.0))
            # Not waited for until it has caught up: the next to die may be one that it needs.
            nodes[place] = processes.node(port=nodes[place].port).wait_until_running()
            assert not load.failures, load.failures
    finally:
        load.stop()
    assert not load.failures, load.failures
    tell(rounds, " ")
    assert load.acknowledged and load.values, "a test in which nothing was acknowledged would have shown nothing"
    # A test in which no run changed hands would have shown nothing.
    assert check_results(load.acknowledged, addresses, chance) > 0
    check_values(load, addresses, chance)
    check_digests(nodes)
