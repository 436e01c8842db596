"""What the agents of both frameworks can do. Each effect is a line of the ledger."""

import dataclasses
import json
import os
import time
import uuid
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Literal

import raftoral
from pydantic import AfterValidator, BaseModel, Field, SecretStr, create_model

GATE_SECONDS = 300


@dataclasses.dataclass
class Basket:
    ctx: raftoral.Context
    items: list[str] = dataclasses.field(default_factory=list)
    approve: object = None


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


def release(share=100, has_share=True, has_nested_share=True, ways=("sea", "air")):
    """The types and the tool of one release. `Order` serves as an argument, as an input of a handoff, and as an output."""
    drawn = Field(default_factory=uuid.uuid4)
    order_type = create_model("Order", id=(uuid.UUID, drawn), **({"share": (int, share)} if has_nested_share else {}))

    def shipped(cents, order, way, share):
        record(f"shipped {cents} {order} {way} {share}")
        if raftoral.attempt().number == 1:
            raise ConnectionError("the port is closed")
        return "shipped"

    def with_share(cents: int, order: order_type, way: Literal[ways], share: int = share) -> str:
        return shipped(cents, order, way, share)

    def without_share(cents: int, order: order_type, way: Literal[ways]) -> str:
        return shipped(cents, order, way, 100)

    return order_type, with_share if has_share else without_share


RELEASES = {
    "current": release(),
    "other_default": release(share=50),
    "no_parameter": release(has_share=False),
    "no_field": release(has_nested_share=False),
    "no_literal": release(ways=("sea",)),
}


@dataclasses.dataclass
class Ticket:
    id: uuid.UUID = dataclasses.field(default_factory=uuid.uuid4)


def _unexpired(name):
    if Path(name).exists():
        raise ValueError("has expired")
    return name


class Offer(BaseModel):
    # It expires when a file of this name appears.
    name: Annotated[str, AfterValidator(_unexpired)]


def reserve(offer: Offer) -> str:
    return offer.name


async def unusual(secret: SecretStr, doubled: Annotated[int, AfterValidator(lambda one: one * 2)], tickets: list[Ticket]) -> str:
    return f"{secret.get_secret_value()} {doubled} {tickets[0].id}"


class Memo(BaseModel):
    why: str = Field("", exclude=True)


async def wire(cents: int, secret: SecretStr, memo: Memo, rate: float, data: bytes) -> str:
    return "wired"


TOOLS = [pay, hold, flaky, decline, unstorable, bill]
