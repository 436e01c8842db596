"""What commands print and end with, for people at a terminal and for scripts."""

import json
import os
import pty
import subprocess

import pytest
import raftoral_pb2 as pb

from support.nodes import (
    PATIENCE,
    Processes,
    free_port,
    json_payload,
    wait_for,
)

# Documented in docs/reference/commands.md.
FAILED, NOT_FOUND, UNAVAILABLE, USAGE = 1, 3, 4, 64


@pytest.fixture(scope="module")
def node(program, tmp_path_factory):
    started = Processes(program, tmp_path_factory.mktemp("commands"))
    yield started.node("--bootstrap").wait_until_running()
    started.end_all()


def on(processes, node, *arguments):
    return processes.run(*arguments, "--address", node.address)


def test_exit_codes_tell_what_happened(processes, node):
    codes = {
        ("workflow", "start", "--type", "ping_pong", "--input", '{"message":"no"}', "--wait"): FAILED,
        ("workflow", "result", "nobody-knows"): NOT_FOUND,
        ("workflow", "describe", "nobody-knows"): NOT_FOUND,
        ("variable", "get", "nothing"): NOT_FOUND,
        ("variable", "cas", "nothing", "x", "--revision", "7"): FAILED,
        ("cluster", "remove", "77"): NOT_FOUND,
        ("cluster", "status"): 0,
    }
    assert {command: on(processes, node, *command)[0] for command in codes} == codes
    assert processes.run("variable", "get", "x", "--address", f"127.0.0.1:{free_port()}")[0] == UNAVAILABLE


def test_a_status_without_a_majority_is_shown_and_fails(processes):
    nodes = processes.cluster(2)
    nodes[1].end()

    def status(*flags):
        code, out, err = on(processes, nodes[0], "cluster", "status", *flags)
        return code == UNAVAILABLE and (out, err)

    out, err = wait_for("the majority is missed", status)
    assert "ADDRESS" in out and "has no leader: a majority of the voters does not answer" in err
    assert json.loads(status("--output", "json")[0])["groups"]


def test_json_holds_values_as_json(processes, node):
    command = ("workflow", "start", "--type", "fibonacci", "--input", '{"n":10}', "--id", "as-json", "--wait", "--output", "json")
    code, out, err = on(processes, node, *command)
    assert (code, err) == (0, "")
    run = json.loads(out)
    assert run["workflowID"] == "as-json" and run["runID"] and run["resultJSON"] == {"result": 55}
    described = json.loads(on(processes, node, "workflow", "describe", "as-json", "--output", "json")[1])
    assert described["inputJSON"] == {"n": 10} and described["resultJSON"] == {"result": 55}
    assert all(isinstance(step["valueJSON"], int) for step in described["checkpoints"])


@pytest.mark.parametrize(
    "text, place",
    [
        ("-", "character 2: it ends where a digit is expected"),
        ("01", "character 2: a number must not begin with 0"),
        ('{"n":4,}', "character 8: a name in double quotes is expected, not '}'"),
        ("{'n':4}", "character 2: a name in double quotes"),
        ('{"n":4} x', "character 9: the end is expected, not 'x'"),
        ("[1,\n 2,,]", "line 2, character 4: a value is expected, not ','"),
        ("nul", "character 1: a value"),
        ('"a\tb"', "character 3: a control character"),
        ("[" * 600, "more than 512 levels"),
        (" ", "character 2: it ends where a value is expected"),
    ],
)
def test_input_that_is_no_json_is_refused_with_its_place(processes, text, place):
    code, out, err = processes.run("workflow", "start", "--type", "x", f"--input={text}")
    assert (code, out) == (USAGE, "") and "--input is not JSON" in err and place in err, err


@pytest.mark.parametrize("text", ["1e400", "-0", "1E+2", "0.10", "123456789012345678901234567890", ' {"n" : 1} ', "\ufeff[]", '"\\ud83d\\ude00"'])
def test_input_that_is_json_arrives_as_it_is(processes, node, text):
    code, out, err = on(processes, node, "workflow", "start", "--type", "ping_pong", f"--input={text}", "--output", "json")
    assert code == 0, err
    request = pb.DescribeWorkflowRequest(workflow_id=json.loads(out)["workflowID"])
    assert node.workflows.DescribeWorkflow(request, timeout=PATIENCE).input.data.decode() == text.strip("\ufeff ")


def test_values_may_begin_with_a_minus_sign(processes, node):
    code, out, err = on(processes, node, "workflow", "start", "--type", "ping_pong", "--input", "-5", "--output", "json")
    assert code == 0, err
    request = pb.DescribeWorkflowRequest(workflow_id=json.loads(out)["workflowID"])
    assert node.workflows.DescribeWorkflow(request, timeout=PATIENCE).input.data == b"-5"

    for words, key, value in [
        (("n", "-5"), "n", "-5"),
        (("-15", "-0.5e3"), "-15", "-0.5e3"),
        (("n", "--", "--wait"), "n", "--wait"),
        (("--", "-k", "5"), "-k", "5"),
    ]:
        code, _, err = processes.run("variable", "put", "--address", node.address, *words)
        assert code == 0, err
        assert processes.run("variable", "get", "--address", node.address, "--", key) == (0, f"{value}\n", "")
    revision = node.variables.Get(pb.GetRequest(key="n"), timeout=PATIENCE).revision
    assert on(processes, node, "variable", "cas", "n", "-3", "--revision", revision)[0] == 0


