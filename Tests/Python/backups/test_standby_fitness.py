"""A switch stops nothing for a standby that could not serve, and a promoted node survives the loss of its disk."""

import os
import shutil
import socket

import pytest

from backups.folder_archive import ARCHIVE
from backups.standbys import Standby, promote, variable
from support.commands import refusal
from support.nodes import wait_for, wait_for_voters

pytestmark = pytest.mark.usefixtures("bucket")


def test_a_taken_port_refuses_the_switch_and_a_damaged_store_is_loaded_again(processes):
    [old] = processes.cluster(1, *ARCHIVE)
    variable(processes, old, "put", "color", "blue")
    with socket.create_server(("127.0.0.1", 0)) as taken:
        standby = Standby(processes, *ARCHIVE, "--client-address", f"127.0.0.1:{taken.getsockname()[1]}")
        wait_for("the standby has tried the port", lambda: "--client-address" in standby.page("/readyz"))
        switch = ["standby", "promote", "--members", standby.address, "--from", old.address, *ARCHIVE]
        assert "could not serve: cannot bind --client-address" in refusal(processes, *switch)
    with open(standby.data_dir / "state/1.state", "r+b") as store:
        # The next checkpoint replaces some of these pages.
        for offset in range((size := store.seek(0, os.SEEK_END)) // 2 + 1000, size, 4096):
            store.seek(offset)
            store.write(b"damage")
    variable(processes, old, "put", "size", "large")
    wait_for("the switch succeeds", lambda: processes.run(*switch)[0] == 0)
    assert "is damaged" in standby.err.text and "blue" in variable(processes, standby, "get", "color")


def test_the_lease_of_a_dead_node_ends_before_the_stop_and_an_emptied_successor_joins_again(processes):
    old = processes.cluster(3, *ARCHIVE, "--archive-lag-max", "8s")
    variable(processes, old[2], "put", "color", "blue")
    new = [Standby(processes, *ARCHIVE).wait_until_following() for _ in range(3)]
    old[2].end()
    assert "no lease to wait for" in promote(processes, new, *ARCHIVE, "--from", old[0].address)
    new[2].end()
    shutil.rmtree(new[2].data_dir)
    for _ in range(2):
        new[2] = new[2].again().wait_until_running()
        wait_for_voters(new[2], 3)
        assert "blue" in variable(processes, new[2], "get", "color")
