"""The values of table.toml go from each language to each other one, through each kind of call.

Each language has one worker with the same functions: python_values.py, Tests/TypeScript/contract_values.js and
Tests/Programs/OrderService/ContractValues.swift. They make their own types from the table's texts, and describe what they
receive as such texts. So the expected outcome depends on no format of the product.
"""

import itertools
import tomllib
import uuid
from collections.abc import Callable, Iterator
from decimal import Decimal
from pathlib import Path

import pytest
import raftoral

from functions.sites import PYTHON, needs_raftoral, node_command
from support.nodes import PATIENCE, Processes, Program
from support.reference_data import REPOSITORY

pytestmark = needs_raftoral
Texts = dict[str, list[str]]
TABLE = tomllib.loads(Path(__file__).with_name("table.toml").read_text(encoding="utf-8"))
SHAPES: dict[str, Texts] = {"record": TABLE["values"]} | {kind: {kind: TABLE["values"][kind][:1]} for kind in TABLE["shapes"]["alone"]}
QUEUES = {"python": "python", "typescript": "typescript", "swift": "raftoral/functions"}
CALLS = "start", "signal", "update", "object", "child", "result"
MEANINGS: dict[str, Callable[[str], object]] = {"time": int, "decimal": Decimal, "integer": int, "float": float, "text": str, "uuid": uuid.UUID}


@pytest.fixture(scope="module")
def send(program: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str, dict[str, object]], Texts]]:
    """Has the worker of a language make one call, and returns the description of what has arrived."""
    processes = Processes(program, tmp_path_factory.mktemp("values"))
    try:
        address = processes.node("--bootstrap").wait_until_running().address
        for command in (
            [*PYTHON, "-m", "contract.values.python_values"],
            [*node_command(), REPOSITORY / "Tests/TypeScript/contract_values.js"],
            [program.parent / "order-service", "--contract-values", "--worker"],
        ):
            processes.started.append(Program([*command, address], processes.directory))
        app = raftoral.App("judge")
        with app.connect_blocking(address) as client:
            yield lambda caller, order: client.start(app.remote("send", queue=QUEUES[caller]), order).result(timeout=PATIENCE)
    finally:
        processes.end_all()


def meanings(texts: Texts) -> dict[str, list[object]]:
    return {kind: [MEANINGS[kind](text) for text in column] for kind, column in texts.items()}


def with_rounded_fractions(texts: Texts) -> Texts:
    return {kind: [str(float(text)) if kind == "decimal" and "." in text else text for text in column] for kind, column in texts.items()}


@pytest.mark.parametrize("call", CALLS)
@pytest.mark.parametrize(("sender", "receiver"), list(itertools.product(QUEUES, repeat=2)))
def test_a_value_means_the_same_to_its_receiver(send: Callable[[str, dict[str, object]], Texts], sender: str, receiver: str, call: str) -> None:
    # The sender of a result is the function that its receiver calls.
    caller, callee = (receiver, sender) if call == "result" else (sender, receiver)
    is_rounded = {"sender": sender, "receiver": receiver} in TABLE["rounded_fractions"]
    for shape, texts in SHAPES.items():
        arrived = send(caller, {"call": call, "shape": shape, "texts": texts, "language": callee, "queue": QUEUES[callee]})
        assert meanings(arrived) == meanings(with_rounded_fractions(texts) if is_rounded else texts), shape
