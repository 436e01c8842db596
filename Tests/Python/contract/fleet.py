"""The processes of a round: the voters, and two workers that interpret programs."""

import re
import signal
import sys
from pathlib import Path

from functions.sites import CACHED_BYTECODE, node_command
from support import run_options
from support.nodes import PATIENCE, Processes, Program, free_port, leader_and_followers, wait_for
from support.reference_data import REPOSITORY

FOLDER = Path(__file__).parent
RUNTIMES = "python", "typescript", "swift-worker", "swift-node"
SHORT_LEASE_SECONDS, LONG_LEASE_SECONDS = 3, 20
# One finding in the report of a check. An SDK names at most three runs for each, so each edited case has a function of its own.
FINDING = re.compile(r"^runs of .*: \d+ (would stall if|would stall|could not be checked).*?, such as (.*)\n  (.*)", re.MULTILINE)


def interpreter_command(runtime, program):
    """`--with=sdk=FOLDER` names a folder with another package `raftoral`, such as one with a planted bug."""
    sdk = run_options.value("sdk")
    if runtime == "python":
        path = f"PYTHONPATH={sdk or REPOSITORY / 'SDKs/Python'}"
        return ["env", path, CACHED_BYTECODE, sys.executable, FOLDER / "python/interpreter.py"]
    if runtime == "typescript":
        return [*(["env", f"NODE_PATH={sdk}", "node"] if sdk else node_command()), FOLDER / "typescript/interpreter.js"]
    return [program.parent / "contract-interpreter"]


class Fleet:
    """It tells the ledger which versions serve, before a worker starts and after one has ended."""

    def __init__(self, runtime, program, folder, ledger):
        self.runtime, self.folder, self.ledger = runtime, folder, ledger
        self.processes, self.command = Processes(program, folder), interpreter_command(runtime, program)
        self.voters, self.workers, self.versions = [], {}, {}
        self.ports = [free_port(), free_port()]
        self.lease = LONG_LEASE_SECONDS

    @property
    def addresses(self):
        return ",".join(node.address for node in self.voters)

    @property
    def pids(self):
        return {worker.process.pid for worker in self.workers.values()}

    def start_voters(self, count):
        self.voters = self.processes.cluster(count)

    def launch(self, mode, version, *further):
        program = Program([*self.command, mode, self.addresses, version, str(self.lease), *further], self.folder)
        self.processes.started.append(program)
        return program

    def start(self, version, slots=(0, 1)):
        self.versions |= dict.fromkeys(slots, version)
        self.ledger.write("fleet", versions=list(self.versions.values()))
        for slot in slots:
            self.workers[slot] = self.launch("serve", version, *[str(self.ports[slot])] * (self.runtime == "swift-node"))
        wait_for("the workers serve", lambda: all(self.is_serving(self.workers[slot]) for slot in slots))

    def is_serving(self, worker):
        self.assert_alive()
        return "serving" in worker.out.text or "takes runs" in worker.err.text

    def assert_alive(self):
        for one in *self.voters, *self.workers.values():
            assert one.is_running, f"{one.command} has ended with {one.wait()}:\n{one.out.text[-2000:]}{one.err.text[-6000:]}"

    def stop(self, number=signal.SIGTERM, slots=(0, 1)):
        stopped = [self.workers.pop(slot) for slot in slots]
        for worker in stopped:
            self.ledger.write("stop", worker=worker.process.pid)
            worker.send(number)
        for worker in stopped:
            worker.wait()
        self.versions = {slot: version for slot, version in self.versions.items() if slot not in slots}
        self.ledger.write("fleet", versions=list(self.versions.values()))

    def restart_leader(self):
        """With one voter, the cluster is away until that has restarted."""
        leader = leader_and_followers(self.voters)[0]
        leader.end()
        self.voters[self.voters.index(leader)] = self.processes.node(port=leader.port)

    def check(self, version):
        """The verdict and its message for each run that the check names."""
        check = self.launch("check", version)
        check.wait(5 * PATIENCE)
        report = check.out.text
        assert "Checked" in report and "could not" not in report and not re.search(r"other causes: \d+ would", report), report + check.err.text
        return {
            run.strip("'\""): ("stalls" if finding == "would stall" else "may stall", message)
            for finding, runs, message in FINDING.findall(report)
            for run in runs.split(", ")
        }

    def end(self):
        """Keeps the output of each process beside the ledger."""
        self.processes.end_all()
        for program in self.processes.started:
            (self.folder / f"{program.process.pid}.log").write_text(f"{program.command}\n{program.out.text}{program.err.text}")
