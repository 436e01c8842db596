"""scripts/checks/check_structure.py finds each kind of mistake in the structure of the sources."""

import subprocess
import sys

import pytest

from support.reference_data import REPOSITORY

PART = (
    "extension Execution { var pause: PausePart { PausePart(run: self) } }\n\n"
    "/// - State: `pauses`, `pauseMemory`.\nstruct PausePart: RunPart {\n    var count: Int { run.state.pauses.count }\n}\n"
)
SOUND = {
    "Engine/Pauses/Pauses": PART,
    "Features/Pauses/Calls": "let last = run.state.pauses.last\n",
    "Engine/Runs/Execution": "var pauseMemory = 0\nvisitor.visit(pause, &value)  // not state.pauses\nlet count = run.pause.count\n",
    "Engine/Shards/Pauses/Remote": "if scope.isSpread { run.state.pauses = [] }\n",
}
PLANTED = {
    "a field in another feature": ("Engine/Resets/Resets", "run.state.pauses = []\n", "Resets.swift:1: 'pauses' is the state of"),
    "a field in another module": ("Workflows/Pauses/Rows", "\nlet all = stored.state.pauses\n", "Rows.swift:2: 'pauses'"),
    "a field of a parameter": ("Engine/Resets/Resets", "func f(next: inout ExecutionState) { next.pauses = [] }\n", "'pauses'"),
    "a field in an extension": ("Engine/Resets/Resets", "extension ExecutionState {\n    var n: Int { pauses.count }\n}\n", "'pauses'"),
    "a field in the layer of shards": ("Engine/Shards/Resets/Remote", "run.state.pauses = []\n", "'pauses'"),
    "a branch on sharding": ("Features/Pauses/Calls", "if scope.isSpread {}\n", "branches on sharding"),
    "a value in memory": ("Engine/Resets/Resets", "run.pauseMemory = 1\n", "'pauseMemory'"),
    "a part that no run has": ("Engine/Runs/Execution", "", "add it to Execution.visitParts"),
    "a part without fields": ("Engine/Pauses/Pauses", PART.replace("- State:", ""), "names no fields"),
}


def check(root, sources):
    for name, text in sources.items():
        path = root / "Sources/1-Layer" / f"{name}.swift"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    command = [sys.executable, "-B", REPOSITORY / "scripts/checks/check_structure.py", root]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def test_sound_sources_pass(tmp_path):
    result = check(tmp_path, SOUND)
    assert (result.returncode, result.stderr) == (0, "")


@pytest.mark.parametrize("mistake", PLANTED)
def test_a_planted_mistake_is_found(tmp_path, mistake):
    name, text, expected = PLANTED[mistake]
    result = check(tmp_path, {**SOUND, name: text})
    assert result.returncode == 1
    assert expected in result.stderr
