"""The keys of a child follow from the digest of its arguments, so a reset in another process must find the same one."""

import hashlib
import os
import subprocess
import sys

import pydantic
from raftoral import _values as values
from raftoral._values.rules import digest
from raftoral._values.sets import canonical

PROGRAM = """
import dataclasses
from raftoral import _values as values
from raftoral._values import rules

@dataclasses.dataclass
class Order:
    tags: set[str]
    route: list[int]

def body(order: Order, groups: set[frozenset[str]]): ...

parameters = values.Parameters(body, skipped=0)
for route in [1, 2], [2, 1]:
    args = Order(set("abcdefgh"), route), {frozenset("ijkl"), frozenset("mnop")}
    for form in rules.FORMAT_1, rules.STRICT:
        print(rules.digest(args, {}, form.pack_arguments(parameters, args, {}, "the input")))
"""


def digests(seed):
    environment = os.environ | {"PYTHONHASHSEED": seed, "PYTHONPATH": os.pathsep.join(sys.path)}
    return subprocess.check_output([sys.executable, "-c", PROGRAM], env=environment).split()


def test_the_order_of_a_list_counts_and_that_of_a_set_does_not():
    found = digests("1")
    assert found == digests("2")
    assert found[0] == found[1] != found[2] == found[3]


def test_a_set_among_the_extra_fields_of_a_model_is_sorted():
    class Open(pydantic.BaseModel, extra="allow"):
        pass

    item = Open(tags={"a", "b"})
    assert canonical(b'{"tags":["b","a"]}', item) == canonical(b'{"tags":["a","b"]}', item) == b'{"tags": ["a", "b"]}'


def test_a_set_of_numbers_keeps_its_released_digest():
    packed = values.pack(numbers := {8, 1, 10})
    released = hashlib.sha256(packed.SerializeToString(deterministic=True)).hexdigest()
    assert digest([numbers], {}, packed) == released
