"""The function of a batch. It never reads an item or a result, so no change of the app's code affects it."""

import uuid
from types import SimpleNamespace
from typing import Any

from ... import _values as values
from ..._wire import schema as pb
from ..._wire.names import KEYS_HEADER, MAP_NAME
from ..context import Context
from ..definitions import Definition
from ..run import Run
from .messages import MAP_FORMAT, Start, bundle, fitting_count, item_digest, unbundle
from .window import Errand, Member, Window

# A batch gives slots back whenever it needs only this part of those that it has kept. That bounds the events in its map's run.
_KEPT_SHARE = 0.75


class _Items(Window):
    begun_count = result_byte_count = 0
    reported_count: int | None = None
    report: Errand | None = None

    def __init__(self, run: Run, plan: dict[str, Any], payloads: list[pb.Payload]) -> None:
        super().__init__(run, "items")
        self.plan, self.keys = plan, uuid.UUID(plan["keys"])
        self.template, *self.entries = (payload.data for payload in payloads)
        self.results: dict[int, pb.Payload] = {}

    def fill(self) -> None:
        slot_count = max(self.plan["slots"], self.run.maps.slot_count)
        while (running_count := self.begun_count - len(self.results)) < slot_count:
            # The map gives the remaining items to another batch.
            if self.begun_count == len(self.entries) or self.result_byte_count > self.plan["resultBytes"]:
                return self.give_back(running_count)
            self.begin(self.begun_count)
            self.begun_count += 1

    def begin(self, index: int) -> None:
        # Encoded messages merge when they are joined.
        start, number = Start.FromString(self.template + self.entries[index]), self.plan["first"] + index
        digest, _, count = start.control.rpartition(" ")
        name = f"item {digest or item_digest(start.workflow_type.name, start.input.payloads[0].data).hex()} {count or 1}"
        values.put(str(uuid.uuid5(self.keys, name)), start.header.fields[KEYS_HEADER])
        start.workflow_id += f"-{number}"
        Member(self, f"item {number}", index, start)

    def give_back(self, running_count: int) -> None:
        if not running_count or self.report in self.parts or self.plan["isOnly"] and self.begun_count == len(self.entries):
            return
        if self.reported_count is None or running_count <= _KEPT_SHARE * self.reported_count:
            self.reported_count = running_count
            head = {"run": self.run.first_run_id, "begun": self.begun_count, "running": running_count}
            self.report = self.send(self.plan["parent"], bundle(head))

    def take(self, first: int, result: pb.Payloads) -> None:
        self.results[first] = (result if result.payloads else values.pack(None)).payloads[0]
        self.result_byte_count += result.ByteSize()


async def _run_batch(ctx: Context, data: bytes) -> bytes:
    run, (plan, payloads) = ctx._run, unbundle(data)
    if plan["format"] != MAP_FORMAT:
        run.refuse("a newer SDK has begun this map: upgrade the package raftoral")
    (items := _Items(run, plan, payloads)).advance()
    await items
    results = [items.results[index] for index in range(items.begun_count)]
    byte_counts, first = [result.ByteSize() for result in results], 0
    while True:
        end = first + fitting_count(byte_counts[first:], plan["bundleBytes"])
        data = bundle({"run": run.first_run_id, "first": first}, results[first:end])
        if end == len(results):
            return data
        await ctx.send(plan["parent"], MAP_NAME, data)
        first = end


# All workers have it, beside the functions of their app.
BATCH_FUNCTION = Definition(SimpleNamespace(_is_strict=True, _on_max_attempts="pause"), MAP_NAME, _run_batch, "")
