"""All commands spell their flags and values alike, and their help begins with their own flags."""

import json
import re
import subprocess

import pytest

USAGE = 64
# Whichever command has a name on the left also has the one on the right.
COMPANIONS = {
    "query": "q", "yes": "y", "output": "o", "namespace": "n", "run": "run-id", "build": "build-id", "value": "input",
    "queue": "task-queue", "input": "input-file",
}
DURATION = re.compile(r"timeout|interval|delay|retention|jitter|window|^wait$|-keep$|-lag-|expires")


def leaves(command, path=()):
    for below in command.get("subcommands", []):
        words = (*path, below["commandName"])
        if "subcommands" in below:
            yield from leaves(below, words)
        elif words != ("help",):
            yield words, below


@pytest.fixture(scope="module")
def flags(program):
    """Every flag of every command: the command's words, the flag's names, and the parser's description of it."""
    root = json.loads(subprocess.check_output([program, "--experimental-dump-help"]))["command"]
    return [
        (words, {name["name"] for name in flag["names"]}, flag)
        for words, command in leaves(root) for flag in command["arguments"] if flag["shouldDisplay"] and "names" in flag
    ]


def test_a_flag_has_the_same_names_in_all_commands(flags):
    known = {(words, name) for words, names, _ in flags for name in names}
    assert len(known) > 1000
    assert sorted((words, name) for words, name in known if name in COMPANIONS and (words, COMPANIONS[name]) not in known) == []
    assert [(words, names) for words, names, flag in flags if not flag.get("abstract")] == []


def test_every_duration_size_and_choice_is_read_as_people_type_it(flags, processes):
    typed = {"duration": ["90s", "1.5h", "2 days", "1h 30min", "1w"], "time": ["2026-01-31", "2026-01-31 13:00+01:00", "2h ago"]}
    lines, seen = {}, set()
    for words, _, flag in flags:
        name = flag["preferredName"]["name"]
        if flag["kind"] != "option" or (name, flag["abstract"]) in seen:
            continue
        seen.add((name, flag["abstract"]))
        assert flag["valueName"] == "duration" or not DURATION.search(name), (words, name)
        values = [value.upper().replace("-", "_") for value in flag.get("allValues", [])] + typed.get(flag["valueName"], [])
        if flag["valueName"] == "size":
            values = ["1GiB", "1.5 gb"] if name == "memory" else ["2MiB", "1.5 mb"]
        for value in values:
            lines.setdefault(words, []).append(f"--{name}={value}")
    assert len(lines) > 15
    for words, line in lines.items():
        # The parser reads values in order and stops at the first wrong one, so no command runs.
        code, _, err = processes.run(*words, *line, line[0].partition("=")[0] + "=nonsense")
        assert code == USAGE and "The value 'nonsense' is invalid" in err, (words, err)


@pytest.mark.parametrize("text", ["30", "6M", "1 30m", "1h1h", "-1h", "1e9d", "9" * 400 + "d"], ids=lambda text: text[:8])
def test_an_ambiguous_duration_is_refused(processes, text):
    code, _, err = processes.run("token", "create", f"--expires-in={text}")
    assert code == USAGE and "duration" in err.partition("': ")[2], err


@pytest.mark.parametrize(("command", "first"), [("workflow start", "--type"), ("schedule update", "--cron"), ("serve", "-a,")])
def test_help_begins_with_the_flags_of_the_command(processes, command, first):
    code, out, _ = processes.run(*command.split(), "--help")
    listed = re.findall(r"^  (-\S+)", out.partition("USAGE:")[2], re.MULTILINE)
    assert code == 0 and listed[0] == first and len(listed) == len(set(listed)) and "--tls-ca" in listed
    assert processes.run("help", *command.split())[1] == out


def test_files_take_common_spellings(processes, monkeypatch):
    home = processes.directory / "home"
    home.mkdir()
    monkeypatch.setenv("HOME", str(home))
    (home / "token").write_text("s" * 40)
    (home / "conf").write_text("; ours\nexport RAFTORAL_ADDRESS=127.0.0.1:9 ; here\n[client] ; too\ntoken-file = ~/token\n")
    assert processes.run("ui", "--config", home / "conf") == (0, f"http://127.0.0.1:9/#token={'s' * 40}\n", "")
    (home / "access").write_text("; ours\ncert a Operator,worker ; both\ncert b reader:x, worker:x\ncert c operator,worker:x\n")
    [mistake] = json.loads(processes.run("config", "check", home / "access", "-o", "json")[1])["mistakes"]
    assert "line 4" in mistake and "ambiguous" in mistake


def test_completion_offers_the_values_of_a_flag(processes):
    script = processes.run("completion", "bash")[1]
    script += "\nCOMP_WORDS=(raftoral schedule update --clear ji) COMP_CWORD=4; _raftoral raftoral ji --clear; echo $COMPREPLY"
    assert subprocess.run(["bash"], input=script, capture_output=True, text=True, check=True).stdout == "jitter\n"
