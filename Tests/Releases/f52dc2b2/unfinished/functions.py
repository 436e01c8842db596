"""A user's functions, whose unfinished runs are in python.tar.xz. Usage: functions.py ADDRESS begin|finish CACHE"""

import asyncio
import contextlib
import dataclasses
import json
import sys
from datetime import UTC, datetime
from decimal import Decimal
from functools import partial
from pathlib import Path

import pydantic
import raftoral

ADDRESS, PHASE, CACHE = sys.argv[1], sys.argv[2], int(sys.argv[3])
ITEMS = [
    {"payee": "ada", "cents": 5, "tags": {"z": 1, "a": [1.5, None]}},
    {"payee": "bö", "cents": 2**70},
    {"payee": "down", "cents": 7},
    {"cents": 5, "tags": {"a": [1.5, None], "z": 1}, "payee": "ada"},
    {"payee": "bö", "cents": 2**70},
]


class Invoice(pydantic.BaseModel):
    total: Decimal
    due: datetime
    tags: set[str]
    note: str | None = None


@dataclasses.dataclass
class Card:
    points: int
    round: int


@dataclasses.dataclass
class Balance:
    cents: int = 0


class Money:
    def __init__(self, cents: int) -> None:
        self.cents = cents


class Declined(raftoral.Failed):
    def __init__(self, missing: Decimal) -> None:
        super().__init__("declined")
        self.missing = missing


INVOICE = Invoice(total=Decimal("1.50"), due=datetime(2030, 1, 2, 3, 4, 5, 678, UTC), tags={"a", "b", "c"})


class Reversal:
    def encode(self, payloads):
        return [raftoral.Payload(metadata={"encoding": b"binary/reversed"}, data=one.SerializeToString()[::-1]) for one in payloads]

    def decode(self, payloads):
        return [
            raftoral.Payload.FromString(one.data[::-1]) if one.metadata.get("encoding") == b"binary/reversed" else one
            for one in payloads
        ]


def act(subject: str, what: str, _result: object = None) -> str:
    with open("ledger", "a") as ledger:
        ledger.write(f"{subject} {what} {raftoral.attempt().key}\n")
    return what


def bill(subject: str) -> Invoice:
    act(subject, "bill")
    return INVOICE


def price(subject: str) -> Money:
    act(subject, "price")
    return Money(450)


def decline(subject: str) -> None:
    act(subject, "decline")
    raise Declined(Decimal("0.10"))


def scan(subject: str) -> bytes:
    act(subject, "scan")
    return bytes(range(256)) * 1000


def pay(subject: str, payee: str) -> str:
    if payee == "down" and PHASE == "begin":
        raise ConnectionError("the bank is down")
    return act(subject, f"pay {payee}")


def refund(subject: str, receipt: str | None) -> None:
    act(subject, f"refund {receipt} {raftoral.attempt().undone_key}")


async def wire(subject: str) -> str:
    """Its lease is short, so a busy machine may repeat it. As a bank does, it acts once for each key."""
    if f"{subject} wire {PHASE} {raftoral.attempt().key}" not in Path("ledger").read_text():
        act(subject, f"wire {PHASE}")
    if PHASE == "begin":
        await asyncio.sleep(3600)
    return "wired"


