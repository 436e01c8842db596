"""The JSON of messages, compared with that of Python's protobuf: random messages of each type of Temporal's API and of one that
has all of proto3, and texts at the edges."""

import base64
import json
import random
import struct
import subprocess
import sys

import pytest
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from google.protobuf.descriptor import FieldDescriptor as Field
from grpc_tools import protoc

from support import run_options
from support.reference_data import REPOSITORY

TEXTS = ["", "a", 'q"\\/', "\0\x1f\x7f\n\t\r", "é€😀\u2028", "e\u0301", "<script>", "null"]
REALS = [0.0, -0.0, 1.0, -2.5, 0.1, 1e21, 1e-7, 3.4e38, 1e-45, float("inf"), float("-inf")]
BITS = {Field.CPPTYPE_INT32: (-1 << 31, 1 << 31), Field.CPPTYPE_INT64: (-1 << 63, 1 << 63)}
BITS |= {Field.CPPTYPE_UINT32: (0, 1 << 32), Field.CPPTYPE_UINT64: (0, 1 << 64)}


class Types:
    def __init__(self, program, descriptors, pool):
        self.program, self.descriptors, self.pool = program.with_name("json-transcoder"), descriptors, pool
        files = descriptor_pb2.FileDescriptorSet.FromString(descriptors).file
        self.names = [f"{file.package}.{message.name}" for file in files for message in file.message_type]

    def new(self, name):
        return message_factory.GetMessageClass(self.pool.FindMessageTypeByName(name))()

    def convert(self, target, inputs):
        """For each type and input: bytes, or the text of a failure."""
        lines = [base64.b64encode(self.descriptors)]
        lines += [f"{target} {name} ".encode() + base64.b64encode(data) for name, data in inputs]
        done = subprocess.run([self.program], input=b"\n".join(lines) + b"\n", capture_output=True, check=True, timeout=600)
        results = done.stdout.split(b"\n")[:-1]
        assert len(results) == len(inputs)
        return [line.decode() if line.startswith(b"!") else base64.b64decode(line + b"==") for line in results]


@pytest.fixture(scope="module")
def temporal(program):
    import temporalio.api.errordetails.v1
    import temporalio.api.operatorservice.v1
    import temporalio.api.workflowservice.v1  # noqa: F401

    script = REPOSITORY / "scripts/generators/public_descriptors.py"
    descriptors = subprocess.run([sys.executable, "-B", script], capture_output=True, check=True).stdout
    # The package `temporalio` lacks this message.
    files = descriptor_pb2.FileDescriptorSet.FromString(descriptors).file
    [info] = [file for file in files if "ErrorInfo" in [message.name for message in file.message_type]]
    info.name, info.syntax = "error_info.proto", "proto3"
    descriptor_pool.Default().Add(info)
    return Types(program, descriptors, descriptor_pool.Default())


@pytest.fixture(scope="module")
def everything(program, tmp_path_factory):
    out = tmp_path_factory.mktemp("json") / "set"
    flags = [f"-I{REPOSITORY}/Tests/Swift/Messages/proto", "--include_imports", f"--descriptor_set_out={out}"]
    assert protoc.main(["protoc", *flags, "everything.proto"]) == 0
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(out.read_bytes()).file:
        pool.Add(file)
    return Types(program, out.read_bytes(), pool)


def scalar(field, source):
    if field.cpp_type in BITS:
        low, high = BITS[field.cpp_type]
        return source.choice([0, 1, low, high - 1, source.randrange(low, high)])
    if field.enum_type:
        return source.choice([*field.enum_type.values_by_number, 9999, -1])
    if field.cpp_type in (Field.CPPTYPE_DOUBLE, Field.CPPTYPE_FLOAT):
        return source.choice([*REALS, source.uniform(-1e9, 1e9)])
    if field.type == Field.TYPE_BYTES:
        return source.randbytes(source.randrange(6))
    return source.choice(TEXTS) if field.type == Field.TYPE_STRING else source.random() < 0.5


def fill(message, types, source, depth):
    message.SetInParent()
    nanos = source.choice([0, 5_000_000, 7000, source.randrange(10**9)])
    match message.DESCRIPTOR.full_name.removeprefix("google.protobuf."):
        case "Timestamp":
            message.seconds, message.nanos = source.randrange(-62_135_596_800, 253_402_300_800), nanos
        case "Duration":
            sign = source.choice([1, -1])
            message.seconds, message.nanos = sign * source.choice([0, 90, 315_576_000_000]), sign * nanos
        case "FieldMask":
            message.paths.extend(source.sample(["priority", "retry_policy.maximum_attempts"], source.randrange(3)))
        case "Any":
            name = source.choice(["temporal.api.update.v1.Request", "google.protobuf.Duration"])
            message.Pack(fill(types.new(name), types, source, depth - 1))
        case _:
            for field in message.DESCRIPTOR.fields if depth > 0 else []:
                if source.random() < 0.5:
                    fill_field(message, field, types, source, depth)
    return message


def fill_field(message, field, types, source, depth):
    held = getattr(message, field.name)
    for _ in range(source.randrange(3) if field.is_repeated else 1):
        if field.message_type and field.message_type.GetOptions().map_entry:
            key, value = field.message_type.fields
            if value.message_type:
                fill(held[scalar(key, source)], types, source, depth - 1)
            else:
                held[scalar(key, source)] = scalar(value, source)
        elif field.message_type:
            fill(held.add() if field.is_repeated else held, types, source, depth - 1)
        elif field.is_repeated:
            held.append(scalar(field, source))
        else:
            setattr(message, field.name, scalar(field, source))


