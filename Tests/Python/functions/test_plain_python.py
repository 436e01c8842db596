"""A step's own exception classes and keyword-only parameters, also through a deploy. Every workflow task is a replay."""

import asyncio
import sys
import types
import uuid

import pytest
import raftoral

from functions.sealing import Sealing
from support.grpc_proxy import channel_to
from support.nodes import PATIENCE
from support.temporal_player import Player

BANK = """
import dataclasses, threading
from decimal import Decimal
from raftoral import Failed

class PaymentError(Failed):
    def __init_subclass__(cls, code): ...

@dataclasses.dataclass
class Card:
    number: str

class Declined(PaymentError, code=402):
    lock = body = None
    def __init__(self, card: Card, *, owed):
        super().__init__(f"owes {owed}", 1, 2)
        self.card, self.owed, self.lock, self.body = card, owed, threading.Lock(), "x" * 300_000

@dataclasses.dataclass(frozen=True, slots=True)
class Frozen(Failed):
    card: "Card"
    details: dict | None = None
    def __len__(self): return 0

class Offline(Failed, ConnectionError): ...

class Wide(Failed):
    def __init__(self, count):
        vars(self).update({f"f{index}": index for index in range(count)})

def charge():
    raise Declined(Card("secret-card"), owed=Decimal("1.50"))
"""
SHOP = """
import raftoral, flow_bank as bank
from datetime import date
from decimal import Decimal
from raftoral import Failed, StepFailed

class Declined(Failed): ...

def throw(error):
    raise error

async def caught(ctx, error):
    try:
        await ctx.step(throw, error)
    except StepFailed as failure:
        return failure

def factory():
    class Enclosed(Failed): ...

    @app.function
    async def kinds(ctx) -> None:
        error = await caught(ctx, bank.Declined(bank.Card("secret-card"), owed=Decimal("1.50")))
        assert isinstance(error, bank.Declined) and not isinstance(error, Declined)
        assert (error.type, error.message, error.details) == ("Declined", "owes 1.50", (1, 2))
        assert (error.card, error.owed) == (bank.Card("secret-card"), Decimal("1.50"))
        assert not hasattr(error, "lock") and not hasattr(error, "body")
        assert (await caught(ctx, error)).card == error.card
        namesake = await caught(ctx, Declined(type="Other"))
        assert isinstance(namesake, Declined) and not isinstance(namesake, bank.PaymentError) and namesake.type == "Other"
        assert type(await caught(ctx, Failed(type="Declined"))) is StepFailed
        frozen = await caught(ctx, bank.Frozen(bank.Card("7")))
        frozen.add_note("seen")
        lossy = await caught(ctx, bank.Frozen(bank.threading.Lock))
        assert "Frozen" in repr(lossy) and await ctx.step(bool, lossy)
        assert (frozen.card, frozen.details) == (bank.Card("7"), None)
        assert isinstance(await caught(ctx, bank.Offline("down")), ConnectionError)
        assert isinstance(await caught(ctx, Enclosed()), Enclosed)
        assert (await caught(ctx, bank.Wide(100))).f99 == 99
        wide = await caught(ctx, bank.Wide(101))
        assert wide.f99 == 99 and not hasattr(wide, "f100")

        class Local(Failed): ...
        def local():
            raise Local
        def hidden():
            class Hidden(Declined): ...
            raise Hidden
        for body, kind in (local, Local), (hidden, Declined):
            try:
                await ctx.step(body)
            except kind:
                pass
        raise error
    return kinds

kinds = factory()

@app.function
async def buy(ctx, item: str, *, ordered: date, due: date = date(2002, 2, 2)) -> str:
    try:
        await ctx.step(bank.charge)
    except bank.PaymentError:
        outcome = "declined"
    except StepFailed:
        outcome = "unknown"
    assert isinstance(await caught(ctx, Declined()), Declined)
    await ctx.step(pause)
    await ctx.receive("go")
    return f"{item} {outcome} {ordered.year} {due.year}"

@app.function
async def count(ctx, *days: date, left: int, **prices: Decimal) -> str:
    if left == 2:
        return await ctx.child(count, *days, left=1, **prices)
    if left:
        ctx.continue_as_new(*days, left=0, **prices)
    return f"{[day.year for day in days]} {prices}"
"""


