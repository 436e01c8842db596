"""An input, a signal or a call does not fit a type that would drop one of its keys."""

import dataclasses
from typing import Annotated, NamedTuple

import pytest
import raftoral
from pydantic import AliasChoices, AliasPath, BaseModel, Field, RootModel, field_serializer, field_validator, with_config
from pydantic.alias_generators import to_camel
from raftoral import _values as values
from raftoral._client.starts import pack_input
from raftoral._errors import Unfit
from raftoral._values.rules import FORMAT_3_STRICT, LENIENT, STRICT, UNKNOWN
from typing_extensions import TypedDict

from functions import memory_history
from functions.class_kinds import KINDS
from functions.generated_values import History
from functions.state_changes import model

MAKERS = KINDS | {"model": model, "typed": lambda name, **fields: TypedDict(name, {key: hint for key, (hint, _) in fields.items()})}
SENT = {"cents": 1_000, "rebate": 100}


def read(sent, hint, rules=STRICT, history=None):
    """Another language has sent plain JSON, and Python anything else."""
    packed = values.pack(sent) if isinstance(sent, dict | list) else STRICT.pack(sent, UNKNOWN, "it")
    return rules.unpack(packed, hint, "it", history, "it", is_message=True)


@pytest.mark.parametrize("make", MAKERS.values(), ids=MAKERS)
def test_a_dropped_key_does_not_fit_at_any_depth(make):
    order = make("Order", cents=(int, 0))
    outer = dataclasses.make_dataclass("Outer", [("order", order | None)])
    for sent, hint, path in [
        (SENT, order, ""), ([{"cents": 1}, SENT], list[order], r"\[1\]"), ({"7": SENT}, dict[int, order], r"\['7'\]"),
        ({"order": SENT}, outer, ".order"), ([1, SENT], tuple[int, order], r"\[1\]"),
    ]:  # fmt: skip
        with pytest.raises(Unfit, match=f"value{path}.rebate would be dropped, because Order"):
            read(sent, hint)
    assert read({"cents": 1, "rebate": None}, order) == order(cents=1)
    for rules in FORMAT_3_STRICT, LENIENT:
        assert read(SENT, order, rules) == order(cents=1_000)
    assert STRICT.step_result("it", values.pack(SENT), order, History()) == order(cents=1_000)


@pytest.mark.parametrize("name", ["Order", "Request"])
def test_an_instance_may_lose_only_its_unset_fields_unless_the_reader_ignores_others(name):
    sender, strict = model(name, cents=int, rebate=(int, 0)), model("Order", cents=int)
    ignoring = model("Order", __config__={"extra": "ignore"}, cents=int)
    assert read(sender(cents=1), strict).cents == 1
    with pytest.raises(Unfit, match="rebate would be dropped"):
        read(sender(**SENT), strict)
    history = History()
    assert read(sender(**SENT), ignoring, history=history).cents == 1_000
    # A run that has never seen the key continues when a deploy removes the setting.
    history.is_replaying = True
    assert read(sender(**SENT), strict, history=history).cents == 1_000


@dataclasses.dataclass(frozen=True)
class Line:
    unit_price: int = 0


class Camel(BaseModel, alias_generator=to_camel, serialize_by_alias=True, validate_by_name=True):
    first_line: Line


class Aliased(BaseModel):
    cents: int = Field(0, validation_alias=AliasChoices("amount", "price"))
    line: Line = Field(Line(), validation_alias=AliasPath("cart", "first"))


class Sender(TypedDict):
    sender: Annotated[str, Field(alias="from")]


@dataclasses.dataclass
class Scaled:
    cents: int
    factor: dataclasses.InitVar[int] = 1

    def __post_init__(self, factor):
        self.cents *= factor

    @property
    def euros(self):
        return self.cents // 100


class Custom(BaseModel):
    line: Line

    @field_serializer("line")
    def dump(self, line):
        return {"p": line.unit_price}

    @field_validator("line", mode="before")
    @classmethod
    def load(cls, data):
        return Line(data["p"]) if isinstance(data, dict) else data


class Pair(NamedTuple):
    line: Line


def order_class(config=None, **attributes):
    made = dataclasses.make_dataclass("Order", [("cents", int)], namespace=attributes)
    return with_config(config)(made) if config else made


@pytest.mark.parametrize(("sent", "hint"), [
    ({"firstLine": {"unitPrice": 1}}, Camel), (Camel(first_line=Line(1)), Camel), ({"price": 1, "cart": {"first": {"unit_price": 1}}}, Aliased),
    ({"from": "ada"}, Sender), ({"cents": 100, "factor": 2, "euros": 2}, Scaled), (Custom(line=Line(1)), Custom), (SENT, dict[str, int] | Line),
    (SENT, order_class({"extra": "ignore"})), (SENT, order_class(__retired_fields__=("rebate",))), ([{"unit_price": 1}], set[Line]),
    (SENT, model("Order", __config__={"extra": "allow"}, cents=int)), (SENT, with_config({"extra": "ignore"})(TypedDict("Order", {"cents": int}))),
])  # fmt: skip
def test_a_key_that_the_type_takes_or_ignores_on_purpose_fits(sent, hint):
    assert read(sent, hint) == read(sent, hint, FORMAT_3_STRICT)


@pytest.mark.parametrize(("sent", "hint", "key"), [
    ({"unitPrice": 1}, Line, "unitPrice"), ({"firstLine": {"unitCost": 1}}, Camel, "unitCost"), ({"cents": 100, "euros": 5}, Scaled, "euros"),
    ([SENT], frozenset[Line], "cents"), ([SENT], RootModel[list[Line]], "cents"), ([SENT], Pair, "cents"), ({"line": SENT}, Pair, "cents"),
    ({"line": {}, "rebate": 1}, Pair, "rebate"),
])  # fmt: skip
def test_a_key_that_only_resembles_a_field_or_lies_deep_does_not_fit(sent, hint, key):
    with pytest.raises(Unfit, match=key):
        read(sent, hint)


@pytest.mark.parametrize("source", ["input", "signal"])
def test_a_run_waits_for_the_code_that_takes_the_key(source):
    history = memory_history.History("work", "runs")

    def deploy(cls):
        async def given(ctx, order: cls) -> int:
            return order.cents - order.rebate

        async def work(ctx) -> int:
            return await given(ctx, await ctx.receive("order", cls))

        return memory_history.decide(history, given if source == "input" else work)

    if source == "input":
        history.events[0].workflow_execution_started_event_attributes.input.CopyFrom(values.pack(SENT))
    else:
        history.signal("order", SENT)
    # The first task only records that a signal does not fit.
    assert "does not fit" in str(deploy(old := model("Order", cents=int)) or deploy(old))
    assert deploy(model("Order", cents=int, rebate=int)) is None
    assert values.unpack(history.events[-1].workflow_execution_completed_event_attributes.result) == 900


def test_the_argument_of_an_update_keeps_its_keys():
    def change(line: Line) -> None: ...

    with pytest.raises(Unfit, match="cents would be dropped"):
        STRICT.unpack_arguments(values.Parameters(change), values.pack(SENT), "it")


def test_a_client_that_has_the_function_refuses_the_start():
    @raftoral.App("runs").function
    async def pay(ctx, line: Line) -> None: ...

    pack_input(pay, [{"unit_price": 1}], {})
    with pytest.raises(raftoral.UsageError, match="price would be dropped.*Nothing was started"):
        pack_input(pay, [{"price": 1}], {})
