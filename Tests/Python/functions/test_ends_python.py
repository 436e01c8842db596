"""How a Python run ends: its return waits for open steps, and no step vanishes. Each workflow task is a replay on a fresh worker."""

import asyncio
import contextlib

import pytest
import raftoral
from raftoral import _values as values
from raftoral._values.rules import FORMAT_2_STRICT, FORMAT_3_STRICT, LENIENT
from raftoral._wire import schema as pb

from functions.memory_history import Decider, History, decide, payloads

pytestmark = pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
OTHER = raftoral.App("runs").remote("other", queue="others")


def mail(*_) -> None: ...


def step(ctx, name):
    return ctx.options(name=name).step(mail)


def ending(history):
    return history.events[-1].WhichOneof("attributes").removeprefix("workflow_execution_").removesuffix("_event_attributes")


def play(work, rules=None):
    """Completes one step after each workflow task, and fires no timer. Returns the steps, and then the end or the stall."""
    history, ended = History("work", "runs", rules), []
    while not (error := decide(history, work)) and not history.is_closed:
        history.complete(place := next(iter(history.steps)), payloads(None))
        ended.append(place.removesuffix("#1"))
    return [*ended, str(error) if error else ending(history)]


async def leaves_steps(ctx):
    slot = asyncio.Semaphore(1)

    async def branch(name):
        async with slot, asyncio.timeout(60):
            await step(ctx, name)

    await asyncio.wait([asyncio.create_task(branch(name)) for name in "abc"], return_when=asyncio.FIRST_COMPLETED)


@pytest.mark.parametrize("rules", [None, LENIENT])
def test_a_return_waits_for_steps_that_are_open_or_in_line(rules):
    assert play(leaves_steps, rules) == ["a", "b", "c", "completed"]


def test_a_stored_run_ends_at_once():
    assert play(leaves_steps, FORMAT_2_STRICT) == ["a", "completed"]


def test_neither_a_failure_nor_a_cancelled_step_waits():
    async def fails(ctx):
        await leaves_steps(ctx)
        raise raftoral.Failed("sold out")

    async def cancels(ctx):
        loser = asyncio.create_task(step(ctx, "loser"))
        await step(ctx, "winner")
        loser.cancel()

    assert play(fails) == ["a", "failed"] and play(cancels) == ["winner", "completed"]


@pytest.mark.parametrize("wait", [lambda ctx: ctx.sleep(1), lambda ctx: ctx.receive("go", timeout=1), lambda _: asyncio.Event().wait()])
def test_a_leftover_wait_is_cancelled_and_its_cleanup_runs(wait):
    async def work(ctx):
        async def remind():
            try:
                await wait(ctx)
                await step(ctx, "reminder")
            finally:
                await step(ctx, "cleanup")

        asyncio.create_task(step(ctx, "mail"))
        asyncio.create_task(remind())

    assert play(work) == ["mail", "cleanup", "completed"]


def test_a_leftover_saga_finishes_its_steps_and_is_undone_only_at_a_wait():
    def leaving(waits):
        async def work(ctx):
            async def order():
                async with ctx.saga() as saga:
                    await saga.options(name="charge", undo=mail).step(mail)
                    await (ctx.sleep(1) if waits else step(ctx, "ship"))

            asyncio.create_task(order())

        return work

    assert play(leaving(False)) == ["charge", "ship", "completed"] and play(leaving(True)) == ["charge", "undo charge", "completed"]


def test_tasks_that_defy_their_cancellation_keep_no_run_open():
    async def work(ctx):
        async def stubborn():
            for _ in range(3):
                with contextlib.suppress(asyncio.CancelledError):
                    await ctx.sleep(1)

        def supervise(_=None):
            if not ctx._run.is_evicted:
                asyncio.create_task(asyncio.Event().wait()).add_done_callback(supervise)

        supervise()
        asyncio.create_task(stubborn())

    assert play(work) == ["completed"]


def test_a_cancellation_interrupts_a_return_that_waits():
    async def work(ctx):
        asyncio.create_task(step(ctx, "mail"))

    history = History("work", "runs")
    assert decide(history, work) is None
    history.add("workflow_execution_cancel_requested")
    assert decide(history, work) is None and ending(history) == "canceled"


CALLS = {
    "ctx.step(mail)": lambda ctx: ctx.step(mail),
    "ctx.child(other)": lambda ctx: ctx.child(OTHER),
    "ctx.start_child(other)": lambda ctx: ctx.start_child(OTHER),
    "ctx.map(other)": lambda ctx: ctx.map(OTHER, [1], limit=1),
    "ctx.send(peer)": lambda ctx: ctx.send("peer", "go"),
    "ctx.cancel(peer)": lambda ctx: ctx.cancel("peer"),
    "ctx.activity(ship)": lambda ctx: ctx.options(queue="others").activity("ship"),
}


