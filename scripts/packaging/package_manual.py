"""The manual page raftoral(1), from the program's own description of its commands."""

import json
import time
from collections.abc import Iterator
from typing import Any

from package_program import SUMMARY, Program, output

# As `ToolInfoV0` of swift-argument-parser describes them.
Command = dict[str, Any]
Argument = dict[str, Any]

END = r""".SH ENVIRONMENT
.TP
.BI RAFTORAL_ NAME
Sets the flag of this name: RAFTORAL_DATA_DIR is \-\-data\-dir.
A flag beats the environment, which beats the file of \-\-config or RAFTORAL_CONFIG.
.TP
.B TEMPORAL_ADDRESS, TEMPORAL_NAMESPACE, TEMPORAL_API_KEY, TEMPORAL_TLS_*
Client commands take them as Temporal's SDKs do.
.TP
.B AWS_*
The endpoint, region and credentials of an archive in S3.
.SH FILES
.TP
.I /etc/raftoral/raftoral.conf
The settings of raftoral.service, raftoral\-backup.service and raftoral\-verify.service.
.TP
.I /usr/share/doc/raftoral/docs
The manual. Begin with README.md.
"""


def escaped(text: str) -> str:
    """groff_man_style(7), "Portability": the characters that would be changed or obeyed."""
    special = {"\\": r"\e", "-": r"\-", "'": r"\(aq", '"': r"\(dq", "`": r"\(ga", "^": r"\(ha", "~": r"\(ti"}
    return r"\&" + "".join(special.get(letter, letter if letter.isascii() else rf"\[u{ord(letter):04X}]") for letter in text)


def paragraphs(text: str) -> Iterator[str]:
    """Indented lines are examples, and stay as they are."""
    for line in text.splitlines():
        if line.startswith(" "):
            yield from (".EX", escaped(line), ".EE")
        elif line:
            yield from (".PP", escaped(line))


def leaves(command: Command) -> Iterator[Command]:
    for below in command.get("subcommands", []):
        if below["shouldDisplay"] and below["commandName"] != "help":
            yield from leaves(below) if below.get("subcommands") else [below]


def shown(command: Command) -> list[Argument]:
    builtin = [argument for argument in command.get("arguments", []) if argument["kind"] == "flag"]
    builtin = [argument for argument in builtin if argument["valueName"] in ("help", "version")]
    return [argument for argument in command.get("arguments", []) if argument["shouldDisplay"] and argument not in builtin]


def entries(arguments: list[Argument]) -> Iterator[str]:
    for argument in arguments:
        names = ", ".join(("--" if name["kind"] == "long" else "-") + name["name"] for name in argument.get("names", []))
        value = "" if argument["kind"] == "flag" else argument["valueName"].upper()
        default = argument.get("defaultValue") if value else None
        yield ".TP"
        yield rf"\fB{escaped(names)}\fR{' ' if names and value else ''}\fI{escaped(value)}\fR"
        choices = f" One of: {', '.join(argument['allValues'])}." if argument.get("allValues") else ""
        yield escaped(argument.get("abstract", "") + choices + (f" Default: {default}." if default else ""))


def lines(program: Program) -> Iterator[str]:
    root = json.loads(output(program.path, "--experimental-dump-help"))["command"]
    commands = list(leaves(root))
    clients = [command for command in commands if any(argument["valueName"] == "token-file" for argument in shown(command))]
    common = [argument for argument in shown(clients[0]) if all(argument in shown(client) for client in clients)]
    yield f'.TH RAFTORAL 1 {time.strftime("%Y-%m-%d", time.gmtime(program.time))} "Raftoral {program.version}"'
    yield from (".nh", ".ad l", ".SH NAME", rf"raftoral \- {SUMMARY}")
    yield from (".SH SYNOPSIS", ".B raftoral", r"[\fICOMMAND\fR] [\fIFLAGS\fR]", ".SH DESCRIPTION", escaped(root["abstract"]))
    yield from paragraphs(root["discussion"])
    yield ".SH COMMANDS"
    for command in commands:
        own = [argument for argument in shown(command) if command not in clients or argument not in common]
        values = [argument["valueName"].upper() for argument in own if argument["kind"] == "positional"]
        yield ".SS " + escaped(" ".join([*command["superCommands"], command["commandName"], *values]))
        yield escaped(command.get("abstract", "") + (" A client command." if command in clients else ""))
        yield from paragraphs(command.get("discussion", ""))
        yield from entries(own)
    yield ".SH FLAGS OF ALL CLIENT COMMANDS"
    yield from entries(common)


def manual_page(program: Program) -> str:
    return "\n".join(lines(program)) + "\n" + END
