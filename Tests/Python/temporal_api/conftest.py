"""The fixture of the tests that compare proto/temporal with the public API."""

import pytest
from google.protobuf import descriptor_pb2
from grpc_tools import protoc


@pytest.fixture(scope="module")
def declared(tmp_path_factory):
    """The fields of proto/temporal, by the full name of their message and their number."""
    # Not at the top: pytest may load this file before the generated code exists.
    from temporal_api.declared_fields import FOLDER

    out = tmp_path_factory.mktemp("fields") / "descriptors"
    assert protoc.main(["protoc", f"-I{FOLDER}", f"--descriptor_set_out={out}", *map(str, sorted(FOLDER.glob("*.proto")))]) == 0
    fields = {}

    def add(scope, messages):
        for message in messages:
            fields.update({(f"{scope}.{message.name}", field.number): field for field in message.field})
            add(f"{scope}.{message.name}", message.nested_type)

    for file in descriptor_pb2.FileDescriptorSet.FromString(out.read_bytes()).file:
        add(file.package, file.message_type)
    return fields
