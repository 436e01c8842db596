"""Python reads TypeScript's dates, maps and sets as its own types."""

import subprocess
from datetime import UTC, datetime
from typing import Any

import pydantic
import pytest
from raftoral._errors import Unfit
from raftoral._values.rules import FORMAT_2, STRICT
from raftoral._wire import schema as pb

from functions.sites import node_command
from support.nodes import PATIENCE
from support.reference_data import REPOSITORY

DAY = datetime(2030, 1, 2, 3, 4, 5, 678_000, UTC)
SCRIPT = """
const { encode } = require("../../SDKs/TypeScript/dist/wire/protobuf");
const day = new Date("2030-01-02T03:04:05.678Z");
console.log(encode("Payloads", require("./rules").STRICT.pack([%s], "it")).toString("hex"));
"""


class Shelf(pydantic.BaseModel):
    filled: datetime
    stock: dict[int, set[str]]


def written(expression):
    command = [*node_command(), "-e", SCRIPT % expression]
    return pb.Payloads.FromString(
        bytes.fromhex(subprocess.check_output(command, cwd=REPOSITORY / "Tests/TypeScript", text=True, timeout=PATIENCE))
    )


def test_nested_types_and_their_ranges_arrive_without_a_hint():
    rows = "Array(3).fill({ days: [day, day], seen: new Map([[day, new Set([5n, 'a'])], [7, Buffer.of(255)]]) })"
    row = {"days": [DAY, DAY], "seen": {DAY: {5, "a"}, 7: b"\xff"}}
    assert STRICT.unpack(written(f"[...{rows}, day, new Set(), new Map()]"), Any, "it") == [row, row, row, DAY, set(), {}]


def test_they_fill_a_model():
    packed = written("[1, 2].map((key) => ({ filled: day, stock: new Map([[key, new Set(['pen'])]]) }))")
    assert STRICT.unpack(packed, list[Shelf], "it") == [Shelf(filled=DAY, stock={key: {"pen"}}) for key in (1, 2)]


def test_a_stored_run_gets_a_date_as_text():
    assert FORMAT_2.unpack(written("[day]"), Any, "it") == ["2030-01-02T03:04:05.678Z"]


@pytest.mark.parametrize("expression", ["new Set([1, true])", "new Map([[{}, 1]])"])
def test_what_python_would_merge_or_cannot_hash_is_refused(expression):
    with pytest.raises(Unfit):
        STRICT.unpack(written(expression), Any, "it")
