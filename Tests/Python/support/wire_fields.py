"""Reads protobuf messages without their types."""

import collections

from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet


def decode(data):
    """The values of each field, by its number: numbers, or bytes. An absent field has none."""
    fields = collections.defaultdict(list)
    for field in UnknownFieldSet(Empty.FromString(data)):
        fields[field.field_number].append(field.data)
    return fields
