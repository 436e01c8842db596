"""The fields that the Python SDK encodes itself are those that protobuf would write."""


import pytest
from raftoral._wire import schema as pb
from raftoral._wire.messages import field


@pytest.mark.parametrize("size", [1, 127, 128, 16_383, 16_384, 1 << 21])
def test_a_field_of_any_size_equals_that_of_protobuf(size):
    data = b"x" * size
    assert field(1, data) + field(102, data) == pb.FinishStepRequest(task_token=data, decisions=data).SerializeToString()
