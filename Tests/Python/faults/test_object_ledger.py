"""Transfers between objects keep every balance right through kills, a halving, a planned switch and the deploy of a changed model.

`make stress NAME=objects` does 10,000 transfers. From 1,000 on, each group has 3 nodes until the switch.
"""

import asyncio
import json
import math
import random
import time

import pytest

from backups.folder_archive import ARCHIVE
from backups.standbys import Standby, promote
from faults.object_ledger import LANGUAGES, LEASE_SECONDS, Ledger
from functions.sites import command_of
from sharding.groups import Groups
from support import run_options
from support.commands import succeed
from support.nodes import PATIENCE, Program, free_port, wait_for

TRANSFER_COUNT = run_options.size(80, full=10_000)
SEED = run_options.seed(1)
NODE_COUNT, CALLER_COUNT = (3, 40) if TRANSFER_COUNT >= 1000 else (1, 6)
FLAGS = *ARCHIVE, "--no-busy-wait"


class Bank:
    """The processes, and what happens to them."""

    def __init__(self, processes):
        self.processes, self.groups = processes, Groups(processes, NODE_COUNT, *FLAGS)
        self.spares = self.groups.spares(NODE_COUNT)
        self.standbys, self.standby_ports = [], [free_port(), free_port()]
        self.address = ",".join(f"127.0.0.1:{port}" for port in [node.port for node in self.groups.nodes] + self.standby_ports)
        self.workers = {}
        self.deploy(python=1, typescript=1)

    def deploy(self, **models):
        """Kills the former workers of these languages."""
        for language, model in models.items():
            if language in self.workers:
                self.workers[language].end()
            options = json.dumps({"address": self.address, "lease": LEASE_SECONDS, "model": model})
            self.workers[language] = Program([*command_of(language, "ledger"), options], self.processes.directory)
            self.processes.started.append(self.workers[language])
        for worker in self.workers.values():
            wait_for("the worker serves", lambda worker=worker: "serving" in worker.out.text or not worker.is_running)
            assert worker.is_running, worker.err.text

    def deploy_python(self):
        self.deploy(python=2)

    def deploy_typescript(self):
        self.deploy(typescript=2)

    def kill_first_leader(self):
        self.groups.restart(self.groups.leader(1))

    def kill_second_leader(self):
        self.groups.restart(self.groups.leader(2))

    def kill_all_nodes(self):
        self.groups.restart(*self.groups.nodes)

    def halve(self):
        self.groups.halve(1, "default", nodes=self.spares)
        assert self.groups.owners("default") == [1, 2]
        self.standbys = [Standby(self.processes, *FLAGS, "--group", group, port=port) for group, port in enumerate(self.standby_ports, 1)]

    def switch(self):
        for standby in self.standbys:
            standby.wait_until_following()
        promote(self.processes, self.standbys, *ARCHIVE, "--from", self.groups.entry.address)
        for node in self.groups.nodes:
            node.end()

    def kill_new_site_and_workers(self):
        self.processes.end_all()
        for node in [self.processes.node("--data-dir", old.data_dir, *FLAGS, port=old.port) for old in self.standbys]:
            node.wait_until_running()
        self.deploy(**dict.fromkeys(LANGUAGES, 2))


@pytest.mark.long
def test_every_balance_stays_right(processes, bucket):
    print("seed", SEED)
    bank, ledger = Bank(processes), Ledger(random.Random(SEED), CALLER_COUNT)
    further = [bank.kill_first_leader, bank.kill_second_leader, bank.kill_all_nodes] if NODE_COUNT > 1 else []
    faults = [bank.kill_first_leader, bank.deploy_typescript, bank.halve, bank.kill_second_leader, *further]
    faults += [bank.deploy_python, bank.switch, bank.kill_new_site_and_workers]

    async def main():
        async with ledger.app.connect(bank.address, timeout=2 * PATIENCE):
            await ledger.open_accounts()
            for fault in faults:
                began = time.monotonic()
                await ledger.transfer_during(fault, math.ceil(TRANSFER_COUNT / len(faults)))
                await ledger.audit()
                print(f"{fault.__name__}: {time.monotonic() - began:.0f} s, right after {len(ledger.outcomes)} transfers", flush=True)
            await asyncio.gather(*map(ledger.repeat, ledger.orders[:CALLER_COUNT]))
            await ledger.audit()

    try:
        asyncio.run(main())
    except Exception:
        for program in processes.started:
            print(*program.command, "\n", program.err.text[-2000:])
        raise
    succeed(processes, "cluster", "verify", "--address", ",".join(standby.address for standby in bank.standbys))
    booked_count = sum(map(bool, ledger.outcomes.values()))
    print(f"{len(ledger.outcomes)} transfers, {booked_count} with enough money, {ledger.repeated_count} repeated")
    assert booked_count > TRANSFER_COUNT // 3
