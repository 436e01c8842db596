"""The help describes each flag, docs/reference/commands.md lists each command, and documents show only what the help has."""

import functools
import re

import pytest

from command_line.help_texts import commands
from manual.documents import DOCUMENTS, lines_of_blocks
from support.nodes import Processes
from support.reference_data import REPOSITORY

PAGE = (REPOSITORY / "docs/reference/commands.md").read_text()


@pytest.fixture(scope="module")
def help_of(program, tmp_path_factory):
    """The help of a command."""
    processes = Processes(program, tmp_path_factory.mktemp("help"))

    @functools.cache
    def read(path):
        code, out, err = processes.run(*path, "--help")
        assert code == 0, f"{path}: {err}"
        return out

    return read


def rows(heading: str) -> list[list[list[str]]]:
    """For each row of a section's table, the words in backticks of each cell."""
    section = re.search(rf"^#+ {re.escape(heading)}\n(.*?)(?=^#|\Z)", PAGE, re.MULTILINE | re.DOTALL)
    assert section, f"docs/reference/commands.md has no section '{heading}'"
    return [[re.findall(r"`([^`]+)`", cell) for cell in row.split("|")] for row in re.findall(r"^\| (`.*)", section[1], re.MULTILINE)]


def test_the_page_lists_each_command(help_of):
    listed = set()
    for names, subcommands, *_ in rows("Commands and settings"):
        listed |= {(name, subcommand) for name in names for subcommand in subcommands} or {(name,) for name in names}
    assert listed == commands(help_of).keys()


def test_the_help_describes_each_flag_of_each_command(help_of):
    found = commands(help_of)
    assert found[("server", "start-dev")] == found[("dev",)]
    for command, flags in found.items():
        assert [flag for flag, description in flags.items() if not re.match(r"[^(]+\w", description)] == [], command


def test_the_page_lists_the_flags_that_all_client_commands_have(help_of):
    # `standby promote` calls standbys and no cluster.
    clients = [flags for command, flags in commands(help_of).items() if "--token-file" in flags and command != ("standby", "promote")]
    common = {flag for flag in set.intersection(*map(set, clients)) if flag.startswith("--")} - {"--help"}
    assert {flag for flags, *_ in rows("Flags of all client commands") for flag in flags} == common


def test_the_page_names_no_flag_that_the_help_lacks(help_of):
    known = {flag for flags in commands(help_of).values() for flag in flags}
    assert set(re.findall(r"(?<![\w-])--[a-z][a-z-]*", PAGE)) - known == set()


def shown_commands():
    """Every `raftoral …` that a document shows: where, and its words."""
    for document in DOCUMENTS:
        shown = re.findall(r"`(raftoral [^`]+)`", document.read_text())
        for lines in lines_of_blocks(document):
            shown += [command for line in lines for command in line.split(" && ") if command.startswith("raftoral ")]
        for command in shown:
            yield f"{document.name}: {command}", command.split()[1:]


def test_flags_of_commands(help_of):
    """Each subcommand and each flag is one that the program's help lists."""
    count = 0
    for where, words in shown_commands():
        path = ()
        for word in words:
            if not re.search(rf"^  ([a-z-]+, )*{re.escape(word)}(,| |$)", help_of(path).partition("SUBCOMMANDS:")[2], re.MULTILINE):
                break
            path += (word,)
        if not path and words not in (["--version"], ["PORT"]):
            path = ("serve",)
            assert words[0].startswith("-") or words[0] == "…", where
        if path == ("standby",):
            path += ("follow",)
        known = help_of(path) + (help_of(("serve",)) if path == ("config", "check") else "")
        for flag in re.findall(r"(?<!\S)--[a-z][a-z-]*", " ".join(words)):
            assert flag in known, f"{where}: no {flag}"
        count += 1
    assert count > 20
