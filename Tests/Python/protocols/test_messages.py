"""The messages that scripts/messages generates, against Google's implementation: it writes, ours reads and writes, it reads."""

import os
import random
import subprocess
import tempfile
from pathlib import Path

import grpc
import pytest
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.descriptor import FieldDescriptor as Kind
from grpc_tools import protoc


def everything():
    proto = Path(__file__).resolve().parents[2] / "Swift/Messages/proto"
    with tempfile.NamedTemporaryFile() as out:
        arguments = ["protoc", f"-I{proto}", "--include_imports", f"--descriptor_set_out={out.name}"]
        assert protoc.main([*arguments, str(proto / "everything.proto")]) == 0
        files = descriptor_pb2.FileDescriptorSet.FromString(Path(out.name).read_bytes())
    pool = descriptor_pool.DescriptorPool()
    for file in files.file:
        pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("raftoral.test.Everything"))


Everything = everything()
TEXT = "abcxyz0189 -_/.\n\t\x01äßø€漢字🚀\x7f\ufffd"
NUMBERS = {
    Kind.CPPTYPE_INT32: (-(1 << 31), (1 << 31) - 1),
    Kind.CPPTYPE_INT64: (-(1 << 63), (1 << 63) - 1),
    Kind.CPPTYPE_UINT32: (0, (1 << 32) - 1),
    Kind.CPPTYPE_UINT64: (0, (1 << 64) - 1),
}


def value(draw, field):
    if field.cpp_type in NUMBERS:
        low, high = NUMBERS[field.cpp_type]
        return draw.choice([0, 1, low, high, draw.randint(low, high), draw.randint(0, 300)])
    if field.cpp_type == Kind.CPPTYPE_BOOL:
        return draw.random() < 0.5
    if field.cpp_type == Kind.CPPTYPE_DOUBLE:
        return draw.choice([0.0, 1.5, -1e300, float("inf"), draw.random()])
    # Of the numbers that a float holds exactly.
    if field.cpp_type == Kind.CPPTYPE_FLOAT:
        return draw.choice([0.0, -0.25, 1024.0, float("-inf")])
    # A later version may know more values.
    if field.cpp_type == Kind.CPPTYPE_ENUM:
        return draw.choice([*field.enum_type.values_by_number, 77])
    if field.type == Kind.TYPE_BYTES:
        return draw.randbytes(draw.choice([0, 1, 40, 3000]))
    return "".join(draw.choices(TEXT, k=draw.choice([0, 1, 12, 500])))


def fill(draw, message, share):
    """Sets about `share` of the fields."""
    for field in message.DESCRIPTOR.fields:
        if draw.random() >= share or field.GetOptions().deprecated:
            continue
        target = getattr(message, field.name)
        is_map = field.message_type and field.message_type.GetOptions().map_entry
        if is_map:
            key, item = (field.message_type.fields_by_name[name] for name in ("key", "value"))
            for _ in range(draw.randint(1, 8)):
                if item.message_type:
                    fill(draw, target[value(draw, key)], share)
                else:
                    target[value(draw, key)] = value(draw, item)
        elif field.is_repeated:
            for _ in range(draw.randint(1, 8)):
                if field.message_type:
                    fill(draw, target.add(), share)
                else:
                    target.append(value(draw, field))
        elif field.message_type:
            target.SetInParent()
            fill(draw, target, share)
        else:
            setattr(message, field.name, value(draw, field))


@pytest.fixture(scope="module")
def echo():
    program = Path(os.environ["RAFTORAL"]).with_name("grpc-interop-server")
    with subprocess.Popen([program], stdout=subprocess.PIPE, text=True) as server:
        with grpc.insecure_channel(f"127.0.0.1:{int(server.stdout.readline())}") as channel:
            yield channel.unary_unary("/raftoral.test.Messages/Echo")
        server.kill()


@pytest.mark.parametrize("share", [0, 0.1, 0.5, 1])
def test_what_google_writes_comes_back(echo, share):
    draw = random.Random(f"messages {share}")
    for _ in range(1 if share == 0 else 150):
        sent = Everything()
        fill(draw, sent, share)
        assert Everything.FromString(echo(sent.SerializeToString(), timeout=60)) == sent


def test_deprecated_fields_are_dropped(echo):
    assert echo(Everything(forgotten="x").SerializeToString(), timeout=60) == b""


def test_hostile_bytes_get_an_answer(echo):
    draw = random.Random("hostile")
    message = Everything()
    fill(draw, message, 1)
    whole = message.SerializeToString()
    refused = 0
    for _ in range(300):
        data = bytearray(whole[: draw.randint(0, len(whole))])
        for _ in range(draw.randint(0, 4)):
            if data:
                data[draw.randrange(len(data))] = draw.randrange(256)
        try:
            echo(bytes(data), timeout=60)
        except grpc.RpcError as error:
            assert error.code() == grpc.StatusCode.INVALID_ARGUMENT
            refused += 1
    assert refused > 0
