"""A planned switch compares the clocks of both sides."""

import pytest

from backups.folder_archive import ARCHIVE
from backups.standbys import Standby, promote, variable
from support.clocks import shifted_clock
from support.commands import refusal

pytestmark = pytest.mark.usefixtures("bucket")


@pytest.mark.parametrize(("seconds", "direction"), [(7200, "ahead of"), (-7200, "behind")])
def test_a_switch_to_another_time_needs_consent(processes, tmp_path, seconds, direction):
    [old] = processes.cluster(1, *ARCHIVE)
    standby = Standby(processes, *ARCHIVE, prefix=("env", f"LD_PRELOAD={shifted_clock(tmp_path, seconds)}")).wait_until_following()
    for flags in ([], ["--check"]):
        message = refusal(processes, "standby", "promote", "--members", standby.address, "--from", old.address, *ARCHIVE, *flags)
        assert f"s {direction} the time of group 1" in message and "--allow-time-jump" in message

    # The old cluster still takes writes, and the standby still follows them.
    variable(processes, old, "put", "color", "blue")
    standby.wait_until_following(old.group(1).applied_index)

    promote(processes, [standby], *ARCHIVE, "--from", old.address, "--allow-time-jump")
    assert "blue" in variable(processes, standby, "get", "color")