def declare(app: raftoral.App, is_strict: bool) -> dict:
    """Returns the function, the arguments and the options of each run."""
    accounts = app.object(f"Account-{app.queue}", Balance)

    @accounts.method
    async def add(ctx: raftoral.ObjectContext[Balance], cents: int, waits: bool = False) -> int:
        await ctx.step(act, f"{app.queue}/{ctx.key}", f"add {cents}")
        if waits:
            await ctx.sleep(60)
        ctx.state.cents += cents
        if ctx.state.cents > 100:
            raise raftoral.Failed("too much")
        return ctx.state.cents

    @app.function
    async def transfer(ctx: raftoral.Context) -> list[int]:
        with contextlib.suppress(raftoral.RunFailed):
            async with ctx.saga() as saga:
                await ctx.child(add.of("ada"), -200)
                saga.undo_call(add.of("ada"), 200)
                await ctx.child(add.of("bob"), 200, waits=True)
        return [await ctx.child(add.of(key), 1) for key in ("ada", "bob")]

    @app.function
    async def expires(ctx: raftoral.Context) -> None:
        async with ctx.saga() as saga:
            await saga.options(name="charge", undo=partial(refund, ctx.id)).step(act, ctx.id, "charge")
            await ctx.receive("never")

    @app.function
    async def values(ctx: raftoral.Context, given: Invoice) -> list[object]:
        billed, data, missing = await ctx.step(bill, ctx.id), await ctx.step(scan, ctx.id), None
        try:
            await ctx.step(decline, ctx.id)
        except Declined as error:
            missing = error.missing
        taken, money = await ctx.receive("invoice", Invoice), await ctx.step(price, ctx.id)
        await ctx.receive("go")
        invoices = [given, billed, taken, await ctx.receive("invoice", Invoice), await ctx.receive("invoice", Invoice)]
        return [[one == INVOICE for one in invoices], sum(data), repr(missing), money.cents, await ctx.step(act, ctx.id, "end")]

    @app.function
    async def updates(ctx: raftoral.Context) -> int:
        total = 0

        async def donate(cents: int, waits: bool) -> int:
            nonlocal total
            await ctx.step(act, ctx.id, f"reserve {cents}")
            if waits:
                await ctx.receive("go")
            await ctx.options(name="charge").step(act, ctx.id, f"charge {cents}")
            total += cents
            return total

        ctx.on_query("total", lambda: total)
        ctx.on_update("donate", donate, validator=lambda cents, waits: cents > 0)
        await ctx.receive("close")
        await ctx.wait_for_updates()
        await ctx.step(act, ctx.id, f"thank {total}")
        return total

    @app.function
    async def continued(ctx: raftoral.Context, card: Card) -> int:
        await ctx.options(name="open").step(act, ctx.id, f"open {card.round} {ctx.uuid()}")
        if card.round < 2:
            await ctx.receive("go" if card.round else "next")
        points = card.points + await ctx.receive("earned", int)
        await ctx.options(name="book").step(act, ctx.id, f"book {points}")
        if card.round < 3:
            ctx.continue_as_new(Card(points, card.round + 1))
        return points

    @app.function
    async def pay_item(ctx: raftoral.Context, item: dict) -> dict:
        return {"paid": await ctx.options(backoff=60).step(pay, item["subject"], item["payee"]), "cents": item["cents"]}

    @app.function
    async def pay_group(ctx: raftoral.Context, group: dict[str, set[str]]) -> str:
        return await ctx.step(act, min(group["subjects"]), f"group {sorted(group['payees'])}")

    @app.function
    async def mapped(ctx: raftoral.Context) -> list[object]:
        items = [{**item, "subject": ctx.id} for item in ITEMS]
        groups = [{"subjects": {ctx.id}, "payees": {"ada", "bob", "cy", "dee"}}]
        return [
            await ctx.map(pay_group, groups, limit=1),
            await ctx.map(pay_item, items, limit=1),
            await ctx.map(pay_item, items[:2], limit=1),
            await ctx.map(pay_group, groups, limit=1),
        ]

    @app.function
    async def order(ctx: raftoral.Context, rates: int) -> list[object]:
        await ctx.step(act, ctx.id, f"accept {ctx.uuid()}")
        for rate in range(rates):
            await (ctx.options(id=rate) if is_strict else ctx).step(pay, ctx.id, f"rate {rate}")
        items = [{**item, "subject": ctx.id} for item in ITEMS if item["payee"] != "down"]
        paid = [await ctx.child(pay_item, items[0]), *await ctx.map(pay_item, items, limit=1)]
        with contextlib.suppress(raftoral.Failed):
            async with ctx.saga() as saga:
                await saga.options(name="charge", undo=partial(refund, ctx.id)).step(act, ctx.id, "charge")
                await ctx.receive("go")
                raise raftoral.Failed("not approved")
        for rate in range(rates, 2 * rates):
            await (ctx.options(id=rate) if is_strict else ctx).step(pay, ctx.id, f"rate {rate}")
        return paid

    @app.function
    async def postpones(ctx: raftoral.Context) -> dict:
        return await ctx.child(pay_item.options(delay=60), {**ITEMS[0], "subject": ctx.id})

    @app.function
    async def interrupted(ctx: raftoral.Context) -> list[str]:
        return [await ctx.options(lease=2, backoff=0.01).step(wire, ctx.id), await ctx.step(act, ctx.id, "end")]

    return {
        "values": (values, [INVOICE], {}),
        "updates": (updates, [], {}),
        "continued": (continued, [Card(0, 0)], {}),
        "mapped": (mapped, [], {}),
        "interrupted": (interrupted, [], {}),
        "delayed": (order, [0], {"delay": 60}),
        "postpones": (postpones, [], {}),
        "transfer": (transfer, [], {}),
        "expires": (expires, [], {"timeout": 60}),
        "reset-before": (order, [2], {}),
        "reset-pending": (order, [0], {}),
        "reset-after": (order, [0], {}),
    }


async def begin(kind: str, run: raftoral.Handle) -> None:
    if kind == "values":
        for _ in range(2):
            await run.signal("invoice", INVOICE)
    elif kind == "updates":
        await run.update("donate", 1, False, id="first")
        await run.update("donate", 20, True, id="second")
    elif kind == "continued":
        for points in 1, 20, 300:
            await run.signal("earned", points, id=f"earned-{points}")
        await run.signal("next")


async def finish(kind: str, run: raftoral.Handle) -> list[object]:
    answers = []
    if kind == "values":
        await run.signal("invoice", INVOICE)
    elif kind == "continued":
        await run.signal("earned", 4000, id="earned-4000")
    elif kind == "expires":
        try:
            await run.result()
        except raftoral.RunFailed as error:
            return [error.type]
    if kind not in ("mapped", "interrupted", "postpones", "transfer"):
        await run.signal("go")
    if kind == "updates":
        for id, cents in ("second", 20), ("first", 1), ("third", 300):
            answers.append(await run.update("donate", cents, id == "second", id=id))
        answers.append(await run.query("total"))
        await run.signal("close")
    return [*answers, await run.result()]


async def play(id: str, kind: str, function: raftoral.Function, arguments: list, options: dict) -> None:
    if PHASE == "begin":
        await begin(kind, await function.options(id=id, **options).start(*arguments))
    else:
        print(json.dumps({id: await finish(kind, function.handle(id))}), flush=True)


async def main() -> None:
    Path("store").mkdir(exist_ok=True)
    # A serializer applies to the whole process.
    raftoral.App("values").serializer(Money, dump=lambda money: money.cents, load=lambda cents, cls: cls(cents))
    async with contextlib.AsyncExitStack() as stack:
        runs = []
        for name, is_strict, coding in ("plain", True, {}), ("codec", True, {"codec": Reversal(), "store": "store"}), ("lenient", False, {}):
            app = raftoral.App(name) if is_strict else raftoral.App(name, strict=False)
            runs += [(f"{name}-{kind}", kind, *start) for kind, start in declare(app, is_strict).items()]
            await stack.enter_async_context(app.serve(ADDRESS, cache=CACHE, **coding))
        await asyncio.gather(*(play(*run) for run in runs))
        await asyncio.sleep(3600 if PHASE == "begin" else 0)


asyncio.run(main())
