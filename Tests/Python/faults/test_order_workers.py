"""The order service as three Swift workers of three plain nodes. Workers are killed, frozen and deployed, leaders are killed, and an
input traps. The ledger stays right, and only the trapping run stalls.

`make stress NAME=swift-workers` does 10,000 orders and 40 faults.
"""

import collections
import concurrent.futures
import random
import signal
import time

import pytest
import raftoral_pb2 as pb

from faults.order_clients import Shop, audit, kinds_of
from faults.order_fleet import Fleet
from support import run_options
from support.nodes import Program, json_payload, leader_and_followers, wait_for

pytestmark = pytest.mark.long
ORDERS = run_options.size(150, full=10_000)
FAULTS = run_options.size(5, full=40)
# The third loss stalls a run if it was alone. A slow worker gets several suspects at once, which proves nothing.
TRAP_COUNT_MAX = 6


class Faults:
    """Each begins while a batch of orders is under way, and gets a function that waits for the end of that batch."""

    def __init__(self, processes, shop, fleet):
        self.processes, self.shop, self.fleet = processes, shop, fleet
        self.chance, self.poisons = random.Random(run_options.seed(1)), []

    def kill_a_worker(self, _):
        self.fleet.replace(self.chance.choice(self.fleet.workers), signal.SIGKILL)

    def freeze_a_worker(self, finish):
        """It thaws when others have finished its runs."""
        (worker := self.chance.choice(self.fleet.workers)).send(signal.SIGSTOP)
        finish()
        worker.send(signal.SIGCONT)

    def kill_the_leader(self, _):
        nodes = self.shop.nodes
        leader, _ = leader_and_followers(nodes)
        leader.process.kill()
        leader.wait()
        time.sleep(self.chance.uniform(0, 1))
        nodes[nodes.index(leader)] = self.processes.node(port=leader.port).wait_until_running()

    def kill_the_leader_and_a_worker(self, finish):
        self.kill_a_worker(finish)
        self.kill_the_leader(finish)

    def trap(self, _):
        self.poisons.append(name := f"poison-{len(self.poisons)}")
        kind = json_payload(self.chance.choice(['"trap"', '"step"', '"detached"']))
        self.shop.ask("StartWorkflow", pb.StartWorkflowRequest(workflow_id=name, workflow_type="Mistake", input=kind, request_id=name))
        wait_for("its stall", lambda: self.shop.ask("DescribeWorkflow", pb.DescribeWorkflowRequest(workflow_id=name)).summary.stalled)

    def deploy(self, _):
        self.fleet.release = 2
        for worker in list(self.fleet.workers):
            assert self.fleet.replace(worker, signal.SIGTERM) == 0

    def plan(self):
        first = [self.kill_a_worker, self.trap, self.freeze_a_worker, self.deploy, self.kill_the_leader]
        further = [*first, self.kill_a_worker, self.kill_the_leader_and_a_worker]
        return [*first, *(self.chance.choice(further) for _ in range(FAULTS - len(first)))]


def test_only_the_trapping_run_stalls_and_the_ledger_is_right(processes, services, tmp_path):
    nodes = processes.cluster(3)
    (ledger := tmp_path / "world").touch()
    shop, fleet = Shop(nodes, ledger.open()), Fleet(services, nodes)
    faults, pool = Faults(processes, shop, fleet), concurrent.futures.ThreadPoolExecutor(60)
    kinds, results, receipts = {}, {}, {}
    try:
        for number, fault in enumerate(faults.plan()):
            fleet.await_all()
            began = time.monotonic()
            kinds |= (batch := kinds_of(range(len(kinds), ORDERS * (number + 1) // FAULTS)))
            orders = {name: pool.submit(shop.order, name, kind) for name, kind in batch.items()}

            def finish(orders=orders):
                results.update((name, order.result()) for name, order in orders.items())

            concurrent.futures.wait(orders.values(), return_when=concurrent.futures.FIRST_COMPLETED)
            fault(finish)
            finish()
            assert fleet.take_trap_count() in (range(1, TRAP_COUNT_MAX + 1) if fault == faults.trap else [0])
            # Only a run that has met an old worker may skip the patch.
            receipts |= dict.fromkeys(batch, (0,) if fleet.release == 1 else (0, 1) if fault == faults.deploy else (1,))
            if fault in (faults.deploy, faults.kill_the_leader):
                requests = collections.Counter(line for line in ledger.read_text().splitlines() if line.split()[1].split("/")[0] in batch)
                assert set(requests.values()) == {1}, f"{fault.__name__} has repeated a step"
            print(f"{fault.__name__}: {len(results)} of {ORDERS} orders have ended, these in {time.monotonic() - began:.1f} s", flush=True)
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
        fleet.close()
    audit(ledger, kinds, results, receipts.get)
    running = shop.ask("ListWorkflows", pb.ListWorkflowsRequest(status=pb.RUNNING)).workflows
    assert {run.workflow_id: bool(run.stalled) for run in running} == dict.fromkeys(faults.poisons, True)


def test_a_worker_names_the_run_that_has_trapped(processes, services):
    nodes = processes.cluster(1)
    services.started.append(worker := Program(["env", "SWIFT_BACKTRACE=enable=no", services.program, "--worker", nodes[0].address], services.directory))
    wait_for("the worker serves", lambda: "takes runs" in worker.err.text)
    Shop(nodes, None).ask("StartWorkflow", pb.StartWorkflowRequest(workflow_id="bad", workflow_type="Mistake", input=json_payload('"step"')))
    worker.wait()
    assert 'of workflow "bad", of the type "Mistake", ends this process: the body of a step has trapped' in worker.err.text
