"""Nodes on disks that a test can fill."""

import os
import pathlib
import shutil
import subprocess

from support.nodes import wait_for


class SmallDisk:
    """A tmpfs that lives as long as the process that holds its namespace."""

    def __init__(self, directory, megabytes):
        assert os.geteuid() == 0, "mounts need root: run the tests as root"
        for tool in ("unshare", "nsenter", "mount"):
            assert shutil.which(tool), f"{tool} is missing: run scripts/deps.sh util-linux mount"
        directory.mkdir()
        self.path = directory
        script = f'mount -t tmpfs -o size={megabytes}m tmpfs "$1" && echo ready && exec sleep infinity'
        self._holder = subprocess.Popen(
            ["unshare", "--mount", "sh", "-c", script, "sh", directory], stdout=subprocess.PIPE)
        assert self._holder.stdout.readline() == b"ready\n"
        # Seen from outside of its namespace.
        self.inside = pathlib.Path(f"/proc/{self._holder.pid}/root{directory}")
        self.prefix = ("nsenter", f"--mount=/proc/{self._holder.pid}/ns/mnt", f"--wd={directory.parent}")

    def fill(self):
        with open(self.inside / "filler", "ab", buffering=0) as file:
            for size in (1 << 20, 1 << 12, 1):
                try:
                    while True:
                        file.write(b"x" * size)
                except OSError:
                    pass

    def fill_but_for(self, byte_count):
        space = os.statvfs(self.inside)
        (self.inside / "filler").write_bytes(bytes(space.f_bavail * space.f_frsize - byte_count))

    def free(self):
        (self.inside / "filler").unlink()

    def close(self):
        self._holder.kill()
        self._holder.wait()
        self._holder.stdout.close()


def start(processes, disk, *flags, name="data", **options):
    return processes.node("--data-dir", disk.path / name, *flags, prefix=disk.prefix, **options)


def join(processes, disk, peer, **options):
    return start(processes, disk, "--peers", peer.address, "--discovery-timeout", 300, **options).wait_until_running()


def voters(nodes):
    def all_vote():
        groups = nodes[0].status().groups
        return len(groups) == 2 and all(sum(r.voter for r in g.replicas) == len(nodes) for g in groups)

    wait_for("all are voters", all_vote)
