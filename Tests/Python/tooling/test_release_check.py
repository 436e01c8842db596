"""`make release-check` never reports as passed what has not run, and scripts name what a machine lacks."""

import re
import shutil
import subprocess
import sys

import pytest

from support.reference_data import REPOSITORY


def run(*command, **options):
    return subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True, check=False, timeout=120, **options)


def table_of(folder, commands):
    """The outcomes of a part, of a passing one after it and of the whole; the reasons; the exit code."""
    done = run("bash", "-uc", f"""
        . scripts/testing/parts.sh; part_logs={folder}
        first() {{ {commands}; }}
        logged_part first first; logged_part second true; table; exit $failed""")
    outcomes = re.findall(r"^\w+ +(\w+(?: run)?) +\d+ +\d+$", done.stdout, re.MULTILINE)
    return outcomes, re.findall(r"^    (.*)", done.stdout, re.MULTILINE), done.returncode


@pytest.mark.parametrize("commands, reason", [
    ("echo fetching; echo no network >&2; exit 77", "no network"),
    ("return 77", "it gave no reason"),
    ("echo 'skipped: etcd: it is missing'; echo more", "skipped: etcd: it is missing"),
    ("echo 'The example is skipped: no SDK'", "skipped: The example: no SDK"),
    ("echo ' Executed 9 tests, with 1 test skipped and 0 failures'", "skipped: 1 test of XCTest"),
])
def test_a_part_that_leaves_something_out_is_not_run(tmp_path, commands, reason):
    outcomes, reasons, code = table_of(tmp_path, commands)
    assert (outcomes, reasons[0], code) == (["not run", "passed", "partial"], reason, 0)


def test_a_skip_of_pytest_is_named(tmp_path):
    (tmp_path / "test_one.py").write_text("import pytest\ndef test_one(): pytest.skip('no SDK')\n")
    outcomes, reasons, _ = table_of(tmp_path, f"{sys.executable} -m pytest -q -rfEs {tmp_path}")
    assert (outcomes[0], reasons[0]) == ("not run", "skipped: test_one.py: no SDK")


def test_a_skip_does_not_hide_a_failure(tmp_path):
    assert table_of(tmp_path, "echo 'skipped: etcd: it is missing'; false") == (["FAILED", "passed", "FAILED"], [], 1)


def test_complete_parts_pass(tmp_path):
    assert table_of(tmp_path, "echo done") == (["passed"] * 3, [], 0)


def test_a_previous_program_must_exist(tmp_path):
    done = run("env", f"PREVIOUS={tmp_path}/raftoral", "scripts/testing/versions.sh")
    assert done.returncode == 64 and f"{tmp_path}/raftoral is not a program" in done.stderr


def test_a_system_without_apt_gets_a_list_of_what_is_missing(tmp_path):
    for name in ("bash", "curl"):
        (tmp_path / name).symlink_to(shutil.which(name))
    done = run("scripts/deps.sh", "nginx", env={"PATH": str(tmp_path)})
    assert done.returncode == 1 and "nginx" in done.stderr
    assert "(in Debian: libuv1-dev)" in done.stderr and "(in Debian: curl)" not in done.stderr
