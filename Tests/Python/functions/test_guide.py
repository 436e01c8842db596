"""The examples of the guide in docs/functions work, and show every public call of both SDKs."""

import asyncio
import re
import subprocess
from pathlib import Path

import pytest
import raftoral
from temporalio import activity
from temporalio.client import Client
from temporalio.worker import Worker

from functions.sites import PYTHON, node_command
from support.nodes import PATIENCE, Processes, wait_for
from support.reference_data import REPOSITORY

EXAMPLES = REPOSITORY / "Examples/Functions"
# The names of calls in the lists of the public API.
CALLS = {
    "python": r"\bdef ([a-zA-Z]\w*)\(",
    "typescript": r"^(?:(?:Attempt|Context): readonly |\w+: (?:function )?(?=\w+[<(]))(?!constructor)(\w+)",
}
# It needs an installed wheel, so test_packages.py calls it.
NOT_SHOWN = {"program"}
shipping = raftoral.App("shipping")


@shipping.function
async def ship(ctx: raftoral.Context, label: str) -> str:
    return f"shipped with {label}"


@activity.defn
async def print_label(item: str) -> str:
    return f"the label of {item}"


def checker(language: str) -> list[str | Path]:
    """Python needs its own process too, because the SDK's test helper installs an audit hook that cannot be removed."""
    if language == "typescript":
        return [*node_command(), REPOSITORY / "Tests/TypeScript/guide.test.js"]
    plugins = ["--noconftest", "-p", "no:cacheprovider", "-p", "raftoral._testing.plugin"]
    return [*PYTHON, "-m", "pytest", "-x", *plugins, EXAMPLES / "guide/test_purchase.py", Path(__file__).with_name("python_guide.py")]


def test_the_examples_do_what_the_guide_says(processes: Processes, language: str, monkeypatch: pytest.MonkeyPatch) -> None:
    command = checker(language)
    server = processes.launch("test-server")
    address = wait_for("the test server", lambda: re.search(r"test server .* at (\S+),", server.out.text))[1]
    monkeypatch.setenv("PATH", str(processes.program.parent), prepend=":")
    monkeypatch.setenv("RAFTORAL_ADDRESS", address)
    monkeypatch.setenv("RAFTORAL_TEST_SERVER", address)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")

    async def check() -> None:
        async with shipping.serve(address), Worker(await Client.connect(address), task_queue="labels", activities=[print_label]):
            await asyncio.to_thread(subprocess.run, command, cwd=processes.directory, timeout=3 * PATIENCE, check=True)

    asyncio.run(check())


def test_the_guide_shows_every_public_call(language: str) -> None:
    calls = set(re.findall(CALLS[language], (REPOSITORY / f"docs/public-api-{language}.txt").read_text(), re.MULTILINE))
    pages = "".join(page.read_text() for page in (REPOSITORY / "docs/functions").glob("*.md"))
    suffix = "py" if language == "python" else "ts"
    code = "".join(re.findall(rf"/guide/\S+\.{suffix} -->\n```(.*?)```", pages, re.DOTALL))
    # Members, calls, and what TypeScript takes from an attempt or puts into a codec.
    shown = set(re.findall(r"(?<=\.)\w+|\w+(?=[(<]| }|: \()", code))
    assert {"step", "key", "replay"} <= calls and calls - shown <= NOT_SHOWN


@pytest.mark.parametrize("sources", ["Python/raftoral/**/*.py", "TypeScript/src/**/*.ts"])
def test_an_sdk_has_the_messages_that_troubleshooting_quotes(sources: str) -> None:
    section = (REPOSITORY / "docs/operating/troubleshooting.md").read_text().split("## Errors of durable functions")[1]
    quoted = [text for cell in re.findall(r"^\| `(.*?)` \|", section, re.MULTILINE) for text in cell.split("`, `")]
    code = "".join(path.read_text() for path in (REPOSITORY / "SDKs").glob(sources))
    assert quoted and [text for text in quoted if text not in code] == []
