"""Changed TypeScript code continues rightly, or stalls. Tests/TypeScript has the generator, and the tests of single rules.

The contract's suite also draws deploys, sagas and races, so the two generators of those are variants.
"""

import json

import pytest

from compatibility.releases import RELEASES, unpack
from functions.programs import SCALE, output
from functions.sites import needs_raftoral, node_command
from support.reference_data import REPOSITORY

FOLDER = REPOSITORY / "Tests/TypeScript"


def unpacked(version, folder):
    unpack(next(RELEASES.glob(f"*/raftoral-{version}*.tgz")), folder / version)
    return str(folder / version / "package")


@pytest.mark.variant
def test_an_edit_that_is_deployed_at_any_task_continues_rightly_or_stalls(tmp_path):
    report = json.loads(output(tmp_path, *node_command(), FOLDER / "changes.js", json.dumps({"first": 0, "count": 60 * SCALE})))
    print(report)
    assert report["faults"] == [] and report["stalled"] and report["continued"]


@pytest.mark.variant
def test_sagas_and_races_give_one_ledger_through_any_limiter_or_stall(tmp_path):
    report = json.loads(output(tmp_path, *node_command(), FOLDER / "blocks.js", json.dumps({"first": 0, "count": 60 * SCALE})))
    print(report)
    assert report["faults"] == [] and report["ended"]["swapping"] and len(report["stalled"]) == 3


def test_no_step_vanishes_shares_its_key_or_loses_its_compensation(tmp_path):
    report = json.loads(output(tmp_path, *node_command(), FOLDER / "generated_ends.js", json.dumps({"first": 0, "count": 100 * SCALE})))
    print(report)
    assert report.pop("faults") == [] and all(report.values())


def test_sagas_and_races_that_release_0_6_has_begun_give_its_ledger(tmp_path):
    options = {"first": 0, "count": 20 * SCALE, "released": unpacked("0.6.0", tmp_path)}
    report = json.loads(output(tmp_path, *node_command(), FOLDER / "blocks.js", json.dumps(options)))
    print(report)
    assert report["faults"] == [] and len(report["ended"]) == 4


@needs_raftoral
def test_the_single_rules_hold(program, processes, address, tmp_path, monkeypatch):
    for words in ["create", "acme"], ["create", "small"], ["update", "small", "--max-history-bytes", 1 << 20]:
        code, _, error = processes.run("namespace", *words, "--address", address)
        assert code == 0, error
    monkeypatch.setenv("PATH", str(program.parent), prepend=":")
    monkeypatch.setenv("RAFTORAL_ADDRESS", address)
    monkeypatch.setenv("RELEASED", unpacked("0.5.0", tmp_path))
    monkeypatch.setenv("FORMAT_2", unpacked("0.6.0", tmp_path))
    monkeypatch.setenv("PREVIOUS", unpacked("0.7.0", tmp_path))
    for name in (f"{topic}.test.js" for topic in ("bad_deploys", "blocks", "ends", "keys", "replay", "types", "unfit", "upgrade")):
        assert "# fail 0" in output(tmp_path, *node_command(), "--test-reporter=tap", FOLDER / name)