def comparable(text):
    """A float may have more digits than it needs. That doubles keep all of theirs shows when the JSON is parsed."""
    single = lambda number: struct.unpack("f", struct.pack("f", float(number)))[0]
    return json.loads(text, parse_float=single, parse_int=single)


def compare(types, names):
    seed = run_options.seed(29)
    source = random.Random(seed)
    messages = [fill(types.new(name), types, source, 4) for name in names]
    theirs = [json_format.MessageToJson(message, ensure_ascii=source.random() < 0.5) for message in messages]
    ours = types.convert("json", [(name, message.SerializeToString()) for name, message in zip(names, messages)])
    other_spelling = {"preserving_proto_field_name": True, "use_integers_for_enums": True}
    texts = [source.choice([text, json_format.MessageToJson(one, **other_spelling)]) for text, one in zip(theirs, messages)]
    encoded = types.convert("message", [(name, text.encode()) for name, text in zip(names, texts)])
    for name, message, expected, found, data in zip(names, messages, theirs, ours, encoded):
        assert isinstance(found, bytes) and isinstance(data, bytes), (name, found, data, expected)
        assert comparable(found) == comparable(expected), name
        assert json_format.Parse(found, types.new(name)) == message, name
        assert type(message).FromString(data) == message, name


def test_random_messages_of_each_type_of_temporal(temporal):
    assert len(temporal.names) > 300
    compare(temporal, temporal.names * 5)


def test_random_messages_with_all_of_proto3(everything):
    compare(everything, ["raftoral.test.Everything", "raftoral.test.Numbers"] * 500)


def test_messages_in_several_pieces_are_merged(everything):
    source, name = random.Random(29), "raftoral.test.Everything"
    piece = lambda: fill(everything.new(name), everything, source, 3).SerializeToString()
    joined = [piece() + piece() for _ in range(200)]
    for data, found in zip(joined, everything.convert("json", [(name, data) for data in joined])):
        assert json_format.Parse(found, everything.new(name)) == type(everything.new(name)).FromString(data)


@pytest.mark.parametrize(
    ("field", "good", "bad"),
    [
        ("anInt32", {"1e3": 1000, '"-7"': -7, "5.0": 5, "120e-1": 12, "-0": 0, "null": 0}, ["1.5", "2147483648", '""', '" 1"', "01", "true"]),
        ("anInt64", {"9223372036854775807": 2**63 - 1, "-9.223372036854775808e18": -(2**63)}, ["9223372036854775808", "1e9999999999"]),
        ("aUint64", {'"18446744073709551615"': 2**64 - 1}, ["-1", "18446744073709551616", "1e20", "1e2000000000", "[]"]),
        ("aFloat", {'"-Infinity"': float("-inf"), '"0.5"': 0.5}, ["1e39", '"inf"', '"0x1p1"', "NaN", "1.", ".5", "+1"]),
        ("aBool", {"true": True}, ['"true"', "1", "tru"]),
        ("int32s", {"[]": [], "[1, 2]": [1, 2]}, ["[1,]", "[,1]", "[null]", "1", "[1 2]", "[1"]),
    ],
)
def test_numbers_at_the_edges(everything, field, good, bad):
    name = "raftoral.test.Numbers"
    results = everything.convert("message", [(name, f'{{"{field}": {text}}}'.encode()) for text in [*good, *bad]])
    numbers = type(everything.new(name))
    read = lambda data: getattr(numbers.FromString(data), numbers.DESCRIPTOR.fields_by_camelcase_name[field].name)
    assert [read(data) for data in results[: len(good)]] == list(good.values())
    assert [text for text, result in zip(bad, results[len(good) :]) if isinstance(result, bytes)] == []


def test_times_masks_and_any_at_the_edges(temporal):
    nested = {"@type": "x/google.protobuf.Empty"}
    for _ in range(4):
        nested = {"@type": "x/google.protobuf.Any", "value": nested}
    bad = {
        "Timestamp": ["2031-02-29T00:00:00Z", "2030-13-01T00:00:00Z", "2030-01-01T24:00:00Z", "2030-01-01T00:00:00", "0000-01-01T00:00:00Z"],
        "Duration": ["5m", "s", "1.s", "0.0000000001s", "315576000001s", "9" * 30 + "s", 5],
        "FieldMask": ["a_b", "a" * 5000],
        "Any": [{"value": 1}, {"@type": "x/no.Such"}, nested],
    }
    inputs = [(f"google.protobuf.{name}", json.dumps(value).encode()) for name, values in bad.items() for value in values]
    assert [one for one, result in zip(inputs, temporal.convert("message", inputs)) if isinstance(result, bytes)] == []
    [data] = temporal.convert("message", [("google.protobuf.Timestamp", b'"2032-02-29T23:30:00.5-01:00"')])
    assert temporal.convert("json", [("google.protobuf.Timestamp", data)]) == [b'"2032-03-01T00:30:00.500Z"\n']


def test_a_message_that_is_too_deep_or_cut_off_is_a_failure(temporal):
    name = "temporal.api.failure.v1.Failure"
    [deep] = temporal.convert("message", [(name, b'{"cause":' * 200 + b"{}" + b"}" * 200)])
    too_deep, cut = temporal.convert("json", [(name, deep), (name, deep[:-1])])
    assert "nested more than 128" in too_deep and f"it is no {name}" in cut
