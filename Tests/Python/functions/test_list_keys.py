"""A filter finds a run by whatever its function's `key` has returned."""

import enum
import uuid

import pytest
from raftoral import UsageError
from raftoral._values.attributes import conditions, pack_attributes

from functions.consoles import Console, Refused
from functions.sites import needs_raftoral
from support.nodes import wait_for

Plan = enum.Enum("Plan", {"GOLD": "gold"})


@needs_raftoral
@pytest.mark.parametrize("key", [7, "long" * 20], ids=["integer", "hashed"])
def test_a_filter_takes_a_key_as_the_function_has_returned_it(language, address, key):
    with Console(language, address, blocking=False) as app:
        app.limited.start(key)
        wait_for("the run", lambda: app.limited.count())
        assert [app.limited.count(where={"RaftoralKey": one}) for one in (key, [key, "other"], "other")] == [1, 1, 0]
        with pytest.raises(Refused, match="RaftoralKey"):
            app.limited.count(where={"RaftoralKey": 1.5})


@pytest.mark.parametrize("convert", [pack_attributes, conditions])
def test_attributes_take_the_types_of_keys(convert):
    one = uuid.UUID(int=7)
    assert convert({"A": one, "B": [one], "C": Plan.GOLD}) == convert({"A": str(one), "B": [str(one)], "C": "gold"})
    with pytest.raises(UsageError):
        convert({"A": object()})
