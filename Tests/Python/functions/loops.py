"""A history in memory whose function makes one kind of call for each number."""

import dataclasses
import uuid
from functools import partial
from types import SimpleNamespace

import pydantic
import raftoral

from functions.memory_history import Decider, History, payloads


@dataclasses.dataclass(frozen=True)
class Order:
    number: int

    def refund(self): ...


class Model(pydantic.BaseModel):
    number: int


class Slotted:
    """Has what the library attrs gives its classes."""

    __slots__ = ("number",)
    __attrs_attrs__ = (SimpleNamespace(name="number", repr=True),)

    def __init__(self, number):
        self.number = number


def refund(*_, **__): ...


def flip(given):
    return [raftoral.Payload(metadata=one.metadata, data=bytes(byte ^ 255 for byte in one.data)) for one in given]


async def undone(ctx, number, _):
    try:
        async with ctx.saga() as saga:
            await saga.options(name="hold", undo=partial(refund, number)).step(refund)
            raise raftoral.Failed("no")
    except raftoral.Failed:
        pass


CYCLE = []
CYCLE += [CYCLE] * 100_000
CALLS = {
    "plain": lambda ctx, n, _: ctx.step(refund, object(), n),
    "keyword": lambda ctx, n, _: ctx.step(refund, order={"id": uuid.UUID(int=n)}),
    "model": lambda ctx, n, _: ctx.step(refund, [Model(number=n)]),
    "attrs": lambda ctx, n, _: ctx.step(refund, Slotted(n)),
    "object": lambda ctx, n, _: ctx.step(refund, SimpleNamespace(id=n)),
    "set": lambda ctx, n, _: ctx.step(refund, {n, "a"}),
    "large": lambda ctx, n, _: ctx.step(refund, CYCLE, 1 << 20_000, "\ud800" * 9_999 + str(n)),
    "method": lambda ctx, n, _: ctx.step(Order(n).refund),
    "closure": lambda ctx, n, _: ctx.options(name="refund").step(lambda: refund(n)),
    "compensation": undone,
    "activity": lambda ctx, n, _: ctx.options(queue="other").activity("refund", n),
    "child": lambda ctx, n, child: ctx.child(child, n),
    "child id": lambda ctx, n, child: ctx.child(child.options(id=f"c{n}"), 0),
    "signal": lambda ctx, n, _: ctx.send(f"c{n}", "go"),
}


class Loop(History):
    def __init__(self, kind="plain", strict=True, allows=True):
        super().__init__("work", "runs")
        self.call, self.strict, self.allows, self.ends = CALLS[kind], strict, allows, []

    def apply(self, command):
        given = getattr(command, kind := command.WhichOneof("attributes"))
        if kind.startswith("start_child"):
            begun = self.add("start_child_workflow_execution_initiated", control=given.control, input=given.input, workflow_id=given.workflow_id)
            self.ends.append(partial(self.add, "child_workflow_execution_completed", initiated_event_id=begun, result=payloads(None)))
        elif kind.startswith("signal"):
            fields = {"control": given.control, "input": given.input, "signal_name": given.signal_name, "workflow_execution": given.execution}
            begun = self.add("signal_external_workflow_execution_initiated", **fields)
            self.ends.append(partial(self.add, "external_workflow_execution_signaled", initiated_event_id=begun))
        else:
            super().apply(command)

    def advance(self, numbers, count=9):
        """A fresh worker ends `count` more calls. Returns the error of a stall."""
        app = raftoral.App("runs", strict=self.strict)

        @app.function
        async def child(ctx, number: int) -> None: ...

        @app.function
        async def work(ctx):
            if self.allows:
                ctx.allow_new_arguments()
            for number in numbers:
                try:
                    await self.call(ctx, number, child)
                except raftoral.UsageError:
                    return

        with Decider(app) as decider:
            for _ in range(count * (2 if self.call is undone else 1)):
                if (error := self.decide(decider)) or self.is_closed:
                    return error
                for step_id in list(self.steps):
                    self.complete(step_id, payloads(None))
                while self.ends:
                    self.ends.pop()()
        return None
