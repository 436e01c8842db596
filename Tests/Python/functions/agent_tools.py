"""What the agents of both frameworks can do. Each effect is a line of the ledger."""

import dataclasses
import json
import os
import time
from decimal import Decimal
from pathlib import Path

import raftoral
from pydantic import BaseModel

GATE_SECONDS = 300


@dataclasses.dataclass
class Basket:
    ctx: raftoral.Context
    items: list[str] = dataclasses.field(default_factory=list)


@dataclasses.dataclass(frozen=True)
class Declined(raftoral.Failed):
    reason: str


class Receipt(BaseModel):
    total: Decimal


def record(what):
    attempt = raftoral.attempt()
    with open("ledger", "a") as ledger:
        ledger.write(json.dumps({"id": attempt.workflow_id, "what": what, "key": attempt.key, "pid": os.getpid()}) + "\n")
    return what


def pay(cents: int) -> str:
    return record(f"paid {cents}")


async def refund(cents: int) -> str:
    return record(f"refunded {cents}")


def await_gate(gate):
    deadline = time.monotonic() + GATE_SECONDS
    while not Path(f"{raftoral.attempt().workflow_id}-{gate}").exists() and time.monotonic() < deadline:
        if raftoral.attempt().is_aborted:
            Path(f"{raftoral.attempt().workflow_id}-aborted").touch()
        time.sleep(0.02)


def hold(gate: str) -> str:
    record(f"holding {gate}")
    await_gate(gate)
    return record(f"passed {gate}")


async def flaky() -> str:
    record("tried")
    if raftoral.attempt().number == 1:
        raise ConnectionError("the bank is down")
    return "worked"


def decline() -> str:
    await_gate("decline")
    raise Declined("no funds")


def unstorable():
    record("acted")
    return object()


def bill() -> Receipt:
    return Receipt(total=Decimal("1.50"))


TOOLS = [pay, hold, flaky, decline, unstorable, bill]
