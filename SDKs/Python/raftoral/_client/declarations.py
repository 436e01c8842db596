"""A worker tells the cluster its app's limits, rates and schedules for as long as it serves. The cluster decides what changes."""

import asyncio

from .._errors import CallError, log
from .._wire import schema as pb
from .._wire.channel import PASSING_CODES
from .client import Client
from .schedules import store_declared

_RETRY_SECONDS = 1
# A server may be upgraded, and a role granted.
_REFUSED_SECONDS = 15


class Declarations:
    """It works in the background. One group keeps the declarations, and the others have work while that is down."""

    def __init__(self, client: Client, request: pb.DeclareRequest) -> None:
        self.client, self.request, self.is_detached = client, request, False
        self.refusal: Exception | None = None
        self.answered = asyncio.Event()
        self.warnings: list[str] = []
        self.task = client.channel.spawn(self.repeat())

    async def repeat(self) -> None:
        while True:
            try:
                pause = await self.declare()
            except Exception as error:  # noqa: BLE001
                if isinstance(error, CallError) and error.code in PASSING_CODES:
                    await asyncio.sleep(_RETRY_SECONDS)
                    continue
                if self.is_detached and str(error) != str(self.refusal):
                    log.error("a declaration of '%s' is refused: %s. Correct it, and serve the app again", self.request.app, error)
                self.refusal, pause = error, _REFUSED_SECONDS
            self.answered.set()
            await asyncio.sleep(pause)

    async def declare(self) -> float:
        """Returns the seconds until the next call."""
        try:
            response = await self.client.call(pb.Declare, self.request)
        except CallError as error:
            if error.code == "UNIMPLEMENTED":
                for schedule in () if self.answered.is_set() else self.request.schedules:
                    await store_declared(self.client, schedule)
            elif error.code != "PERMISSION_DENIED":
                raise
            elif self.request.schedules or self.request.limits:
                self.warn(["its schedules and limits cannot follow the code: give this worker the role application"])
            return _REFUSED_SECONDS
        for change in response.changes:
            log.info("the app '%s': %s", self.request.app, change)
        self.warn(list(response.differences))
        return response.repeat_milliseconds / 1_000

    def warn(self, warnings: list[str]) -> None:
        for warning in warnings:
            if warning not in self.warnings:
                log.warning("the app '%s': %s", self.request.app, warning)
        self.warnings = warnings

    async def wait(self, seconds: float) -> None:
        """Raises a refusal of schedules that comes within this time."""
        if self.request.schedules:
            try:
                await asyncio.wait_for(self.answered.wait(), seconds)
            except TimeoutError:
                return
            if self.refusal:
                self.task.cancel()
                raise self.refusal

    def detach(self) -> None:
        self.is_detached = True
        if self.request.schedules and not self.answered.is_set():
            log.warning("the app '%s' is up, and will declare its schedules once the cluster responds", self.request.app)

    def cancel(self) -> None:
        self.task.cancel()
