"""Real standbys, and their promotion."""

import urllib.error
import urllib.request

from support.commands import succeed
from support.nodes import PATIENCE, Node, free_port, wait_for


class Standby(Node):
    """A process of `raftoral standby`. After its promotion it is a node: see `wait_until_running`."""

    def __init__(self, processes, *flags, data_dir=None, port=None, prefix=()):
        """`flags` are those of the archive and of a node. `prefix` is a command that becomes the program."""
        port = port or free_port()
        self.processes, self.flags = processes, flags
        self.data_dir = processes.directory / (data_dir or f"standby-{port}")
        self.admin = f"127.0.0.1:{free_port()}"
        own = ["--address", f"127.0.0.1:{port}", "--data-dir", self.data_dir, "--admin-address", self.admin]
        super().__init__([str(word) for word in (*prefix, processes.program, "standby", *own, *flags)], processes.directory, port)
        processes.started.append(self)

    def again(self):
        """Kills the process, and starts another one with the same directory, address and flags."""
        self.end()
        return Standby(self.processes, *self.flags, data_dir=self.data_dir, port=self.port)

    def page(self, path):
        """The text of a page of the admin server, whatever its status; empty while nothing listens."""
        assert self.is_running, f"{self.command} ended:\n{self.out.text}{self.err.text}"
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"http://{self.admin}{path}", timeout=PATIENCE) as answer:
                return answer.read().decode()
        except urllib.error.HTTPError as error:
            return error.read().decode()
        except OSError:
            return ""

    def metric(self, name):
        """The value of `raftoral_standby_NAME`; 0 while there is none."""
        lines = self.page("/metrics").splitlines()
        return next((float(line.split()[1]) for line in lines if line.startswith(f"raftoral_standby_{name} ")), 0)

    def wait_until_following(self, index=1, within=PATIENCE):
        """Waits until the standby is ready, and has applied the entry `index`."""
        wait_for(
            f"{self.address} follows up to entry {index}",
            lambda: self.page("/readyz").startswith("ok") and self.metric("applied_index") >= index,
            within,
        )
        return self


def promote(processes, standbys, *flags, within=PATIENCE):
    """Promotes running standbys, and returns the command's output. `flags` name the archive and its key, and may give a proof."""
    members = ",".join(standby.address for standby in standbys)
    code, out, err = processes.run("standby", "promote", "--members", members, "--timeout", within, *flags, within=2 * within)
    assert code == 0, out + err + "".join(standby.err.text for standby in standbys)
    return out


def variable(processes, node, *words):
    return succeed(processes, "variable", *words, "--address", f"{node.address},{node.address}", "--timeout", PATIENCE)
