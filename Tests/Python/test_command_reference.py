"""docs/reference/commands.md and the program's own help have the same commands, flags and defaults."""

import re

from reference_data import REPOSITORY

PAGE = (REPOSITORY / "docs/reference/commands.md").read_text()
COMMON = "Flags of all client commands"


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
    for names, rest in re.findall(r"^  (-[\w-]+(?:, -[\w-]+)*)(.*)$", options, re.MULTILINE):
        default = re.search(r"\(default:\s+([^;)]+)", rest)
        for name in names.split(", "):
            flags[name] = default[1].strip() if default else flags.get(name, "")
    return flags


def commands(processes, path: tuple[str, ...] = ()) -> dict[tuple[str, ...], dict[str, str]]:
    """Every command without subcommands, with its flags."""
    code, out, err = processes.run(*path, "--help")
    assert code == 0, err
    subcommands = re.findall(r"^  ([a-z][a-z-]*) ", out.partition("SUBCOMMANDS:")[2], re.MULTILINE)
    if not subcommands:
        return {path: helped(out)}
    return {command: flags for name in subcommands for command, flags in commands(processes, (*path, name)).items()}


def test_the_page_has_each_flag_of_each_command(processes):
    found = commands(processes)
    assert found.pop(("server", "start-dev")) == found[("dev",)]
    headings = {" ".join(("raftoral", *command)) for command in found}
    assert headings == set(re.findall(r"^##+ (raftoral .*)$", PAGE, re.MULTILINE))
    for command, flags in found.items():
        shown = documented(" ".join(("raftoral", *command)))
        if "--token-file" in flags:
            shown = documented(COMMON) | shown
        # Every command has these two. Only a start of a workflow has a --version with a default.
        expected = {flag: default for flag, default in flags.items() if flag not in ("-h", "--help", "--version") or default}
        assert shown.keys() == expected.keys(), command
        for flag, default in expected.items():
            assert default in shown[flag], f"{command}: the default of {flag} is {default}"
