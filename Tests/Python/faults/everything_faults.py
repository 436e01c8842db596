"""The nodes of test_everything.py, and what happens to them. The methods that block run in a thread."""

import asyncio
import collections
import itertools
import json
import shutil
import signal
import time

import raftoral_pb2 as pb

from backups.standbys import Standby, promote
from compatibility.stored_runs import command
from faults.everything_calls import TRANSIENT
from storage.store_checks import back_up
from support.nodes import PATIENCE, leader_and_followers, wait_for, wait_for_voters

FLAGS = ("--memory", "256MiB", "--min-retention", "1s")
ARCHIVE = ("--archive", "bucket", "--archive-key-file", "key")
ALL = range(3)


class Cluster:
    flags = FLAGS

    def __init__(self, processes, chance):
        self.processes, self.chance = processes, chance
        self.nodes, self.stopped = [None for _ in ALL], set()
        self.fault_counts, self.restore_count = collections.Counter(), 0
        self.start([0], "--bootstrap")
        self.join(ALL[1:], self.nodes[0])

    @property
    def dead(self):
        """The nodes that have ended by themselves."""
        return [node for node in self.nodes if node and not node.is_running and node not in self.stopped]

    def shards(self, _):
        """The nodes of each group that has a shard of a namespace."""
        return [self.nodes]

    def start(self, places, *flags):
        for place in places:
            port = self.nodes[place] and self.nodes[place].port
            self.nodes[place] = self.processes.node("--data-dir", f"node-{place}", *self.flags, *flags, port=port)
        for place in places:
            self.nodes[place].wait_until_running()

    def join(self, places, member):
        self.start(places, "--peers", member.address, "--discovery-timeout", 300)
        wait_for_voters(member, len(ALL))

    def stop(self, places, how=signal.SIGKILL):
        nodes = [self.nodes[place] for place in places]
        for node in nodes:
            assert node.is_running, node.err.text[-2000:]
            self.stopped.add(node)
            node.send(how)
        for node in nodes:
            assert node.wait() in (0, -signal.SIGKILL), node.err.text[-2000:]
            node.end()

    def destroy(self, places):
        self.stop(places)
        for place in places:
            shutil.rmtree(self.processes.directory / f"node-{place}")

    def restart(self, places, how):
        self.stop(places, how)
        time.sleep(self.chance.random())
        self.start(places)

    # Faults

    def kill(self, place):
        self.restart([place], signal.SIGKILL)

    def kill_all(self, _):
        self.restart(ALL, signal.SIGKILL)

    def shut_down(self, place):
        self.restart([place], signal.SIGTERM)

    def freeze(self, place):
        self.nodes[place].send(signal.SIGSTOP)
        time.sleep(self.chance.uniform(0.5, 4))
        self.nodes[place].send(signal.SIGCONT)

    def replace(self, place):
        other, old = self.nodes[place - 1], self.nodes[place].status().node_id
        self.destroy([place])
        wait_for("the node is removed", lambda: self.processes.run("cluster", "remove", old, "--address", other.address)[0] == 0)
        self.join([place], other)

    def restore(self, place):
        """Leaves a cluster of one node. The workers keep running, and have cached what is lost."""
        backup = back_up(self.processes, self.nodes[place])
        time.sleep(2)
        self.destroy(ALL)
        command(self.processes, self.nodes[0], "restore", "--from", backup, "--data-dir", "node-0")
        # Attempts of the lost time still begin on workers for a moment.
        time.sleep(1)
        self.restore_count += 1
        self.start([0])

    def complete_restore(self):
        self.join(ALL[1:], self.nodes[0])

    async def mistreat(self, calls, seconds):
        begin = time.monotonic()
        planned = [(begin + seconds / 4, self.replace), (begin + seconds / 2, self.restore)]
        # They take turns, so that a short run has each kind, too.
        kinds = [self.kill, self.kill, self.shut_down, self.freeze, self.kill_all]
        others = itertools.cycle(self.chance.sample(kinds, len(kinds)))
        while time.monotonic() < begin + seconds or planned:
            await asyncio.sleep(self.chance.uniform(2, 7))
            leader, _ = await asyncio.to_thread(leader_and_followers, self.nodes)
            place = self.chance.choice([self.nodes.index(leader), self.chance.choice(ALL)])
            fault = planned.pop(0)[1] if planned and time.monotonic() > planned[0][0] else next(others)
            self.fault_counts[fault.__name__] += 1
            if fault == self.restore:
                async with calls.held():
                    await asyncio.to_thread(fault, place)
                await asyncio.to_thread(self.complete_restore)
                await asyncio.to_thread(command, self.processes, self.nodes[0], "release", "--yes")
            else:
                await asyncio.to_thread(fault, place)

    def fail_lost_attempts(self):
        """A restore leaves these to an operator. Any other pause stays, so that its story fails. During a fault, a command may fail."""
        address = ("--address", ",".join(node.address for node in self.nodes))
        code, out, _ = self.processes.run("step", "list", "--output", "json", *address)
        for step in json.loads(out).get("steps", []) if code == 0 else []:
            is_lost = step["name"] == "once" and "time went back" in step["failureMessage"]
            if is_lost and self.processes.run("step", "fail", step["workflowID"], "--pause", step["pauseID"], *address)[0] == 0:
                print("an operator has failed the lost attempt of", step["workflowID"])

    async def keep_answering(self):
        while True:
            await asyncio.sleep(5)
            if self.restore_count:
                await asyncio.to_thread(self.fail_lost_attempts)

    # Eviction

    async def add_ballast(self, calls):
        """Variables take most of the cache, and three large runs can take the rest."""
        for number in range(20):
            self.nodes[0].variables.Put(pb.PutRequest(key=f"ballast-{number}", value=bytes(1_000_000)), timeout=PATIENCE)
        for number in range(3):
            await calls.start("Ballast", f"ballast-{number}", "b" * 1_800_000, queue="nobody", retry_policy={"maximum_attempts": 2})

    async def keep_evicting(self, calls):
        """The first node keeps its cache, so that the replicas differ in what they have in memory."""
        while True:
            place = self.chance.choice(ALL[1:])
            # A count waits until the store has all changed runs.
            await calls.call("CountWorkflowExecutions", TRANSIENT, at=place)
            for number in range(3):
                await calls.call("DescribeWorkflowExecution", TRANSIENT, at=place, execution={"workflow_id": f"ballast-{number}"})
            await asyncio.sleep(0.7)


