"""The attempts of a worker, and their slots."""

import collections
from collections.abc import Sequence
from typing import TYPE_CHECKING

from .._replay.operations import Step
from .._wire.messages import Message
from .attempt import Middleware
from .execution import Execution
from .threads import Threads

if TYPE_CHECKING:
    from .worker import Worker


class Steps:
    def __init__(self, worker: "Worker", slot_count: int, thread_count: int, middleware: Sequence[Middleware]) -> None:
        self.worker, self.slot_count, self.middleware = worker, slot_count, middleware
        self.threads = Threads(thread_count)
        # Each until its outcome is reported.
        self.attempts: set[Execution] = set()
        # Open polls can bring more than there are slots. These keep their leases while they wait.
        self.waiting: collections.deque[Execution] = collections.deque()
        self.running_count = self.reserved_count = 0

    def free_count(self) -> int:
        return self.slot_count - len(self.attempts) - self.reserved_count

    def reserve(self, step: Step) -> bool:
        """Decides whether the step is to come back with the answer to its workflow task."""
        step.is_eager = not step.options.queue and not self.worker.is_stopping and self.free_count() > 0
        self.reserved_count += step.is_eager
        return step.is_eager

    def take(self, task: Message, sent: float, step: Step | None = None) -> None:
        self.attempts.add(execution := Execution(self, task, sent))
        execution.found(step) if step else self.worker.runs.find_step(task, execution.found)

    def enqueue(self, execution: Execution) -> None:
        self.waiting.append(execution)
        self.begin_waiting()

    def dequeue(self, execution: Execution) -> None:
        if execution in self.waiting:
            self.waiting.remove(execution)

    def begin_waiting(self) -> None:
        while self.waiting and self.running_count < self.slot_count:
            self.running_count += 1
            self.waiting.popleft().begin()

    def forget(self, execution: Execution) -> None:
        self.attempts.discard(execution)
        if self.free_count() == 1:
            self.worker.poll()

    def withdraw(self, tickets: set[bytes]) -> None:
        """Other workers learn of a cancellation by their next heartbeat."""
        for execution in self.attempts:
            if any(payload.data in tickets for payload in execution.task.input.payloads):
                execution.abort("cancelled")

    def tick(self, now: float) -> None:
        for execution in list(self.attempts):
            execution.tick(now)

    def abandon(self) -> None:
        for execution in list(self.attempts):
            execution.abort("shutdown")

    def close(self) -> None:
        self.abandon()
        self.threads.close()
