"""Commands that the documents show work: `make` targets in their smallest form on what is built, blocks of commands as they
stand. test_command_reference.py checks the flags of single commands. `scripts/release-check.sh` runs what takes longer."""

import os
import re
import subprocess

import pytest

from manual.documents import DOCUMENTS, lines_of_blocks
from support.namespaces import Machines
from support.nodes import Output, wait_for
from support.reference_data import REPOSITORY
from tooling.make import make, names_in

MAKEFILE = (REPOSITORY / "Makefile").read_text()
# The smallest form of the targets that run our programs.
SMALLEST = {"simulate": ["simulate", "COUNT=1", "SEED=1"], "speed": ["simulate", "MEASURE=speed", "SECONDS=5"]}
# The file of Tests/Python that each of these names of `make stress` runs at full size.
LONGER = {
    "kills": "faults/test_kill_nine.py",
    "churn": "faults/test_membership_churn.py",
    "everything": "faults/test_everything.py",
    "kills-deploy": "faults/test_deploy_kills.py",
    "kills-temporal": "faults/test_temporal_kills.py",
    "polls-temporal": "temporal_api/test_temporal_polls.py",
    "kills-orders": "faults/test_order_kills.py",
    "objects": "faults/test_object_ledger.py",
}
# Covered by `make test-all` itself, by test_cluster_script.py, by test_contributor_loop.py and by tests below; the rest run no
# program of ours.
ELSEWHERE = {
    "test", "test-all", "quick", "check", "build", "fuzz", "cluster", "failover", "cluster-stop", "certs",
}
NO_PROGRAM = {"help", "deps", "format", "proto", "clean", "public-api", "reference"}


@pytest.mark.parametrize("target", SMALLEST)
def test_smallest_form(program, target):
    done = make(program, *SMALLEST[target])
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("target", LONGER)
@pytest.mark.variant
def test_a_target_selects_its_tests_and_passes_its_settings(program, target):
    """The tests themselves run once, in their own files."""
    done = make(program, "stress", f"NAME={target}", "SCALE=0.5", "SEED=7", PYTEST_ADDOPTS="--collect-only", RAFTORAL="")
    assert done.returncode == 0, done.stdout + done.stderr
    assert set(re.findall(r"(\w+/\w+\.py)::", done.stdout)) == {LONGER[target]}
    assert {f"RAFTORAL={program.parent}/raftoral", "--full", "--scale=0.5", "--seed=7"} <= set(done.stdout.split())


def test_the_raft_traces_of_this_repository_pass_without_the_reference_data(program, tmp_path):
    done = subprocess.run(
        [REPOSITORY / "scripts/testing/conformance.sh", program.parent / "raft-conformance"], capture_output=True, text=True, check=False,
        timeout=600, env=os.environ | {"RAFT_TESTDATA": str(tmp_path / "none"), "RAFTORAL_TESTDATA_REQUIRED": ""})
    assert done.returncode == 0, done.stdout + done.stderr
    assert "Tests/Swift/RaftTests/Traces:" in done.stdout and "skipped: recorded Raft traces" in done.stderr


def test_every_target_is_covered():
    targets = set(re.findall(r"^([a-z-]+):.*## ", MAKEFILE, re.MULTILINE))
    script = (REPOSITORY / "scripts/release-check.sh").read_text()
    released = set(re.findall(r"make ([a-z][a-z-]*)", script))
    assert targets - set(SMALLEST) - ELSEWHERE - NO_PROGRAM - released == {"release-check"}
    for document in DOCUMENTS:
        named = re.findall(r"(?:`|^)(?:\w+ -\w+ \d+ )?make ([a-z][a-z-]*)[^`\n]*(?:`|$)", document.read_text(), re.MULTILINE)
        assert set(named) - {"it"} <= targets, document


@pytest.mark.parametrize(("target", "exempt"), [("bench", "chart"), ("stress", "kills")])
def test_every_name_of_a_target_is_covered(target, exempt):
    """`chart` runs no program of ours, and `kills` is a part of `crash`."""
    named = re.compile(rf"make {target} NAME=([a-z-]+)")
    assert set(named.findall((REPOSITORY / "scripts/release-check.sh").read_text())) | {exempt} == names_in(target)
    for document in DOCUMENTS:
        assert set(named.findall(document.read_text())) <= names_in(target), document


def test_programs_and_scripts_that_documents_name_exist(program):
    for document in DOCUMENTS:
        text = document.read_text()
        for name in re.findall(r"scripts/[a-z/-]+\.sh", text):
            assert (REPOSITORY / name).exists(), f"{document}: {name}"
        for name in re.findall(r"scripts/example\.sh ([a-z][a-z-]+)", text):
            assert (program.parent / name).exists(), f"{document}: scripts/example.sh {name}"


# MARK: - The program's own commands


def test_flags_of_the_simulator(program):
    helped = subprocess.run([program.parent / "raftoral-sim", "--help"], capture_output=True, text=True, check=True).stdout
    shown = [
        flag
        for document in DOCUMENTS
        for command in re.findall(r"raftoral-sim( --[^`#\n]*)", document.read_text())
        for flag in re.findall(r"--[a-z-]+", command)
    ]
    assert len(shown) > 5
    assert {flag for flag in shown if flag not in helped} == set()


BLOCKS = [
    pytest.param(lines, id=f"{document.stem}-{number}")
    for document in DOCUMENTS
    for number, lines in enumerate(lines_of_blocks(document))
    if any("--bootstrap" in line for line in lines) and not any("…" in line for line in lines)
]


def serve(machines, line, options):
    """Starts a node and waits until it runs."""
    node = machines.start(
        "machine", "bash", "-c", f"exec {line}", stdout=subprocess.PIPE, stderr=subprocess.PIPE, **options)
    out, err = Output(node.stdout), Output(node.stderr)
    node.stdout = node.stderr = None
    wait_for(line, lambda: node.poll() is not None or "Press Ctrl+C" in out.text)
    assert node.poll() is None, f"{line}\n{out.text}{err.text}"


@pytest.mark.parametrize("lines", BLOCKS)
def test_what_the_blocks_show(program, tmp_path, lines):
    """From top to bottom on a machine of their own, each server in a terminal of its own."""
    machines = Machines(["machine"])
    environment = os.environ | {"PATH": f"{program.parent}:{os.environ['PATH']}"}
    options = {"cwd": tmp_path, "env": environment, "stdin": subprocess.DEVNULL}
    try:
        for line in lines:
            if line.startswith("make build"):
                continue
            if line == "make certs":
                line = f"NAMES='machine 127.0.0.1' {REPOSITORY}/scripts/certs.sh {tmp_path}/.certs"
            if line.startswith("raftoral -"):
                serve(machines, line, options)
            else:
                done = subprocess.run(
                    machines.command("machine", "bash", "-c", line), capture_output=True, text=True, check=False,
                    timeout=120, **options)
                assert done.returncode == 0, f"{line}\n{done.stdout}{done.stderr}"
    finally:
        machines.close()


def test_blocks_that_start_nodes_are_found():
    assert {block.id.split("-")[0] for block in BLOCKS} >= {"commands", "security"}
