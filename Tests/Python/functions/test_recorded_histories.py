"""Later SDKs must replay the histories in Tests/Releases/functions. `--with=record` adds the files that are missing."""

import lzma
import random
import uuid

import pytest
from raftoral._wire.formats import NEWEST_FORMAT

from functions.generated_programs import Generator, signals
from functions.sites import VARIANTS, Site, failure, needs_raftoral, result
from support.reference_data import REPOSITORY

FOLDER = REPOSITORY / "Tests/Releases/functions"
pytestmark = needs_raftoral


@pytest.fixture
def site(processes, address, language):
    with Site(processes, address, language) as opened:
        opened.queue = f"recorded-{language}"
        yield opened


def replay(site, text, encoding="utf-8", changed=True):
    (site.folder / "runs").write_text(text, encoding)
    worker = site.worker(replay="runs", changed=changed)
    return worker.err.text if worker.wait() else int(worker.out.text.split()[-1])


def test_an_export_replays_and_shows_changed_code(site):
    site.worker(changed=True)
    for gate in "start", "speak", "cleanup", "recall":
        site.open_gate(gate)
    runs = [site.start(*call) for call in [("shapes",), ("speaks",), ("races", 6), ("delegates", site.queue, "detached"), ("batches",)]]
    paid, counter, booking = runs[-1], site.start("counter"), site.start("booking", "cancellation")
    programs = [Generator(random.Random(seed)).sequence(2) for seed in range(12)]
    messages = [(("renamed",), ["end"]), (("patched",), "ab"), (("collect", [], 3), ["item"] * 3)]
    # The signals are stored before the runs can end.
    for call, names in messages + [(("generated", one), signals(one)) for one in programs if len(signals(one)) < 2]:
        runs.append(site.start(*call, signal=((names or ["unread"])[0], 1)))
        for name in names[1:]:
            runs[-1].signal(name, 1)
    counter.update("add", 2)
    site.await_effect("ship begins")
    booking.cancel()
    failure(booking)
    for run in runs:
        result(run)
    # A run that spans an upgrade must also keep its keys.
    assert site.ledger(paid)[-1]["key"] == str(uuid.uuid5(uuid.uuid5(uuid.UUID(paid._run_id), "id pay"), "17"))
    text = site.command("export", "--out", "-", "--query", f"TaskQueue = '{site.queue}'")
    assert replay(site, text.replace("\n", "\r\n"), "utf-16") > len(runs) and "TMPRL1100" in replay(site, text, changed=False)
    if "record" in VARIANTS and not (path := FOLDER / f"{site.language}-{NEWEST_FORMAT}.jsonl.xz").exists():
        path.write_bytes(lzma.compress(text.encode()))


@pytest.mark.parametrize("number", range(1, NEWEST_FORMAT + 1))
def test_the_recorded_histories_replay(site, number):
    text = lzma.decompress((FOLDER / f"{site.language}-{number}.jsonl.xz").read_bytes()).decode()
    assert replay(site, text) == text.count('"workflowExecutionStartedEventAttributes"')
