"""The limits and rates that an app declares. The cluster keeps and enforces them."""

import asyncio
import weakref
from typing import Any, NamedTuple

from .._errors import CallError, UsageError
from .._wire import schema as pb
from .._wire.names import KEY_ATTRIBUTE
from .client import Client

# The largest limit, and the largest rate in attempts per second.
LIMIT_MAX = 2**31 - 1
# The smallest rate, in attempts per second. The server would round a tiny one to 0, which stops the queue.
RATE_MIN = 1e-6
# The caller lacks the role, or Temporal's server the call.
_CANNOT_CREATE = {"PERMISSION_DENIED", "UNIMPLEMENTED"}


class _Setting(NamedTuple):
    option: str
    value: float
    # It has one of these two names.
    function: str
    queue: str

    def __str__(self) -> str:
        subject = f"the function '{self.function}'" if self.function else f"the step queue '{self.queue}'"
        return f"{self.option}={self.value!r} of {subject}"

    @property
    def is_rate(self) -> bool:
        return self.option.startswith("rate")

    @property
    def is_per_key(self) -> bool:
        return self.option.endswith("per_key")

    def check(self) -> None:
        kinds, least = ((int, float), RATE_MIN) if self.is_rate else ((int,), 1)
        if isinstance(self.value, bool) or not isinstance(self.value, kinds) or not least <= self.value <= LIMIT_MAX:
            raise ValueError(f"{self} must be {'a number' if self.is_rate else 'an integer'} from {least} to {LIMIT_MAX}")

    def limit(self, count: float) -> pb.RunningLimit:
        if self.queue:
            return pb.RunningLimit(task_queue=self.queue, count=int(count), per_key=self.is_per_key)
        return pb.RunningLimit(workflow_type=self.function, count=int(count), attribute=KEY_ATTRIBUTE if self.is_per_key else "")

    async def overwrite(self, client: Client) -> None:
        if self.is_rate:
            field = "update_fairness_key_rate_limit_default" if self.is_per_key else "update_queue_rate_limit"
            fields: dict[str, Any] = {field: {"rate_limit": {"requests_per_second": self.value}}, "identity": client.identity}
            request = pb.UpdateTaskQueueConfigRequest(task_queue=self.queue, task_queue_type=pb.TASK_QUEUE_TYPE_ACTIVITY, **fields)
            await client.call(pb.UpdateTaskQueueConfig, request)
        else:
            await client.call(pb.SetLimit, pb.SetLimitRequest(limit=self.limit(self.value)))

    async def stored(self, client: Client, limits: list[pb.RunningLimit]) -> float | None:
        if not self.is_rate:
            return next((one.count for one in limits if one == self.limit(one.count)), None)
        request = pb.DescribeTaskQueueRequest(
            task_queue={"name": self.queue}, task_queue_type=pb.TASK_QUEUE_TYPE_ACTIVITY, report_config=True
        )
        config = (await client.call(pb.DescribeTaskQueue, request)).config
        rate = config.fairness_keys_rate_limit_default if self.is_per_key else config.queue_rate_limit
        return rate.rate_limit.requests_per_second if rate.HasField("rate_limit") else None


class Limits:
    def __init__(self, app_name: str) -> None:
        self.app_name = app_name
        self.settings: list[_Setting] = []
        # How many of the settings each client has declared. A web process may import further functions after it has connected.
        self.counts: weakref.WeakKeyDictionary[Client, int] = weakref.WeakKeyDictionary()
        self.tasks: dict[Client, asyncio.Task[None]] = {}

    def add(self, function: str, queue: str, **options: float | None) -> None:
        added = [_Setting(option, value, function, queue) for option, value in options.items() if value is not None]
        for setting in added:
            setting.check()
        self.settings += added

    async def declare(self, client: Client) -> None:
        """Returns once the cluster has each setting. Concurrent callers share one try, and its error."""

        def ended(task: asyncio.Task[None]) -> None:
            del self.tasks[client]
            # All callers may have been cancelled, and asyncio would log an error that nobody has read.
            if not task.cancelled():
                task.exception()

        while self.settings and self.counts.get(client, 0) < len(self.settings):
            client.check_caller()
            if not (task := self.tasks.get(client)):
                task = self.tasks[client] = client.channel.spawn(self._create(client))
                task.add_done_callback(ended)
            await asyncio.wait([task])
            if task.cancelled():
                raise CallError("CANCELLED", "the app has disconnected")
            task.result()

    def request(self, **fields: Any) -> pb.DeclareRequest:
        limits = [
            pb.DeclaredLimit(workflow_type=one.function, task_queue=one.queue, is_rate=one.is_rate, per_key=one.is_per_key, value=one.value)
            for one in self.settings
        ]
        return pb.DeclareRequest(app=self.app_name, limits=limits, **fields)

    async def _create(self, client: Client) -> None:
        settings = list(self.settings)
        try:
            await client.call(pb.Declare, self.request())
        except CallError as error:
            if error.code not in _CANNOT_CREATE:
                text = f"cannot create the limits of the app '{self.app_name}' in the cluster ({error.message}), so nothing was started"
                raise CallError(error.code, f"{text}: fix that cause, and try again") from None
            await self._require(client, settings, error)
        self.counts[client] = len(settings)

    async def _require(self, client: Client, settings: list[_Setting], refusal: CallError) -> None:
        limits = await self._listed(client)
        for setting in settings:
            if await setting.stored(client, limits) is None:
                raise UsageError(
                    f"the cluster lacks {setting}, and this process cannot create it ({refusal}): "
                    "give this process the role application"
                )

    async def _listed(self, client: Client) -> list[pb.RunningLimit]:
        try:
            return [usage.limit for usage in (await client.call(pb.ListLimits, pb.ListLimitsRequest())).limits]
        except CallError as error:
            problem = {
                "UNIMPLEMENTED": "this server does not support them: use a Raftoral cluster, or remove them from the code",
                "PERMISSION_DENIED": "this process has no permission to read them from the cluster: "
                "give it the role application, or the role operator if it calls app.apply_limits()",
            }.get(error.code)
            if not problem:
                raise
            raise UsageError(f"the app '{self.app_name}' declares limits, but {problem}") from error

    async def apply(self, client: Client) -> None:
        if self.settings:
            # Temporal's server would take the rates before it refuses a limit.
            await self._listed(client)
        for setting in self.settings:
            await setting.overwrite(client)
