"""Runs are isolated, on each runtime of TypeScript. Tests/TypeScript/isolation.js generates the functions."""

import json

from functions.programs import SCALE, output
from functions.sites import command_of, needs_raftoral


@needs_raftoral
def test_a_function_gives_one_ledger_alone_among_bad_neighbours_and_with_any_cache(address, tmp_path):
    options = json.dumps({"address": address, "first": 0, "count": 2 * SCALE})
    report = json.loads(output(tmp_path, *command_of("typescript", "isolation"), options))
    print(report)
    assert report["faults"] == [] and report["entries"] and report["neighbours"]


def test_no_function_sees_the_stores_of_the_request_that_has_loaded_the_package(address, tmp_path):
    assert json.loads(output(tmp_path, *command_of("typescript", "late_load"), address)) == ["none", "none"]


def test_only_a_failure_that_nothing_awaits_stalls_its_run(tmp_path):
    assert json.loads(output(tmp_path, *command_of("typescript", "rejections"))) == ["forgotten", "branch", "saga"]
