"""scripts/checks/check_sdk_api.py finds each change of an SDK that its users can notice, and no other."""

import shutil
import subprocess
import sys

import pytest

from support.reference_data import REPOSITORY

PYTHON, TYPESCRIPT = "SDKs/Python/raftoral", "SDKs/TypeScript/dist"
# A file, a text in it, its replacement, and a part of the message.
CHANGES = [
    (f"{PYTHON}/__init__.py", '"Chunk", ', "", "'raftoral: Chunk' is gone"),
    (f"{PYTHON}/_client/handle.py", "async def cancel(", "def cancel(", "'Handle: async def cancel(self) -> None' is gone"),
    (f"{PYTHON}/_app.py", "lease: Duration | None = None", "lease: Duration = 20", "lease: Duration=20, on_max_attempts: Literal['pause', 'fail'] | None=None, strict: bool=True) -> None' is new"),
    (f"{PYTHON}/_wire/settings.py", "    tls_ca: str", "    ca: str", "'ConnectOptions: tls_ca: str | Path' is gone"),
    (f"{PYTHON}/_errors.py", "self.code = code", "self.status = code", "'CallError: code' is gone"),
    (f"{PYTHON}/testing.py", "def replay(app: App, path", "def replay(app: App, file", "'replay: def replay(app: App, path"),
    (f"{TYPESCRIPT}/index.d.ts", " Cancelled,", "", "'raftoral: Cancelled' is gone"),
    (f"{TYPESCRIPT}/options.d.ts", "attempts?:", "attempts:", "'StepOptions: attempts?: number' is gone"),
    (f"{TYPESCRIPT}/runs.d.ts", ' | "paused"', "", "'Status: type Status"),
    (f"{TYPESCRIPT}/testing.d.ts", "skip(span", "skip(id: string, span", "'Environment: skip(id: string, span: Duration)"),
]


def check(root, *flags):
    done = subprocess.run([sys.executable, "-B", REPOSITORY / "scripts/checks/check_sdk_api.py", root, *flags], capture_output=True, text=True, check=False)
    return done.returncode, done.stderr


def change(root, name, before, after):
    text = (root / name).read_text()
    assert before in text, name
    (root / name).write_text(text.replace(before, after, 1))


@pytest.fixture
def root(tmp_path):
    subprocess.run([REPOSITORY / "scripts/packaging/build-typescript.sh"], check=True)
    shutil.copytree(REPOSITORY / "SDKs", tmp_path / "SDKs")
    (tmp_path / "docs").mkdir()
    for path in REPOSITORY.glob("docs/public-api-*.txt"):
        shutil.copy(path, tmp_path / "docs")
    return tmp_path


def test_internal_changes_and_comments_pass(root):
    change(root, f"{PYTHON}/_client/handle.py", "async def _info(", "async def _described(")
    change(root, f"{PYTHON}/_worker/worker.py", "class Worker:", "class Worker(object):")
    change(root, f"{TYPESCRIPT}/options.d.ts", "The attempt number, starting at 1.", "The first is 1.")
    assert check(root) == (0, "")


def test_public_changes_fail_until_the_lists_are_written(root):
    for name, before, after, _ in CHANGES:
        change(root, name, before, after)
    code, errors = check(root)
    assert code == 1 and [message for *_, message in CHANGES if message not in errors] == []
    assert check(root, "--write") == check(root) == (0, "")
