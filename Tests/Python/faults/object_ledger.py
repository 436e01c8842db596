"""The callers of functions/python_ledger.py. Each write returns a line of its account, and all lines together must explain each state."""

import asyncio
import collections
import contextlib

import raftoral

from support.nodes import PATIENCE

# Each language has its own queue, and both write all accounts.
LANGUAGES = "python", "typescript"
LEASE_SECONDS = 3
OPENING_CENTS = 1000
REPEATED_SHARE = 0.1
# The rate of transfers while a fault outlasts its share of them.
LATE_TRANSFERS_PER_SECOND = 3


class Ledger:
    def __init__(self, dice, caller_count):
        self.dice, self.caller_count = dice, caller_count
        self.app = raftoral.App("callers", lease=LEASE_SECONDS)
        self.accounts = {queue: self.app.remote_object("Account", queue=queue) for queue in LANGUAGES}
        self.keys = [f"account-{number}" for number in range(caller_count)]
        self.lines = collections.defaultdict(list)
        self.orders, self.outcomes = [], {}
        self.repeated_count = 0

    def add(self, key, language=None):
        return self.accounts[language or self.dice.choice(LANGUAGES)].remote_method("add").of(key)

    async def open_accounts(self):
        for key in self.keys:
            self.lines[key].append(await outcome(await self.add(key).start(OPENING_CENTS, False)))

    async def submit(self, order):
        """A repetition in the same language finds the first run. In the other, it is a new run that joins the first one's calls."""
        name, source, target, cents = order
        queue = self.dice.choice(LANGUAGES)
        lines = await outcome(await self.app.remote("transfer", queue=queue).options(id=f"{name}-{queue}").start(*order))
        booked = [(source, -cents), (source if target == "closed" else target, cents)]
        assert [(line["key"], line["added"]) for line in lines] in ([], booked), (order, lines)
        if name not in self.outcomes:
            for line in lines:
                self.lines[line["key"]].append(line)
        assert self.outcomes.setdefault(name, lines) == lines, (order, self.outcomes[name], lines)
        return lines

    async def repeat(self, order):
        name, source, _, cents = order
        self.repeated_count += 1
        if lines := await self.submit(order):
            again = await outcome(await self.add(source).options(id=f"{name}-out").start(-cents, False))
            assert again == lines[0], (order, lines, again)

    async def transfer(self):
        source, target = self.dice.sample(self.keys, 2)
        order = f"t{len(self.orders)}", source, "closed" if self.dice.random() < 0.1 else target, self.dice.randint(1, 400)
        self.orders.append(order)
        repeated = [self.dice.choice([order, self.dice.choice(self.orders)])] if self.dice.random() < REPEATED_SHARE else []
        await asyncio.gather(self.submit(order), *map(self.repeat, repeated))

    @contextlib.asynccontextmanager
    async def held_keys(self):
        """Whatever the timing, a fault meets holders with waiters. Afterwards each language writes, and their order must hold."""
        queues = {}
        for number in range(max(2, self.caller_count // 5)):
            key = f"held-{number}"
            queues[key] = [await self.add(key, LANGUAGES[(number + index) % 2]).start(1, index == 0) for index in range(3)]
        yield
        for calls in queues.values():
            await calls[0].signal("go")
        for key, calls in queues.items():
            for call in calls:
                self.lines[key].append(line := await outcome(call))
                assert line["count"] == len(self.lines[key]), f"{call.id} has run out of order: {line}"

    async def transfer_during(self, fault, count):
        """Makes at least `count` transfers, and continues until the fault is over."""
        first, is_busy = len(self.orders), asyncio.Event()

        async def disturb():
            await is_busy.wait()
            await asyncio.to_thread(fault)

        async def call():
            while len(self.orders) < first + count:
                await self.transfer()
                if len(self.orders) >= first + count // 4:
                    is_busy.set()
            pause_max = 2 * self.caller_count / LATE_TRANSFERS_PER_SECOND
            while not (await asyncio.wait([disturbance], timeout=self.dice.uniform(0, pause_max)))[0]:
                await self.transfer()

        async with self.held_keys(), asyncio.TaskGroup() as tasks:
            disturbance = tasks.create_task(disturb())
            for _ in range(self.caller_count):
                tasks.create_task(call())

    async def audit(self):
        accounts, total = self.accounts["python"], 0
        for key, lines in self.lines.items():
            cents = 0
            for count, line in enumerate(sorted(lines, key=lambda line: line["count"]), 1):
                cents += line["added"]
                assert (line["count"], line["cents"]) == (count, cents), f"write {count} must leave {cents} cents: {line}"
            expected = {"count": len(lines), "cents": cents, "volume": sum(abs(one["added"]) for one in lines if one["model"] == 2)}
            state = {"volume": 0} | await accounts.read(key)
            assert state == expected, (key, state, expected)
            total += state["cents"] if key in self.keys else 0
        assert total == OPENING_CENTS * len(self.keys), total
        listed = [key async for key in accounts.keys()]  # noqa: SIM118
        assert sorted(listed) == sorted(self.lines), listed


async def outcome(run):
    try:
        return await asyncio.wait_for(run.result(), 2 * PATIENCE)
    except TimeoutError:
        raise AssertionError(f"{run.id} does not end: {await run.describe()}") from None
