"""docs/reference/commands.md and the program's own help have the same commands, flags and defaults."""

import functools
import re

import pytest

from manual.documents import DOCUMENTS, lines_of_blocks
from support.nodes import Processes
from support.reference_data import REPOSITORY

PAGE = (REPOSITORY / "docs/reference/commands.md").read_text()
COMMON = "Flags of all client commands"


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


def documented(heading: str) -> dict[str, str]:
    """The flags of a section's table, each with its default."""
    section = re.search(rf"^##+ {re.escape(heading)}\n(.*?)(?=^#|\Z)", PAGE, re.MULTILINE | re.DOTALL)
    assert section, f"docs/reference/commands.md has no section '{heading}'"
    rows = re.findall(r"^\| (`-.*?`) \| (.*?) ?\| .* \|$", section[1], re.MULTILINE)
    return {flag: default for flags, default in rows for flag in re.findall(r"`(-[^`]+)`", flags)}


def helped(text: str) -> dict[str, str]:
    """The flags that the program's help lists, each with its default."""
    flags = {}
    options = re.sub(r"\n {20,}", " ", text.partition("USAGE:")[2])
    for names, rest in re.findall(r"^  (-[\w-]+(?:(?:, |/)-[\w-]+)*)(.*)$", options, re.MULTILINE):
        default = re.search(r"[( ]default:\s+([^;)]+)", rest)
        for name in re.split(", |/", names):
            assert name not in flags, f"{name} is declared twice"
            flags[name] = default[1].strip() if default else flags.get(name, "")
    return flags


def commands(help_of, path: tuple[str, ...] = ()) -> dict[tuple[str, ...], dict[str, str]]:
    """Every command without subcommands, with its flags."""
    out = help_of(path)
    subcommands = re.findall(r"^  ([a-z][a-z-]*)[ ,]", out.partition("SUBCOMMANDS:")[2], re.MULTILINE)
    if not subcommands:
        return {path: helped(out)}
    return {command: flags for name in subcommands for command, flags in commands(help_of, (*path, name)).items()}


def test_the_page_has_each_flag_of_each_command(help_of):
    found = commands(help_of)
    assert found.pop(("server", "start-dev")) == found[("dev",)]
    headings = {" ".join(("raftoral", *command)) for command in found}
    assert headings == set(re.findall(r"^##+ (raftoral .*)$", PAGE, re.MULTILINE))
    for command, flags in found.items():
        shown = documented(" ".join(("raftoral", *command)))
        if command == ("standby", "follow"):
            lacking = re.search(r"It takes the flags of \[`serve`\]\S+ except ([^.]+)", PAGE)[1] + "`-b` `-p` `-n`"
            shown |= {flag: default for flag, default in documented("raftoral serve").items() if f"`{flag}`" not in lacking}
        elif "--token-file" in flags and "--token-file" not in shown:
            shown = documented(COMMON) | shown
        if command[0] == "archive":
            shown = documented("Flags of all archive commands") | shown
        expected = {flag: default for flag, default in flags.items() if flag not in ("-h", "--help")}
        assert shown.keys() == expected.keys(), command
        for flag, default in expected.items():
            assert default in shown[flag], f"{command}: the default of {flag} is {default}"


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
