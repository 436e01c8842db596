"""What only the TypeScript SDK has: its tests for node:test, and its own code for Protocol Buffers."""

import random
import subprocess

import pytest
from raftoral._wire import schema as pb

from functions.sites import node_command
from support.nodes import PATIENCE
from support.reference_data import REPOSITORY

RECODE = """const { decode, encode } = require("./SDKs/TypeScript/dist/wire/protobuf");
for (const [name, hex] of require("fs").readFileSync(0, "utf8").split("\\n").map((line) => line.split(" ")))
    console.log(encode(name, decode(name, Buffer.from(hex, "hex"))).toString("hex"));"""


def node(*arguments, text=""):
    command = [*node_command(), *arguments]
    done = subprocess.run(command, cwd=REPOSITORY, input=text, capture_output=True, text=True, timeout=2 * PATIENCE, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("topic", ["tools", "lengths", "objects", "outcomes", "mistakes", "cache", "copies"])
def test_the_tests_for_node_pass(program, monkeypatch, topic):
    monkeypatch.setenv("PATH", str(program.parent), prepend=":")
    assert "# fail 0" in node("--test", "--test-reporter=tap", f"Tests/TypeScript/{topic}.test.js")


def test_what_calls_share_stays_unchanged():
    assert "# fail 0" in node("--test", "--test-reporter=tap", "Tests/TypeScript/sharing.test.js")


def random_value(drawn, field, depth):
    if field.message_type:
        return random_fields(drawn, field.message_type, depth - 1)
    size = drawn.choice([0, 1, 63, 64, 65, 127, 128] * 9 + [16_383, 16_384, 70_000])
    return drawn.choice({
        field.TYPE_STRING: ["a" * size, "a" * size + "ü😀"], field.TYPE_BYTES: [drawn.randbytes(size)], field.TYPE_BOOL: [False, True],
        field.TYPE_INT64: [size, -1, 2**53 - 1, -(2**40)], field.TYPE_INT32: [size, -(2**31)], field.TYPE_FLOAT: [1.5], field.TYPE_DOUBLE: [0.1],
    }.get(field.type, [size]))  # fmt: skip


def random_fields(drawn, descriptor, depth):
    fields = {}
    for field in drawn.sample(list(descriptor.fields), min(depth, len(descriptor.fields))):
        if field.message_type and field.message_type.GetOptions().map_entry:
            fields[field.name] = {key: random_value(drawn, field.message_type.fields[1], depth) for key in ("", "constructor")}
        else:
            fields[field.name] = [random_value(drawn, field, depth)] * 2 if field.is_repeated else random_value(drawn, field, depth)
    return fields


def test_random_messages_of_googles_library_return_unchanged():
    drawn, calls = random.Random(1), [pb.RespondWorkflowTaskCompleted, pb.StartWorkflowExecution, pb.PollWorkflowTaskQueue]
    sent = [kind(**random_fields(drawn, kind.DESCRIPTOR, 6)) for call in calls for kind in (call.request, call.response) * 50]
    unknown = "f8ff03 01 faff03 0100 fdff03 00000000".replace(" ", "")
    lines = node("-e", RECODE, text="\n".join(f"{one.DESCRIPTOR.name} {unknown}{one.SerializeToString().hex()}" for one in sent))
    assert all(one == type(one).FromString(bytes.fromhex(line)) for one, line in zip(sent, lines.splitlines(), strict=True))
