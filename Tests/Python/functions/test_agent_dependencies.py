"""A step's change to the deps of an agent is noticed, and never reaches the function."""

import dataclasses
import threading

import pytest
from pydantic import BaseModel
from raftoral._agents.dependencies import Dependencies


class Seat(BaseModel):
    number: str | None = None


@dataclasses.dataclass(slots=True)
class Trip:
    seats: tuple[Seat, ...]
    tags: dict[str, set[str]]


class State:
    def __init__(self):
        self.count, self.trip = 1000, Trip((Seat(),), {"secret": {"a"}})
        self.client, self.lazy, self._cache = threading.Event(), None, {}
        self.cycle = [self]


@pytest.mark.parametrize(
    ("change", "path"),
    [
        (lambda state: setattr(state, "count", 1), "State.count"),
        (lambda state: setattr(state, "added", 1), "State.added"),
        (lambda state: delattr(state, "lazy"), "State.lazy"),
        (lambda state: setattr(state.trip.seats[0], "number", "7A"), "State.trip.seats[…].number"),
        (lambda state: state.trip.tags["secret"].symmetric_difference_update("ab"), "State.trip.tags[…]"),
        (lambda state: state.trip.tags.clear(), "State.trip.tags"),
        (lambda state: setattr(state, "count", int("1000")), None),
        (lambda state: state.client.set(), None),
        (lambda state: setattr(state, "lazy", threading.Event()), None),
        (lambda state: state._cache.update(a=1), None),
    ],
)
def test_only_changes_of_data_count(change, path):
    given = Dependencies(state := State())
    change(given.value)
    assert given.change() == path and given.value.client is state.client
    assert (state.count, state.trip, state.lazy) == (1000, State().trip, None)