class ClusterWithStandbys(Cluster):
    """Its nodes need a lease. Three standbys follow it through the faults, and their promotion replaces the restore."""

    flags = (*FLAGS, *ARCHIVE, "--archive-lag-max", "10s")

    def __init__(self, processes, chance):
        (processes.directory / "key").write_text(chance.randbytes(32).hex())
        super().__init__(processes, chance)
        self.standbys = [Standby(processes, *ARCHIVE, "--memory", "256MiB") for _ in ALL]

    def restore(self, _):
        """What the workers do in the last 2 s is lost. The standbys take the old addresses, as a load balancer's name would move."""
        index, folder = max(node.group().applied_index for node in self.nodes), self.processes.directory
        for standby in self.standbys:
            standby.wait_until_following(index)
        (folder / "bucket").rename(folder / "away")
        time.sleep(2)
        self.destroy(ALL)
        (folder / "away").rename(folder / "bucket")
        for place, standby in enumerate(self.standbys):
            standby.end()
            data = standby.data_dir.rename(folder / f"node-{place}")
            self.nodes[place] = Standby(self.processes, *self.flags, data_dir=data, port=self.nodes[place].port)
        for standby in self.nodes:
            standby.wait_until_following(index)
        # Attempts of the lost time still begin on workers for a moment.
        time.sleep(1)
        self.restore_count += 1
        print(promote(self.processes, self.nodes, *ARCHIVE))

    def complete_restore(self):
        wait_for_voters(self.nodes[0].wait_until_running(), len(ALL))

    def leave_archive(self):
        """Replicas are compared at one index, so the renewals must end. The archive records first that the bound is lifted."""
        for flags in ((*FLAGS, *ARCHIVE), FLAGS):
            self.flags = flags
            self.restart(ALL, signal.SIGTERM)
            for node in self.nodes:
                read = ("workflow", "list", "--address", node.address)
                wait_for("the node serves", lambda read=read: self.processes.run(*read)[0] == 0)

    def verify_archive(self):
        """Of the old cluster and of the new one."""
        old, new = (self.processes.directory / "bucket").glob("*/1/log")
        for log in (old, new):
            code, out, err = self.processes.run("archive", "verify", "--deep", "--cluster", log.parts[-3], *ARCHIVE, within=900)
            assert code == 0, out + err
            print(out)
