"""The judge is independent of the product, and its rules have names that cases can use."""

import subprocess
import sys
from pathlib import Path

from contract.judge.rules import RULES
from contract.known_failures import KNOWN_FAILURES
from contract.suite import STORED


def test_the_judge_needs_only_the_standard_library():
    code = "import sys, contract.judge.rules; print(*{name.partition('.')[0] for name in sys.modules} - sys.stdlib_module_names)"
    command = [sys.executable, "-B", "-E", "-S", "-c", code]
    imported = subprocess.run(command, cwd=Path(__file__).parents[1], stdout=subprocess.PIPE, text=True, check=True).stdout
    assert set(imported.split()) == {"__main__", "contract"}


def test_each_stored_case_names_a_rule():
    assert {case["rule"] for case in STORED.values()} <= RULES.keys()


def test_each_known_failure_has_a_stored_case():
    for runtime, known in KNOWN_FAILURES.items():
        assert known.keys() <= {case["rule"] for case in STORED.values() if runtime in case.get("only", [runtime])}