@pytest.mark.parametrize(
    "words, reason",
    [
        (("variable", "put", "n"), "Missing expected argument '<value>'"),
        (("variable", "put"), "Missing expected argument '<key> <value>"),
        (("variable", "put", "n", "5", "6"), "Unexpected argument '6'"),
        (("variable", "put", "n", "5", "--adress", "x"), "Unknown option '--adress'"),
        (("variable", "get", "-5"), "'-5' was taken for an option. Write --option=-5, or end the options: … -- -5"),
        (("workflow", "start", "--type", "x", "--id", "-5"), "Write --option=-5"),
    ],
)
def test_wrong_words_are_named(processes, words, reason):
    code, out, err = processes.run(*words)
    assert (code, out) == (USAGE, "") and reason in err, err


def test_timeout_bounds_the_wait_for_a_result(processes, node):
    slow = '{"n":30,"stepDelayMilliseconds":60000}'
    start = ("workflow", "start", "--type", "fibonacci", "--id", "slow", "--input", slow, "--wait", "--timeout", 1)
    for command in (start, ("workflow", "result", "slow", "--timeout", 1)):
        code, _, err = on(processes, node, *command)
        assert code == UNAVAILABLE and "slow has not ended within 1 s" in err, err


def test_every_spelling_of_a_status_is_taken(processes, node):
    assert on(processes, node, "workflow", "start", "--type", "fibonacci", "--id", "ended", "--input", '{"n":1}', "--wait")[0] == 0
    for status in ("completed", "COMPLETED", "2"):
        code, out, err = on(processes, node, "workflow", "list", "--status", status)
        assert code == 0 and " completed " in out and " running " not in out, err
    assert on(processes, node, "workflow", "list", "--status", "TIMED_OUT")[0] == 0
    code, _, err = on(processes, node, "workflow", "list", "--status", "finished")
    assert code == USAGE and all(word in err for word in ("running", "completed", "timedOut")), err
    assert "1, 2" not in processes.run("workflow", "list", "--help")[1]


@pytest.mark.parametrize(
    "text, reason",
    [
        ("localhost", "the port is missing: write HOST:PORT, for example localhost:5001"),
        ("http://localhost:5001", "without 'http://'"),
        (":5001", "the host is missing"),
        ("7233", "the host is missing: write HOST:PORT, for example 127.0.0.1:7233"),
        ("127.0.0.1:70000", "the port must be a number from 0 to 65535, not '70000'"),
        ("::1:5001", "write an IPv6 address in brackets"),
        ("a b:1", "without spaces"),
    ],
)
def test_addresses_are_refused_with_a_reason(processes, text, reason):
    for command in (("--bootstrap",), ("cluster", "status"), ("restore", "--from", "x", "--data-dir", "y")):
        code, out, err = processes.run(*command, "--address", text)
        assert (code, out) == (USAGE, "") and reason in err and text in err, err


def test_mistyped_commands_are_named(processes):
    for words, hint in [
        (("members",), "'raftoral cluster members'"),
        (("workflows", "list"), "'raftoral workflow'"),
        (("start",), "'raftoral workflow start'"),
        (("whatever",), "The commands are status, workflow"),
    ]:
        code, out, err = processes.run(*words)
        assert (code, out) == (USAGE, "") and f"There is no command '{words[0]}'" in err and hint in err, err
        assert "Missing expected argument" not in err


def test_control_characters_do_not_reach_the_terminal(processes, node):
    evil = "\x1b[2J\x9b31m\u202e"
    request = pb.StartWorkflowRequest(
        workflow_id=f"id{evil}", workflow_type="ping_pong", input=json_payload(json.dumps({"message": evil}, ensure_ascii=False))
    )
    node.workflows.StartWorkflow(request, timeout=PATIENCE)
    node.variables.Put(pb.PutRequest(key="evil", value=evil.encode()), timeout=PATIENCE)
    for command in (
        ("workflow", "list"),
        ("workflow", "list", "--output", "json"),
        ("workflow", "result", f"id{evil}"),
        ("workflow", "describe", f"id{evil}"),
        ("workflow", "result", f"nobody{evil}"),
    ):
        _, out, err = on(processes, node, *command)
        assert not set(out + err) & set(evil) - set("[2J31m"), (command, out, err)
        assert "\\u001b" in out + err
    # A pipe gets what was stored, a terminal what it shows.
    get = (str(processes.program), "variable", "get", "evil", "--address", node.address)
    assert processes.run(*get[1:])[1] == evil + "\n"
    terminal, screen = pty.openpty()
    child = subprocess.Popen(get, stdout=screen, stderr=screen)
    os.close(screen)
    shown = b""
    try:
        while piece := os.read(terminal, 4096):
            shown += piece
    except OSError:
        pass  # how a terminal ends
    os.close(terminal)
    assert child.wait() == 0
    assert shown.decode() == "\\u001b[2J\\u009b31m\\u202e\r\n"
