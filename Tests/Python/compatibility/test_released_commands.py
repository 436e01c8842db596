"""The commands and flags of each release stay, and its command lines keep their meaning. Help and errors may be reworded."""

import copy
import json
import lzma
import os
import shlex
import subprocess

import pytest
import raftoral_pb2 as pb

from compatibility.releases import RELEASES
from support.nodes import PATIENCE

pytestmark = pytest.mark.parametrize("release", sorted(path.parent.name for path in RELEASES.glob("*/commands.json.xz")))


def released_commands(release):
    return json.loads(lzma.decompress((RELEASES / release / "commands.json.xz").read_bytes()))["command"]


def spellings(command, parent=""):
    """Each command under each of its names."""
    for name in (command["commandName"], *command.get("aliases", [])):
        yield parent + name, command
        for subcommand in command.get("subcommands", []):
            yield from spellings(subcommand, f"{parent}{name} ")


def arguments_of(command):
    """Flags by each of their names, and the other arguments by their positions."""
    arguments = command.get("arguments", [])
    positional = [each for each in arguments if each["kind"] == "positional"]
    flags = {
        ("--" if name["kind"] == "long" else "-") + name["name"]: each for each in arguments for name in each.get("names", [])
    }
    return flags | {f"argument {position}": each for position, each in enumerate(positional, 1)}


def abilities(argument):
    """A later version may only add to these."""
    return {
        argument["kind"], f"parsing {argument['parsingStrategy']}",
        *(name for name in ("isOptional", "isRepeating") if argument[name]),
        *(f"value {value}" for value in argument.get("allValues", [])),
    }


def breaking_changes(new, old):
    commands = dict(spellings(new))
    for path, released in spellings(old):
        if path not in commands:
            yield f"{path} is missing"
            continue
        if released.get("defaultSubcommand") not in (None, commands[path].get("defaultSubcommand")):
            yield f"{path} has another default subcommand"
        now, before = arguments_of(commands[path]), arguments_of(released)
        for name, argument in before.items():
            if name not in now:
                yield f"{path} {name} is missing"
            elif lost := abilities(argument) - abilities(now[name]):
                yield f"{path} {name} has lost {sorted(lost)}"
        kept = [now.get(name) for name in before]
        yield from (f"{path} needs {name}" for name, each in now.items() if not each["isOptional"] and each not in kept)


def test_every_command_and_flag_of_a_release_stays(processes, release):
    code, out, err = processes.run("--experimental-dump-help")
    assert code == 0, err
    assert list(breaking_changes(json.loads(out)["command"], released_commands(release))) == []


def test_the_comparison_finds_what_breaks_a_script(release):
    old = dict(spellings(released_commands(release)))["raftoral variable"]
    new = copy.deepcopy(old)
    commands = dict(spellings(new))
    commands["variable cas"]["commandName"] = "swap"
    flags = arguments_of(commands["variable get"])
    flags["--output"].update(allValues=["table", "yaml"], names=[{"kind": "long", "name": "output"}])
    flags["--stale"].update(isOptional=False, names=[{"kind": "long", "name": "fresh"}])
    assert set(breaking_changes(new, old)) == {
        "variable cas is missing", "variable get -o is missing", "variable get --output has lost ['value json']",
        "variable get --stale is missing", "variable get needs --fresh",
    }


def outcome(processes, node, line):
    """A row of `command-lines.tsv`."""
    node.variables.Put(pb.PutRequest(key="k", value=b"unchanged"), timeout=PATIENCE)
    words, environment = shlex.split(line.replace("@", node.address)), dict(os.environ)
    while words[0].startswith("RAFTORAL_"):
        name, value = words.pop(0).split("=", 1)
        environment[name] = value
    done = subprocess.run(
        [processes.program, *words], env=environment, cwd=processes.directory, input="", capture_output=True, text=True,
        timeout=PATIENCE, check=False)
    form = "json" if done.stdout.startswith(("{", "[")) else "text" if done.stdout else "stderr" if done.stderr else "nothing"
    value = node.variables.Get(pb.GetRequest(key="k"), timeout=PATIENCE).value.decode()
    return f"{line}\t{done.returncode}\t{form}\t{value!r}"


def test_the_command_lines_of_a_release_keep_their_meaning(processes, release):
    [node] = processes.cluster(1)
    (processes.directory / "json.conf").write_text(f"address = {node.address}\noutput = json\n")
    rows = (RELEASES / release / "command-lines.tsv").read_text().splitlines()
    assert [outcome(processes, node, row.partition("\t")[0]) for row in rows] == rows
