"""The ids of objects and of their calls: docs/internals/formats.md, "Objects"."""

import contextlib
from typing import NamedTuple

from .. import _values as values
from .._errors import UsageError
from .._wire import schema as pb
from .._wire.names import OBJECT_PREFIX

# In UTF-8: a key, and the name of a class or a method.
KEY_BYTE_COUNT_MAX = 256
NAME_BYTE_COUNT_MAX = 128
# Servers refuse longer ids of workflows, signals and updates.
ID_BYTE_COUNT_MAX = 1_000


def check_text(text: object, what: str, byte_count_max: int) -> None:
    with contextlib.suppress(UnicodeEncodeError):
        if isinstance(text, str) and 0 < len(text.encode()) <= byte_count_max and "\0" not in text:
            return
    raise UsageError(f"{what} is {text!r:.80}: give a string of 1 to {byte_count_max} bytes in UTF-8, without U+0000")


def object_id(class_name: str, key: str) -> str:
    check_text(key, f"the key of {class_name}", KEY_BYTE_COUNT_MAX)
    # An enum of strings would be formatted by its name.
    return "".join((OBJECT_PREFIX, class_name, "/", key.replace("%", "%25").replace("/", "%2F")))


def key_in(workflow_id: str, class_name: str) -> str | None:
    """None unless the id is that of a call."""
    if not workflow_id.startswith(prefix := f"{OBJECT_PREFIX}{class_name}/"):
        return None
    return workflow_id[len(prefix) :].partition("/")[0].replace("%2F", "/").replace("%25", "%")


def is_call_id(workflow_id: str) -> bool:
    return workflow_id.startswith(OBJECT_PREFIX) and workflow_id.removeprefix(OBJECT_PREFIX).count("/") >= 2


class Callee(NamedTuple):
    """A method of one object."""

    object_id: str
    key: str
    method: str

    def workflow_id(self, call_id: str) -> str:
        """Also takes a whole workflow id, because handles and error messages show that."""
        prefix = self.object_id + "/"
        own = call_id.removeprefix(prefix) if isinstance(call_id, str) else call_id
        check_text(own, "the id of a call", ID_BYTE_COUNT_MAX - len(prefix.encode()))
        return prefix + own

    def input(self, arguments: pb.Payloads) -> pb.Payloads:
        (packed := values.pack(self.method)).MergeFrom(arguments)
        return packed
