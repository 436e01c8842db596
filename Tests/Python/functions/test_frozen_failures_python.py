"""A failure that is a frozen dataclass, within the context managers of a step or a framework."""

import contextlib
import dataclasses

import pytest
import raftoral


@contextlib.contextmanager
def transaction():
    yield


@pytest.mark.parametrize("slots", [False, True])
@pytest.mark.parametrize("hook", ["none", "own", "inherited"])
def test_it_passes_unchanged_and_stays_frozen(slots, hook):
    checked = []

    class Mixin:
        if hook == "inherited":

            def __post_init__(self):
                checked.append(self.cents)

    @dataclasses.dataclass(frozen=True, slots=slots)
    class Declined(raftoral.Failed, Mixin):
        cents: int
        if hook == "own":

            def __post_init__(self):
                checked.append(self.cents)

    with pytest.raises(Declined) as raised, transaction():
        raise Declined(5)
    raised.value.add_note("seen")
    assert checked == ([] if hook == "none" else [5])
    with pytest.raises(dataclasses.FrozenInstanceError):
        raised.value.cents = 6
