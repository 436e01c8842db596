"""Users' tests of web apps. They need a process of their own, because Django's settings stay."""

import subprocess
from pathlib import Path

from functions.sites import PYTHON
from support.nodes import PATIENCE, free_port
from support.reference_data import REPOSITORY


def test_web_apps_use_the_server_of_the_fixture(program, monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(program.parent), prepend=":")
    monkeypatch.setenv("RAFTORAL_ADDRESS", f"127.0.0.1:{free_port()}")
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    flags = "--noconftest", "--tb=short", "-p", "no:cacheprovider", "-p", "raftoral._testing.plugin"
    files = Path(__file__).with_name("web_cases.py"), REPOSITORY / "Examples/Functions/guide/test_web.py"
    subprocess.run([*PYTHON, "-m", "pytest", *flags, *files], cwd=tmp_path, timeout=3 * PATIENCE, check=True)
