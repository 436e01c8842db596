"""The fields that the Python SDK encodes itself are those that protobuf would write."""

import uuid

import pytest
from raftoral._wire import schema as pb
from raftoral._wire.messages import field, number_field, random_uuid


@pytest.mark.parametrize("size", [1, 127, 128, 16_383, 16_384, 1 << 21])
def test_a_field_of_any_size_equals_that_of_protobuf(size):
    data = b"x" * size
    assert field(1, data) + field(102, data) == pb.FinishStepRequest(task_token=data, decisions=data).SerializeToString()
    assert number_field(103, size) == pb.FinishStepRequest(last_event_id=size).SerializeToString()


def test_random_uuids_differ_and_have_version_4():
    texts = {random_uuid() for _ in range(100)}
    assert len(texts) == 100 and all(str(uuid.UUID(text, version=4)) == text for text in texts)
