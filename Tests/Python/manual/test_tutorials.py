"""The tutorials of the manual work as they are written."""

import os

import pytest

from manual.tutorial_reader import Reader, matches
from support import run_options
from support.reference_data import REPOSITORY

TUTORIALS = REPOSITORY / "docs/tutorials"
# test_example.py runs the program of the tutorial for Swift.
IN_PYTHON = sorted({page.stem for page in TUTORIALS.glob("*.md")} - {"other-languages", "swift"})


@pytest.mark.parametrize("name", [*IN_PYTHON, pytest.param("../temporal/first-hour", id="temporal", marks=pytest.mark.variant)])
@pytest.mark.long
def test_a_python_tutorial_needs_no_other_client_than_raftoral(processes, name, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(REPOSITORY / "SDKs/Python"), prepend=os.pathsep)
    if name == "agent" and not run_options.IS_FULL:
        pytest.skip("it moves 60 MB: run make release-check PARTS=tutorials")
    text, reader = (TUTORIALS / f"{name}.md").read_text(), Reader(processes)
    reader.follow(text)
    assert len(reader.commands) == text.count("\n$ ") > 0
    assert {command.split()[0] for command in reader.commands} <= {"raftoral", "cat", "pytest"}


@pytest.mark.parametrize("language", ["Go", "TypeScript", "Java"])
def test_a_worker_in_another_language_greets(processes, language):
    if language not in run_options.WITH:
        pytest.skip(f"it downloads an SDK: pass --with={language}")
    introduction, *sections = (TUTORIALS / "other-languages.md").read_text().split("\n## ")
    reader = Reader(processes)
    reader.follow(introduction + next(section for section in sections if section.startswith(language)))
    assert reader.commands[-1] == f"raftoral workflow result hello-{language.lower()}"


def test_output_may_differ_only_in_times_and_where_text_is_omitted():
    assert matches("order-1 for 3s\n…\nend\n", "order-1   for 1m 2s\nmore\nend\n")
    assert not matches("order-1 charged\n", "order-1 charged\norder-1 charged\n")
    assert not matches("order-1 …", "order-2 charged\n")