@pytest.mark.parametrize("call", CALLS)
def test_a_missing_await_stalls_before_the_next_step(call):
    async def work(ctx):
        CALLS[call](ctx)
        await step(ctx, "next")

    [stall] = play(work)
    assert f"{call} was called and never awaited" in stall
    assert play(work, FORMAT_2_STRICT) == ["next", "completed"]


WAITS = {
    "ctx.sleep(...)": lambda ctx: ctx.sleep(60),
    "ctx.receive(approval)": lambda ctx: ctx.receive("approval"),
    "ctx.now(...)": lambda ctx: ctx.now(),
    "ctx.read(Account)": lambda ctx: ctx.read(raftoral.App("runs").remote_object("Account", queue="others"), "ada"),
    "ctx.wait_for_updates(...)": lambda ctx: ctx.wait_for_updates(),
}


@pytest.mark.parametrize("call", WAITS)
def test_a_wait_without_await_stalls_unless_the_run_is_older(call):
    async def work(ctx):
        WAITS[call](ctx)
        await step(ctx, "next")

    [stall] = play(work)
    assert f"{call} was called and never awaited" in stall
    assert play(work, FORMAT_3_STRICT) == ["next", "completed"]


@pytest.mark.parametrize(("shares", "is_refused"), [((True, True), False), ((True, False), True), ((False, True), True)])
def test_two_waits_for_one_signal_must_both_be_shared_unless_the_run_is_older(shares, is_refused):
    async def work(ctx):
        waits = [asyncio.create_task(ctx.receive("paid", shared=shared)) for shared in shares]
        await asyncio.wait([*waits, asyncio.create_task(step(ctx, "next"))], return_when=asyncio.FIRST_COMPLETED)

    assert ("two waits are open for the signal 'paid'" in play(work)[0]) == is_refused
    assert play(work, FORMAT_3_STRICT) == ["next", "completed"]


def test_a_wait_may_follow_one_whose_cancellation_is_under_way():
    async def work(ctx):
        async def listen():
            async with asyncio.TaskGroup() as group:
                group.create_task(ctx.receive("paid"))

        loser = asyncio.create_task(listen())
        await step(ctx, "winner")
        loser.cancel()
        asyncio.create_task(ctx.receive("paid"))
        await step(ctx, "next")

    assert play(work) == ["winner", "next", "completed"]


@pytest.mark.parametrize("fate", ["forgotten", "awaited", "closed", "failure"])
def test_a_kept_step_stalls_the_return_unless_it_is_awaited_or_closed(fate):
    async def work(ctx):
        later = step(ctx, "later")
        await step(ctx, "first")
        if fate == "failure":
            raise raftoral.Failed("sold out")
        await later if fate == "awaited" else fate == "closed" and later.close()

    first, *rest = play(work)
    assert first == "first" and {"forgotten": "never awaited", "awaited": "later completed", "closed": "completed", "failure": "failed"}[fate] in " ".join(rest)


def test_a_cancelled_task_hides_no_missing_await():
    async def work(ctx):
        step(ctx, "charge")
        asyncio.create_task(ctx.sleep(1)).cancel()
        await step(ctx, "next")

    [stall] = play(work)
    assert "never awaited" in stall


def test_a_step_that_a_cancelled_task_was_to_await_stalls_until_that_task_creates_it():
    def racing(is_fixed):
        async def gated(ctx, later):
            await asyncio.Event().wait()
            await (later or step(ctx, "loser"))

        async def work(ctx):
            loser = asyncio.create_task(gated(ctx, None if is_fixed else step(ctx, "loser")))
            await step(ctx, "winner")
            loser.cancel()

        return work

    decide(history := History("work", "runs"), racing(False))
    history.complete("winner#1", payloads(None))
    assert "let that task create it" in str(decide(history, racing(False)))
    assert decide(history, racing(True)) is None and ending(history) == "completed"


@pytest.mark.parametrize("is_kept", [False, True])
def test_a_failure_hides_no_missing_await_of_its_handler(is_kept):
    async def work(ctx):
        try:
            await step(ctx, "charge")
            raise raftoral.Failed("sold out")
        except raftoral.Failed:
            _refund = [step(ctx, "refund")][:is_kept]
            raise

    assert "ctx.step(refund) was called and never awaited" in play(work)[1]


def test_a_failed_saga_drops_the_steps_that_wait_in_line():
    async def work(ctx):
        async def gated(later):
            await asyncio.Event().wait()
            await later

        async def declined():
            await step(ctx, "check")
            raise raftoral.Failed("declined")

        with contextlib.suppress(raftoral.Failed):
            async with ctx.saga() as saga:
                await saga.options(name="charge", undo=mail).step(mail)
                await asyncio.gather(gated(step(ctx, "ship")), declined())

    assert play(work) == ["charge", "check", "undo charge", "completed"]


