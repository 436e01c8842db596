"""Keeps a light load on a cluster while a test disturbs it, and checks each result and effect: see ledger_worker.py."""

import contextlib
import json
import pathlib
import shutil
import sys

from deployments.sandbox import HOME, LONG_PATIENCE, until
from support.nodes import Program
from support.reference_data import REPOSITORY

FOLDER = HOME / "ledger"
WORKER = ["env", f"PYTHONPATH={REPOSITORY}/SDKs/Python", sys.executable, "-B", pathlib.Path(__file__).with_name("ledger_worker.py")]


@contextlib.contextmanager
def ledger(addresses, *, before=()):
    """Both SDKs complete runs before and after the block. `before` is a command that runs the worker."""
    shutil.rmtree(FOLDER, ignore_errors=True)
    FOLDER.mkdir()
    worker = Program([*before, *WORKER, addresses, FOLDER], HOME)

    def counts():
        assert worker.is_running, worker.out.text + worker.err.text[-4000:]
        return json.loads((FOLDER / "progress").read_text()) if (FOLDER / "progress").exists() else {"function": 0, "temporal": 0}

    def expect_progress():
        first = counts()
        until("both SDKs complete runs", lambda: all(count >= first[kind] + 3 for kind, count in counts().items()))

    try:
        expect_progress()
        yield
        expect_progress()
        (FOLDER / "stop").touch()
        assert worker.wait(LONG_PATIENCE) == 0, worker.out.text + worker.err.text[-4000:]
        print(worker.out.text)
    finally:
        (FOLDER / "abort").touch()
        with contextlib.suppress(Exception):
            worker.wait()
        worker.end()