class Shop:
    def __init__(self, address, monkeypatch, caplog):
        self.address, self.monkeypatch, self.caplog = address, monkeypatch, caplog
        self.queue, self.is_paused = f"plain-{uuid.uuid4()}", False

    def load(self, old="", new="", strict=True, lease=None):
        """The shop's module has another name each time, as a script has when a test imports it."""
        assert old in BANK + SHOP
        app = raftoral.App(self.queue, strict=strict, on_max_attempts="fail", lease=lease)
        for name, source in ("flow_bank", BANK), (f"shop_{uuid.uuid4().hex}", SHOP):
            self.monkeypatch.setitem(sys.modules, name, module := types.ModuleType(name))
            vars(module).update(app=app, pause=self.pause)
            exec(source.replace(old, new), vars(module))  # noqa: S102
        return module

    async def pause(self):
        self.is_paused = True

    def outcome(self, module, begin, until=lambda: False):
        """The result or the failure of a run, or the log of its stall."""

        async def main():
            self.caplog.clear()
            async with asyncio.timeout(PATIENCE), module.app.serve(self.address, cache=0, codec=Sealing()):
                task = asyncio.ensure_future((await begin()).result())
                while not (task.done() or until() or "waits for a fix" in self.caplog.text):
                    await asyncio.sleep(0.02)
                return self.caplog.text if task.cancel() else task.exception() or task.result()

        return asyncio.run(main())

    def begin_purchase(self, strict=True):
        # A stalled run is tried again after this lease.
        module = self.load(strict=strict, lease=2)
        buy = module.buy.options(id=self.queue)
        self.outcome(module, lambda: buy.start("pen", ordered=module.date(2001, 1, 1)), lambda: self.is_paused)

    def resume(self, module):
        async def signal():
            try:
                await (handle := module.buy.handle(self.queue)).signal("go")
            except raftoral.CallError as error:
                # An earlier signal may have let it end.
                assert error.code == "NOT_FOUND"
            return handle

        return self.outcome(module, signal)


@pytest.fixture
def shop(address, monkeypatch, caplog):
    return Shop(address, monkeypatch, caplog)


@pytest.mark.parametrize("strict", [True, False])
def test_a_function_catches_the_class_that_its_step_has_raised(shop, strict):
    module = shop.load(strict=strict)
    failure = shop.outcome(module, module.kinds.options(id=shop.queue).start)
    assert type(failure) is raftoral.RunFailed, failure
    assert (failure.type, failure.details) == ("Declined", (1, 2))
    with channel_to(shop.address) as channel:
        history = Player(channel, shop.queue).call("GetWorkflowExecutionHistory", execution={"workflow_id": shop.queue})
    assert b"secret-card" not in history.SerializeToString()


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("def charge", "Declined.__name__ = Declined.__qualname__ = 'Refused'\nRefused = Declined\ndef charge"),
        ("*, ordered: date, due: date = date(2002, 2, 2)", "gift=False, *, note='', due: date = date.min, ordered: date"),
        ("*, ordered: date, due: date = date(2002, 2, 2)", "due: date = date.min, ordered: date = date.min"),
    ],
    ids=["alias", "reordered", "positional"],
)
def test_a_run_sees_the_same_after_a_harmless_change(shop, old, new):
    shop.begin_purchase()
    assert shop.resume(shop.load(old, new)) == "pen declined 2001 2002"


@pytest.mark.parametrize(
    ("old", "new", "text"),
    [
        ("Declined", "Refused", "flow_bank.Declined, which this process does not know"),
        ("kinds = factory()", "import sys; del sys.modules['flow_bank']", "import its module"),
        ("(PaymentError, code=402)", "(PaymentError, ValueError, code=402)", "other base classes"),
        ("card: Card, *", "card: int, *", "the field card of Declined"),
        ("card: Card, *", "means: Card, *", "restore the field"),
        ("ordered", "placed", "argument: 'placed'"),
        ("due: date = date(2002, 2, 2)", "due: date", "missing a required argument: 'due'"),
    ],
    ids=["renamed", "not imported", "new base", "field's type", "field's name", "keyword", "required"],
)
def test_a_run_stalls_until_a_rollback_if_it_could_see_something_else(shop, old, new, text):
    shop.begin_purchase(strict=False)
    assert text in shop.resume(shop.load(old, new))
    assert shop.resume(shop.load()) == "pen declined 2001 2002"


def test_keywords_pass_to_children_and_next_runs_and_other_clients_give_them_by_position(shop):
    module = shop.load()
    prices = {"pen": module.Decimal(2), "days": module.Decimal(1)}
    assert shop.outcome(module, lambda: module.count.start(module.date.min, left=2, **prices)) == f"[1] {prices}"
    remote = module.app.remote("buy", queue=shop.queue).options(signal=("go", None))
    assert shop.outcome(module, lambda: remote.start("ink", "2005-05-05")) == "ink declined 2005 2002"


def test_a_declaration_that_could_not_work_is_refused(shop):
    async def job(ctx, tenant, *, urgent=False): ...

    async def declare_late():
        module.app.step_queue("late")

    module = shop.load()
    for options, text in ({"limit_per_key": 1}, "needs a key"), ({"key": lambda tenant: tenant}, "lambda tenant, urgent"):
        with pytest.raises(raftoral.UsageError, match=text):
            module.app.function(**options)(job)
    with pytest.raises(raftoral.UsageError, match="async def"):
        module.app.function(lambda ctx: None)
    with pytest.raises(raftoral.UsageError, match="before serving"):
        shop.outcome(module, declare_late)
