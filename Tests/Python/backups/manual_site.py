"""A cluster with a namespace in two shards, on which the commands of the manual run as they are printed."""

import collections
import re
import shlex
import shutil
import signal
import textwrap

from backups.folder_archive import archived_time
from backups.payments import Payments
from backups.standbys import Standby
from sharding.groups import Groups
from support.commands import succeed
from support.nodes import free_port
from support.reference_data import REPOSITORY


def blocks(heading, page="disaster-recovery", language=r"\w*"):
    text = (REPOSITORY / f"docs/operating/{page}.md").read_text()
    section = re.search(rf"^##+ {re.escape(heading)}\n(.*?)(?=^##|\Z)", text, re.MULTILINE | re.DOTALL)[1]
    return [textwrap.dedent(block) for block in re.findall(rf"^ *```{language}\n(.*?)^ *```$", section, re.MULTILINE | re.DOTALL)]


class Site:
    """Only addresses, paths and the example of a time are replaced. `setenv` changes the environment of later processes."""

    def __init__(self, processes, setenv, *settings):
        self.processes, self.folder = processes, processes.directory
        (self.folder / "key").write_text("5a" * 32)
        text = blocks("Turning the archive on")[0].replace("s3://acme-recovery/raftoral", f"{self.folder}/bucket")
        (self.folder / "raftoral.conf").write_text(text.replace("/etc/raftoral/archive.key", f"{self.folder}/key") + "\n".join(settings))
        setenv("RAFTORAL_CONFIG", str(self.folder / "raftoral.conf"))
        self.groups = Groups(processes)
        self.groups.command("namespace", "create", "shop")
        self.groups.halve(1, "shop")
        self.machines = {f"node{group}": self.groups[group][0] for group in (1, 2)}
        self.ports = collections.defaultdict(free_port, {name: node.port for name, node in self.machines.items()})
        self.payments = Payments([self.address("node1")])
        setenv("RAFTORAL_CLIENT_ADDRESS", self.payments.address)
        self.wait_until_archived()

    def address(self, machine):
        return f"127.0.0.1:{self.ports[machine]}"

    def wait_until_archived(self):
        return archived_time(self.processes)

    def send_clients_to(self, machine):
        self.payments.balancer.addresses = [self.address(machine)]

    def follow(self, heading, replacing=None, page="disaster-recovery"):
        """Returns the outputs of the commands in the section's `sh` blocks."""
        text = "".join(blocks(heading, page, "sh"))
        assert text, f"{heading} has no commands"
        if replacing:
            text = re.sub("|".join(replacing), lambda found: replacing[found[0]], text)
        return [self._run(line) for line in text.splitlines()]

    def _run(self, line):
        machine = next(iter(re.findall(r"--address (\w+):", line)), "")
        line = re.sub(r"(\w+):5001", lambda found: self.address(found[1]), line).replace("/var/lib/raftoral", machine)
        words = shlex.split(line, comments=True)[1:]
        if words[0] not in ("serve", "standby") or words[1] == "promote":
            return succeed(self.processes, *words)
        flags = dict(zip(words[1::2], words[2::2], strict=True))
        others = [word for pair in flags.items() if pair[0] not in ("--address", "--data-dir", "--admin-address") for word in pair]
        if words[0] == "serve":
            node = self.processes.node("--data-dir", flags["--data-dir"], *others, port=self.ports[machine]).wait_until_running()
        else:
            node = Standby(self.processes, *others, data_dir=flags["--data-dir"], port=self.ports[machine]).wait_until_following()
        self.machines[machine] = node
        return ""

    def end_old_nodes(self):
        for node in self.groups.nodes:
            node.end()

    def lose_nodes_and(self, last_moments):
        """The old nodes end, and neither the archive nor a standby has what `last_moments` has done."""
        self.wait_until_archived()
        for node in self.machines.values():
            node.send(signal.SIGSTOP)
        shutil.copytree(self.folder / "bucket", self.folder / "kept", ignore=shutil.ignore_patterns(".incoming"))
        for node in self.groups.nodes:
            node.send(signal.SIGCONT)
        last_moments()
        self.end_old_nodes()
        shutil.rmtree(self.folder / "bucket")
        (self.folder / "kept").rename(self.folder / "bucket")
        for node in self.machines.values():
            if node.is_running:
                node.send(signal.SIGCONT)
