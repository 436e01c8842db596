"""Reads the commands and flags from the program's help. `help_of` takes the words of a command, and returns its help."""

import re


def described_flags(text: str) -> dict[str, str]:
    """The flags that a help lists, each with its description."""
    flags = {}
    options = re.sub(r"\n {20,}", " ", text.partition("USAGE:")[2])
    for names, rest in re.findall(r"^  (-[\w-]+(?:(?:, |/)-[\w-]+)*)(?: <[^>]*>)?(.*)$", options, re.MULTILINE):
        for name in re.split(", |/", names):
            assert name not in flags, f"{name} is declared twice"
            flags[name] = rest.strip()
    return flags


def commands(help_of, path: tuple[str, ...] = ()) -> dict[tuple[str, ...], dict[str, str]]:
    """Every command without subcommands, with its flags."""
    out = help_of(path)
    subcommands = re.findall(r"^  ([a-z][a-z-]*)[ ,]", out.partition("SUBCOMMANDS:")[2], re.MULTILINE)
    if not subcommands:
        return {path: described_flags(out)}
    return {command: flags for name in subcommands for command, flags in commands(help_of, (*path, name)).items()}
