"""An event starts each subscriber of its topic once, and wakes the runs that wait for its key."""

import asyncio
import contextlib
from dataclasses import dataclass, field
from datetime import timedelta

import raftoral

app = raftoral.App("events")
# A wait that begins within this time after its event still gets it.
KEEP = timedelta(hours=1)


@dataclass
class Event:
    topic: str
    key: str
    text: str


@dataclass
class Topic:
    queues_by_function: dict[str, str] = field(default_factory=dict)


@dataclass
class Mailbox:
    waiters_by_signal: dict[str, str] = field(default_factory=dict)
    event: Event | None = None
    timer_id: str = ""


topics = app.object("Topic", Topic)
mailboxes = app.object("Mailbox", Mailbox)


@topics.method
async def subscribe(ctx: raftoral.ObjectContext[Topic], function: str, queue: str) -> None:
    ctx.state.queues_by_function[function] = queue


@topics.method
async def unsubscribe(ctx: raftoral.ObjectContext[Topic], function: str) -> None:
    ctx.state.queues_by_function.pop(function, None)


@app.function
async def publish(ctx: raftoral.Context, event: Event) -> None:
    """Start it with the event's own id. It only reads the topic, so publications for different keys run in parallel."""
    topic = await ctx.read(topics, event.topic)
    for function, queue in topic.queues_by_function.items():
        try:
            await ctx.start_child(app.remote(function, queue=queue).options(id=f"{ctx.id}-{function}"), event)
        except raftoral.RunFailed as error:
            # After a reset of this run, the subscriber's run exists.
            if error.type != "NotStarted":
                raise
    await ctx.child(deliver.of(f"{event.topic}/{event.key}"), event)


@mailboxes.method
async def deliver(ctx: raftoral.ObjectContext[Mailbox], event: Event) -> None:
    for signal, waiter in ctx.state.waiters_by_signal.items():
        with contextlib.suppress(raftoral.StepFailed):  # The waiter was terminated.
            await ctx.send(waiter, signal, event)
    ctx.state.waiters_by_signal.clear()
    ctx.state.event = event
    ctx.state.timer_id = await ctx.start_child(expire.of(ctx.key).options(delay=KEEP))


@mailboxes.method
async def expire(ctx: raftoral.ObjectContext[Mailbox]) -> None:
    if ctx.id == ctx.state.timer_id:
        ctx.clear()


@mailboxes.method
async def watch(ctx: raftoral.ObjectContext[Mailbox], signal: str, waiter: str) -> Event | None:
    """Runs either before `deliver` or after it, so no event is lost in between."""
    if not ctx.state.event:
        ctx.state.waiters_by_signal[signal] = waiter
    return ctx.state.event


@mailboxes.method
async def unwatch(ctx: raftoral.ObjectContext[Mailbox], signal: str) -> None:
    ctx.state.waiters_by_signal.pop(signal, None)
    if ctx.state == Mailbox():
        ctx.clear()


async def wait_for(ctx: raftoral.Context, topic: str, key: str, *, timeout: timedelta) -> Event:
    """Raises `TimedOut`. Each wait has its own signal, so a late one cannot end another wait."""
    mailbox, signal = f"{topic}/{key}", f"{topic}-{ctx.uuid()}"
    if event := await ctx.child(watch.of(mailbox), signal, ctx.id):
        return event
    try:
        return await ctx.receive(signal, Event, timeout=timeout)
    except (raftoral.TimedOut, asyncio.CancelledError):
        await ctx.child(unwatch.of(mailbox), signal)
        raise


@app.function
async def thank(ctx: raftoral.Context, event: Event) -> str:
    return f"thanked for {event.text}"


@app.function
async def ship(ctx: raftoral.Context, invoice: str) -> str:
    event = await wait_for(ctx, "paid", invoice, timeout=timedelta(days=3))
    return f"shipped {invoice} for {event.text}"


async def main() -> None:
    async with app.serve():
        await subscribe.of("paid").call(thank.name, app.queue)
        shipment = await ship.options(id="shipment-7").start("invoice-7")
        for _ in range(2):  # The webhook arrives twice.
            await publish.options(id="webhook-1").start(Event("paid", "invoice-7", "9 euros"))
        print(await shipment.result())
        print(await thank.handle("webhook-1-thank").result())


if __name__ == "__main__":
    asyncio.run(main())
