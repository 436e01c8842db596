"""A planned switch counts the standbys' disks in the pause that it announces."""

import re
import subprocess

import pytest

from backups.folder_archive import ARCHIVE
from backups.standbys import Standby, variable
from support.nodes import PATIENCE

pytestmark = pytest.mark.usefixtures("bucket")

SLOW_DISK = r"""
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int descriptor) {
    if (access("slow", F_OK) == 0) usleep(500000);
    return syscall(SYS_fdatasync, descriptor);
}
"""


def test_a_slow_disk_is_named_while_the_old_cluster_still_serves(processes):
    library = processes.directory / "slow.so"
    subprocess.run(["clang", "-shared", "-fPIC", "-o", library, "-xc", "-"], input=SLOW_DISK, text=True, check=True, timeout=PATIENCE)
    [old] = processes.cluster(1, *ARCHIVE)
    standby = Standby(processes, *ARCHIVE, prefix=("env", f"LD_PRELOAD={library}")).wait_until_following()
    check = ["standby", "promote", "--members", standby.address, "--from", old.address, "--check", "--timeout", PATIENCE, *ARCHIVE]
    # The second check must not reuse this measurement.
    assert processes.run(*check)[0] == 0
    (processes.directory / "slow").touch()
    code, out, err = processes.run(*check)
    assert code == 0, err
    # Load only adds to these times.
    assert int(re.search(r"Clients will wait for about (\d+) s", out)[1]) >= 40
    assert "Long pause" in err and int(re.search(rf"a sync takes (\d+) ms at {standby.address}", err)[1]) >= 490
    assert not (standby.data_dir / "sync-probe").exists()
    variable(processes, old, "put", "color", "blue")
