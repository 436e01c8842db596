"""The long polls of one queue. Their number follows the load."""

from collections.abc import Callable, Collection
from functools import partial
from typing import Any, Generic, Protocol, TypeVar

from .._client.client import Client
from .._errors import CallError, log
from .._wire import schema as pb
from .._wire.channel import PASSING_CODES
from .._wire.pool import Method

POLL_COUNT_MIN, POLL_COUNT_MAX = 4, 64
_WARNING_SECONDS = 30
# A queue counts as idle once its newest poll has been open for this long.
_IDLE_SECONDS = 0.1
Task = TypeVar("Task", bound=pb.PollActivityTaskQueueResponse | pb.PollWorkflowTaskQueueResponse)


class Poller(Protocol):
    """What polls and attempts need of their worker."""

    client: Client
    key: str
    lease: float
    app_name: str
    queues: list[str]
    sender: dict[str, Any]
    version: dict[str, Any]
    is_stopping: bool
    finds_mistakes: bool

    def report(self, workflow_id: str, error: BaseException) -> None: ...
    def report_pause(self, workflow_id: str, step_id: str, error: Exception) -> None: ...


class Polls(Generic[Task]):
    def __init__(
        self,
        worker: Poller,
        method: Method[Any, Task],
        queue: dict[str, Any],
        take: Callable[[Task, float], None],
        refill: Callable[[], None],
    ) -> None:
        self.worker, self.method, self.take, self.refill = worker, method, take, refill
        self.channel = worker.client.channel
        self.request = self.method.request(
            task_queue=queue, worker_instance_key=worker.key, **worker.sender, **worker.version
        ).SerializeToString()
        self.open_count, self.wanted_count = 0, POLL_COUNT_MIN
        self.sent = self.resume_at = self.warn_at = 0.0
        # The polls of a frozen worker must end before its leases do, or they would take its runs again. Temporal needs over 2 s.
        self.timeout = min(45, max(worker.lease / 2, 1 if worker.client.is_raftoral else 3))
        # A task's lease began during its poll. Only a poll that may last longer than half a lease is given the benefit.
        self.benefit = max(0, self.timeout - worker.lease / 2)

    def open(self, count_max: int) -> None:
        """Adds at most so many polls."""
        count = min(self.wanted_count - self.open_count, count_max)
        if count > 0 and not self.worker.is_stopping and (now := self.channel.loop.time()) >= self.resume_at:
            self.open_count += count
            self.sent = now
            # Temporal's server does not end the polls of a worker that stops, so they stay short there.
            is_paced = self.worker.client.is_raftoral
            for _ in range(count):
                self.channel.send(self.method, self.request, partial(self.answered, now), self.timeout, 0, is_paced)

    def answered(self, sent: float, error: CallError | None, task: Task) -> None:
        self.open_count -= 1
        now = self.channel.loop.time()
        if error and error.code != "DEADLINE_EXCEEDED":
            self.wanted_count, self.resume_at = POLL_COUNT_MIN, now + (0.05 if error.code in PASSING_CODES else 1)
            # An election or a change of the node is no news.
            self.warn_at = self.warn_at or now + (5 if error.code in PASSING_CODES else 0)
            if now >= self.warn_at and not self.worker.is_stopping:
                self.warn_at = now + _WARNING_SECONDS
                log.warning("the app '%s' gets no work, and will retry: %s", self.worker.app_name, error)
            return
        self.warn_at = 0
        if error or not task.task_token:
            self.wanted_count = max(POLL_COUNT_MIN, self.wanted_count - 1)
            self.resume_at = sent + 0.05
        else:
            self.wanted_count += self.wanted_count < POLL_COUNT_MAX
            self.take(task, min(now, sent + self.benefit))
        self.refill()


def share(free_count: int, polls: Polls[Task], rivals: Collection[Polls[Task]], now: float) -> int:
    """How many polls a queue may add, if all `rivals`, of which it is one, have room for so many tasks.

    Polls claim half of the room. The rest is for the steps of this worker's runs, which would need a replay elsewhere.
    A queue without a poll may also use that rest, and the room of idle queues.
    """
    count = (free_count + 1) // 2 - sum(one.open_count for one in rivals)
    if count > 0 or polls.open_count:
        return count
    return int(free_count > sum(one.open_count for one in rivals if now - one.sent < _IDLE_SECONDS))
