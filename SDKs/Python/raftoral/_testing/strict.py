"""A client that skips time, and a worker that finds the mistakes which production would hide."""

import asyncio
import contextlib
import copy
from collections.abc import Awaitable, Callable
from typing import Any

from .. import _values as values
from .._app import App
from .._client.client import Client
from .._errors import UsageError
from .._replay.run import Run
from .._wire import schema as pb
from .._wire.messages import Duration, duration
from .._wire.pool import Method, Request, Response
from .._wire.settings import Settings
from .._worker.execution import Attempt
from .._worker.worker import ServeOptions, Worker
from .replacements import Replacements

_SKIP = copy.copy(pb.Sleep)
_SKIP.path = pb.Sleep.path.replace("/Sleep", "/UnlockTimeSkippingWithSleep")


class StrictClient(Client):
    def __init__(self, settings: Settings, mistake: asyncio.Future[BaseException]) -> None:
        super().__init__(settings)
        self.mistake, self.waiting_count, self.clock = mistake, 0, asyncio.Lock()

    async def guarded(self, work: Awaitable[Response]) -> Response:
        task = asyncio.ensure_future(work)
        racers: list[asyncio.Future[Any]] = [task, self.mistake]
        try:
            await asyncio.wait(racers, return_when=asyncio.FIRST_COMPLETED)
            if self.mistake.done():
                vars(self.mistake.result())["_was_raised"] = True
                raise self.mistake.result()
            return task.result()
        finally:
            task.cancel()

    async def count_waiter(self, change: int) -> None:
        async with self.clock:
            self.waiting_count += change
            if not self.waiting_count:
                await self.channel.exchange(pb.LockTimeSkipping, pb.LockTimeSkippingRequest(), patience=0)
            elif self.waiting_count == change:
                await self.channel.exchange(pb.UnlockTimeSkipping, pb.UnlockTimeSkippingRequest(), patience=0)

    async def hold(self, method: Method[Request, Response], request: Request, execution: pb.WorkflowExecution) -> Response:
        self.check_caller()
        # Only the wait for a result skips time. A test that reads a stream may be about to answer it.
        if not getattr(request, "history_event_filter_type", 0):
            return await self.guarded(super().hold(method, request, execution))
        try:
            await self.count_waiter(1)
            return await self.guarded(super().hold(method, request, execution))
        finally:
            await self.count_waiter(-1)

    async def skip(self, span: Duration) -> None:
        await self.guarded(self.channel.exchange(_SKIP, pb.SleepRequest(duration=duration(span)), 3_600, 0))


def _fingerprint(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{name}: {_fingerprint(part)}" for name, part in value.items()) + "}"
    if isinstance(value, tuple | list):
        return "[" + ", ".join(map(_fingerprint, value)) + "]"
    try:
        # Converting an iterator would use it up. Clients and other such objects count only by their type.
        return type(value).__name__ if hasattr(value, "__next__") else values.to_json(value).decode()
    except UsageError:
        return type(value).__name__


class StrictWorker(Worker):
    def __init__(self, app: App, client: StrictClient, options: ServeOptions, steps: Replacements, allows_pauses: bool) -> None:
        super().__init__(app, client, options | {"middleware": [*options.get("middleware", ()), self.replace]}, is_deployed=False)
        self.mistake, self.replacements, self.allows_pauses = client.mistake, steps, allows_pauses
        self.arguments: dict[tuple[str, str], str] = {}
        self.observer = self.compare

    def takes_start(self, function: Any) -> bool:
        return False

    def report(self, workflow_id: str, error: BaseException) -> None:
        self.fail_test(error, f"In the run {workflow_id!r}, which would now wait for a fix.")

    def report_pause(self, workflow_id: str, step_id: str, error: Exception) -> None:
        if not self.allows_pauses:
            self.fail_test(error, f"The step {step_id} of the run {workflow_id!r} pauses with this error. To test a pause, pass allow_pauses=True.")

    def fail_test(self, error: BaseException, note: str) -> None:
        def fail() -> None:
            if not self.mistake.done():
                # A frozen dataclass takes no note.
                with contextlib.suppress(AttributeError):
                    error.add_note(note)
                self.mistake.set_result(error)

        # The worker of a lifespan runs in another thread than the test's client.
        if not self.is_stopping and not (loop := self.mistake.get_loop()).is_closed():
            fail() if loop is self.loop else loop.call_soon_threadsafe(fail)

    def compare(self, run: Run, operation_id: str, arguments: object) -> None:
        if run.is_evicted:
            return
        seen = _fingerprint(arguments)
        if (former := self.arguments.setdefault((run.original_id, operation_id), seen)) != seen:
            run.refuse(
                f"{operation_id} had the arguments {former[:500]}, and has {seen[:500]} in a replay: "
                "get times, random values and outside state from ctx.now, ctx.uuid, ctx.random or a step"
            )

    async def replace(self, attempt: Attempt, call_next: Callable[[], Awaitable[Any]]) -> Any:
        self.replacements.apply(attempt._execution.step)
        return await call_next()