@pytest.mark.parametrize("fate", ["ignored", "ignored in a stored run", "raced", "read", "caught", "cancelled"])
@pytest.mark.parametrize("order", [("mail#1", "main#1"), ("main#1", "mail#1")])
def test_a_failed_task_stalls_the_return_unless_something_has_awaited_it(fate, order):
    async def work(ctx):
        async def catching():
            with contextlib.suppress(raftoral.StepFailed):
                await step(ctx, "mail")

        task = asyncio.create_task(catching() if fate == "caught" else step(ctx, "mail"))
        task.add_done_callback(lambda _: fate == "read" and task.exception())
        main = asyncio.create_task(step(ctx, "main"))
        await asyncio.wait([task, main] if fate == "raced" else [main], return_when=asyncio.FIRST_COMPLETED)
        if fate == "cancelled":
            task.cancel()

    history = History("work", "runs", FORMAT_2_STRICT if "stored" in fate else None)
    error = decide(history, work)
    for place in order:
        if place == "main#1":
            history.complete(place, payloads(None))
        else:
            history.add("activity_task_failed", scheduled_event_id=history.steps[place], failure={"message": "no such user"})
        if (error := decide(history, work)) or history.is_closed:
            break
    assert "nothing has awaited it" in str(error) and "no such user" in str(error) if fate == "ignored" else history.is_closed


def test_a_refused_end_is_an_error_only_if_it_is_refused_again():
    async def work(ctx): ...

    def refuse(method, data, answered, *_):
        decider.outcome = method.request()
        answered(raftoral.CallError("INVALID_ARGUMENT", "new events"), None)

    (app := raftoral.App("runs")).function(work)
    with Decider(app) as decider:
        decider.send = refuse
        # Each task is a second attempt, as after a lost one.
        assert [bool(History("work", "runs").decide(decider)) for _ in range(2)] == [False, True]


def test_a_step_that_a_failure_drops_delays_no_compensation():
    def checked(item):
        if item == "b":
            raise raftoral.Failed("invalid")
        return item

    async def work(ctx):
        async with ctx.saga() as saga:
            await saga.options(name="charge", undo=mail).step(mail)
            await asyncio.gather(*[step(ctx, checked(item)) for item in "ab"])

    assert play(work) == ["charge", "undo charge", "failed"]


def test_continue_as_new_within_a_saga_stalls():
    async def work(ctx):
        async with ctx.saga() as saga:
            await saga.options(name="charge", undo=mail).step(mail)
            ctx.continue_as_new()

    assert "leave the saga's block" in play(work)[1]


def test_a_saga_needs_a_server_that_compensates_at_a_timeout():
    async def work(ctx):
        async with ctx.saga():
            await ctx.receive("go")

    histories = History("work", "runs"), History("work", "runs", FORMAT_2_STRICT)
    for history in histories:
        history.events[0].workflow_execution_started_event_attributes.workflow_execution_timeout.seconds = 60
    assert "without the compensations" in str(decide(histories[0], work, compensates_timeouts=False))
    assert decide(histories[0], work) is None
    for history in *histories, History("work", "runs"):
        assert decide(history, work, compensates_timeouts=False) is None


def test_a_child_is_delayed_or_not_started():
    async def work(ctx):
        await ctx.start_child(OTHER.options(delay=1.5))

    history = History("work", "runs")
    history.apply = (commands := []).append
    assert "cannot delay the child" in str(decide(history, work, delays_children=False)) and decide(history, work) is None
    assert values.take(commands[0].start_child_workflow_execution_command_attributes.header.fields["raftoral-delay"]) == 1500


@pytest.mark.parametrize(
    ("options", "can_pause", "count", "choice"),
    [({}, True, 43, "pause"), ({}, False, 0, "pause"), ({"attempts": 2}, False, 2, "pause"), ({"on_max_attempts": "fail"}, False, 43, "fail")],
)
def test_default_attempts_never_end_on_a_server_that_cannot_pause(options, can_pause, count, choice):
    async def work(ctx):
        await ctx.options(**options).step(mail)

    decide(history := History("work", "runs"), work, pauses_steps=can_pause)
    policy = history.events[-1].activity_task_scheduled_event_attributes.retry_policy
    assert (policy.maximum_attempts, policy.non_retryable_error_types[0]) == (count, f"RaftoralOnMaxAttempts:{choice}")


def test_used_up_attempts_stall_on_such_a_server_until_the_step_chooses_to_fail():
    def falling_back(**choice):
        async def work(ctx):
            with contextlib.suppress(raftoral.StepFailed):
                await ctx.options(attempts=2, **choice).step(mail)
            await ctx.receive("go")

        return work

    decide(history := History("work", "runs"), falling_back(), pauses_steps=False)
    used_up = {"failure": {"message": "503"}, "retry_state": pb.RETRY_STATE_MAXIMUM_ATTEMPTS_REACHED}
    history.add("activity_task_failed", scheduled_event_id=history.steps["mail#1"], **used_up)
    assert "should pause, which this server cannot do: 503" in str(decide(history, falling_back(), pauses_steps=False))
    assert decide(history.copy(), falling_back()) is None
    for choice in {"on_max_attempts": "fail"}, {}:
        assert decide(history, falling_back(**choice), pauses_steps=False) is None
