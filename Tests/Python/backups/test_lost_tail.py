"""Promotions from an archive that has lost its last objects."""

import signal

import pytest

from backups.folder_archive import ARCHIVE, DOWN
from backups.standbys import Standby, promote, variable
from support.commands import refusal
from support.nodes import wait_for

pytestmark = pytest.mark.usefixtures("bucket")


def freeze_and_lose_two_writes(processes):
    [old] = processes.cluster(1, *ARCHIVE)
    standby = Standby(processes, *ARCHIVE).wait_until_following()
    kept = set(processes.directory.glob("bucket/*/1/log/*"))
    for color in "red", "blue":
        variable(processes, old, "put", "color", color)
        standby.wait_until_following(old.group().applied_index)
    old.send(signal.SIGSTOP)
    lost = {path: path.read_bytes() for path in set(processes.directory.glob("bucket/*/1/log/*")) - kept}
    for path in lost:
        path.unlink()
    return old, standby, lost


def test_a_leader_stops_although_the_seal_is_behind_its_last_object(processes):
    old, _, lost = freeze_and_lose_two_writes(processes)
    promote(processes, [Standby(processes, *ARCHIVE).wait_until_following()], *ARCHIVE, DOWN)
    max(lost).write_bytes(lost[max(lost)])
    old.send(signal.SIGCONT)
    wait_for("the old node stops", lambda: "has stopped" in processes.run("variable", "put", "a", "b", "--address", old.address)[2])


def test_no_seal_is_put_behind_a_standby(processes):
    _, standby, _ = freeze_and_lose_two_writes(processes)
    assert "--without-archive" in refusal(processes, "standby", "promote", "--members", standby.address, *ARCHIVE, DOWN)
    wait_for("the standby misses its entries", lambda: not standby.page("/readyz").startswith("ok"))
    promote(processes, [standby], *ARCHIVE, DOWN, "--without-archive")
    assert "blue" in variable(processes, standby, "get", "color")
