"""A server for each module, and a site for each language, with and without the cache."""

from pathlib import Path

import pytest

RELEASES = Path(__file__).resolve().parents[2] / "Releases"


def pytest_collection_modifyitems(config, items):
    """Leaves out the cases that have no meaning in a language. With another runtime, only the cases of its language run."""
    from functions.sites import RUNTIMES

    def languages(item):
        """A file for one language has it in its name."""
        return [*item.path.stem.split("_"), hasattr(item, "callspec") and item.callspec.params.get("language")]

    def is_meaningless(item):
        case = item.callspec.params if hasattr(item, "callspec") else {}
        language = str(case.get("language"))
        # Swift has no cache to turn off.
        is_uncached = language.startswith("swift") and case.get("cache_size") == 0
        return is_uncached or any(language in mark.args for mark in item.iter_markers("not_for"))

    others = {item for item in items if is_meaningless(item) or (RUNTIMES and RUNTIMES.keys().isdisjoint(languages(item)))}
    config.hook.pytest_deselected(items=list(others))
    items[:] = [item for item in items if item not in others]


@pytest.fixture(scope="module")
def address(program, tmp_path_factory):
    from functions.sites import VARIANTS
    from support.nodes import Processes
    from support.temporal_program import development_server

    started = Processes(program, tmp_path_factory.mktemp("functions"))
    try:
        yield development_server(started) if "reference" in VARIANTS else started.node("--bootstrap").wait_until_running().address
    finally:
        started.end_shared()


@pytest.fixture(params=["python", "typescript"])
def language(request):
    return request.param


@pytest.fixture(params=[pytest.param(1000, id="cached"), pytest.param(0, id="uncached", marks=pytest.mark.variant)])
def cache_size(request):
    return request.param


@pytest.fixture
def site(processes, address, language, cache_size):
    from functions.sites import Site

    with Site(processes, address, language, cache=cache_size) as opened:
        yield opened


@pytest.fixture(params=sorted(path.parent.name for path in RELEASES.glob("*/raftoral-*.whl")))
def packages(request, language, tmp_path_factory):
    """A folder with the released package `raftoral`. Tests share it, so that Python compiles it once."""
    from compatibility.unfinished_runs import unpack_sdk

    folder = tmp_path_factory.getbasetemp() / f"packages-{language}-{request.param}"
    return folder if folder.exists() else unpack_sdk(request.param, language, folder)


@pytest.fixture
def durable(program, monkeypatch):
    """The SDK's fixture. An installed package has an entry point for it."""
    from raftoral._testing.plugin import durable

    monkeypatch.setenv("PATH", str(program.parent), prepend=":")
    yield from durable.__wrapped__()
