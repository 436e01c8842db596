"""The settings of the systemd units, read as systemd.exec(5) and systemd.unit(5) describe them. deployments/systemd_check.py runs them."""

import re

import pytest

from support.reference_data import REPOSITORY


def setting(unit, name):
    text = (REPOSITORY / f"deploy/{unit}.service").read_text()
    return " ".join(re.findall(rf"^{name}=(.*)", text, re.MULTILINE))


def is_writable(unit, folder):
    """The rule with the longest path decides."""
    protected = {"strict": [""], "full": ["/usr", "/boot", "/efi", "/etc"]}[setting(unit, "ProtectSystem")]
    if setting(unit, "ProtectHome"):
        protected += ["/home", "/root"]
    # What a unit writes to a private folder is deleted when it stops.
    if setting(unit, "PrivateTmp"):
        protected += ["/tmp", "/var/tmp"]
    rules = {"": True} | dict.fromkeys(protected, False)
    for name, allows in (("ReadWritePaths", True), ("ReadOnlyPaths", False)):
        rules |= {path.removeprefix("-"): allows for path in setting(unit, name).split()}
    return rules[max((path for path in rules if f"{folder}/".startswith(f"{path}/")), key=len)]


@pytest.mark.parametrize("unit", ["raftoral", "raftoral-backup"])
@pytest.mark.parametrize("folder", ["/mnt/cold", "/srv/raftoral-archive", "/data/raftoral", "/home/raftoral", "/var/tmp/raftoral"])
def test_a_unit_writes_to_a_folder_that_the_operator_chooses(unit, folder):
    assert is_writable(unit, folder)


@pytest.mark.parametrize(("unit", "foreign"), [("raftoral", "/var/backups/raftoral"), ("raftoral-backup", "/var/lib/raftoral")])
def test_a_unit_changes_neither_the_system_nor_the_data_of_the_other(unit, foreign):
    assert not any(is_writable(unit, folder) for folder in ("/usr/bin", "/etc/raftoral", foreign))


def test_a_node_is_restarted_for_five_minutes_but_not_forever():
    pause, count, window = (int(setting("raftoral", name)) for name in ("RestartSec", "StartLimitBurst", "StartLimitIntervalSec"))
    # A node without its address ends at once. One with damaged data may take a minute.
    assert (count - 1) * pause >= 300
    assert count * 60 <= window
