"""The attempts of a worker. It asks only for those that it can begin, so all others stay in their queues, in their order.

An attempt comes by a poll, or with the answer to the workflow task that has scheduled it. Both claim their room beforehand.
"""

import functools
from collections.abc import Callable, Iterable, Sequence

from .._client.client import Client
from .._replay.operations import Step
from .._wire import schema as pb
from . import databases
from .execution import Execution, Middleware
from .isolation import Permits
from .keeper import Keeper
from .lease import Lease
from .phases import Phase
from .polls import Poller, Polls, share
from .reports import Completed
from .threads import Threads

# Idle queues share their last room, so their polls can bring too much. After this wait, such an attempt is given back.
SURPLUS_SECONDS_MAX = 5
# The default of `threads`, unless Django's databases allow fewer.
THREAD_COUNT = 100

Task = pb.PollActivityTaskQueueResponse
FindStep = Callable[[Task, Callable[[Step | BaseException], None]], None]
Finish = Callable[[Execution, Completed], None]


class Steps:
    def __init__(
        self, worker: Poller, find_step: FindStep, finish: Finish, rest: Callable[[str], None], slot_count: int, thread_count: int | None,
        middleware: Sequence[Middleware],
    ) -> None:  # fmt: skip
        self.worker, self.find_step, self.finish, self.rest = worker, find_step, finish, rest
        self.report, self.finds_mistakes = worker.report, worker.finds_mistakes
        self.report_pause = worker.report_pause
        self.client: Client = worker.client
        self.slot_count = slot_count
        self.has_default_threads = thread_count is None
        self.thread_count = THREAD_COUNT if thread_count is None else thread_count
        self.has_user_middleware = bool(middleware)
        self.middleware: Sequence[Middleware] = list(middleware)
        if self.client.settings.is_tracing:
            from .tracing import trace_attempt

            self.middleware = [trace_attempt, *middleware]
        self.threads = Threads(self.thread_count)
        self.permits = Permits(self.thread_count)
        self.keeper = Keeper(self.client, worker.lease)
        # Each until its body has ended and its outcome is delivered.
        self.attempts: set[Execution] = set()
        # Those whose steps a replay has yet to find.
        self.unknown: set[Execution] = set()
        # Those without room, with the time at which they are given back.
        self.surplus: dict[Execution, float] = {}
        self.running: set[Execution] = set()
        self.in_threads: set[Execution] = set()
        # The addresses of steps, whose own hash is slow. Their workflow tasks keep them until `release`.
        self.reserved: set[int] = set()
        self.reserved_threads: set[int] = set()
        self.polls = {
            name: Polls(worker, pb.PollActivityTaskQueue, {"name": name}, self.take, self.poll) for name in worker.queues
        }
        # The queues that have had a step for a thread. A poll cannot choose its step, so it then claims a thread, too.
        self.threaded_queues: set[str] = set()
        # Whether a lack of room has held a poll back.
        self.is_short = False

    def free_slot_count(self) -> int:
        return self.slot_count - len(self.attempts) - len(self.reserved)

    def eager_slot_count(self) -> int:
        count = self.free_slot_count()
        for polls in self.polls.values():
            count -= polls.open_count
        return count

    def free_thread_count(self) -> int:
        return self.thread_count - len(self.in_threads) - len(self.reserved_threads) - len(self.unknown) - len(self.surplus)

    def threaded_polls(self) -> list[Polls[Task]]:
        # Other servers take no attempt back, so a wrong guess would cost one.
        is_unsure = self.unknown or not self.client.limits.pauses_steps
        return [polls for name, polls in self.polls.items() if is_unsure or name in self.threaded_queues]

    def poll(self) -> None:
        if self.keeper.is_starved:
            return
        now, threaded = self.client.channel.loop.time(), self.threaded_polls()
        self.is_short = False
        for polls in sorted(self.polls.values(), key=lambda one: one.sent):
            count = share(self.free_slot_count(), polls, self.polls.values(), now)
            if polls in threaded:
                count = min(count, share(self.free_thread_count(), polls, threaded, now))
            polls.open(count)
            self.is_short |= polls.open_count < polls.wanted_count

    def may_pass_slot(self) -> bool:
        """Whether an attempt may leave its slot to the next step of its run. A queue without a poll needs that slot first."""
        count = self.free_slot_count()
        for polls in self.polls.values():
            if not polls.open_count:
                return False
            count -= polls.open_count
        return count >= 0

    def reserve(self, step: Step, has_slot: bool) -> bool:
        """Decides whether the step is to come back with the answer to its workflow task."""
        room = 1 if has_slot else self.eager_slot_count()
        if step.needs_thread:
            self.note_thread(step)
            room = min(room, self.free_thread_count() - sum(polls.open_count for polls in self.threaded_polls()))
        # An attempt is used up if that answer is lost. The server takes it back only from a poll.
        needs_poll = step.options.queue or step.options.attempts == 1 and self.client.limits.pauses_steps
        step.is_eager = room > 0 and not (needs_poll or self.worker.is_stopping or self.keeper.is_starved)
        if step.is_eager:
            if not has_slot:
                self.reserved.add(id(step))
            if step.needs_thread:
                self.reserved_threads.add(id(step))
        return step.is_eager

    def note_thread(self, step: Step) -> None:
        if (queue := step.options.queue or step.run.queue) in self.polls:
            self.threaded_queues.add(queue)

    def release(self, steps: Iterable[Step]) -> None:
        """Ends the reservations of a workflow task. The server may have put its steps into the queue instead."""
        for step in steps:
            self.reserved.discard(id(step))
            self.reserved_threads.discard(id(step))
        if self.is_short:
            self.poll()

    def take(self, task: Task, sent: float, step: Step | None = None) -> None:
        self.attempts.add(execution := Execution(self, Lease(self.client, task, sent, self.worker.lease)))
        if self.keeper.is_active:
            self.keeper.keep([execution.lease])
        if self.worker.is_stopping and self.client.limits.pauses_steps:
            execution.abort("shutdown")
        elif step:
            self.admit(execution, step)
        else:
            self.unknown.add(execution)
            self.find_step(task, functools.partial(self.found, execution))

    def found(self, execution: Execution, step: Step | BaseException) -> None:
        self.unknown.discard(execution)
        if isinstance(step, BaseException):
            execution.refuse(step)
        elif execution.phase is Phase.WAITING:
            self.admit(execution, step)
        if self.is_short:
            self.poll()

    def admit(self, execution: Execution, step: Step) -> None:
        execution.step = step
        step.run.hold()
        if not self.begin(execution):
            self.surplus[execution] = execution.loop.time() + (SURPLUS_SECONDS_MAX if execution.lease.has_own_timeout else 0)

    def begin(self, execution: Execution) -> bool:
        """Returns False if it has no room."""
        if len(self.running) >= self.slot_count:
            return False
        if execution.step.needs_thread:
            self.note_thread(execution.step)
            if len(self.in_threads) >= self.thread_count:
                return False
            self.in_threads.add(execution)
            self.engage_keeper()
        self.running.add(execution)
        execution.admit()
        return True

    def engage_keeper(self) -> None:
        if not self.keeper.is_active and self.keeper.is_needed(len(self.in_threads)):
            self.keeper.keep(one.lease for one in self.attempts)

    def free_thread(self, execution: Execution) -> None:
        self.in_threads.discard(execution)
        if self.surplus:
            self.surplus = {one: until for one, until in self.surplus.items() if not self.begin(one)}
        if self.is_short:
            self.poll()

    def vacate(self, execution: Execution) -> None:
        """Its body has ended, or will never begin."""
        self.unknown.discard(execution)
        if execution in self.running or self.surplus.pop(execution, None) is not None:
            self.running.discard(execution)
            execution.step.run.release()
            if self.in_threads or self.surplus or self.is_short:
                self.free_thread(execution)

    def forget(self, execution: Execution) -> None:
        self.attempts.discard(execution)
        # Otherwise the outage of one service, with its backoffs and pauses, would hold back all functions.
        if execution.news == "failure":
            self.rest(execution.task.workflow_execution.run_id)
        if self.keeper.is_active:
            self.keeper.drop(execution.lease)
        if self.is_short:
            self.poll()

    def withdraw(self, tickets: set[bytes]) -> None:
        """Other workers learn of a cancellation by their next heartbeat."""
        for execution in list(self.attempts):
            if any(payload.data in tickets for payload in execution.task.input.payloads):
                execution.abort("cancelled")

    def tick(self, now: float) -> None:
        # The first tick precedes all polls. Django may also load later.
        if self.has_default_threads and (count := databases.thread_count()):
            self.thread_count = count
            self.permits = Permits(count)
            self.has_default_threads = False
        self.keeper.tick(now, len(self.in_threads))
        self.engage_keeper()
        for execution in list(self.attempts):
            if execution.lease.review_wait(now) and self.keeper.is_active:
                self.keeper.keep([execution.lease])
            execution.tick(now, self.keeper.was_starved)
        if self.client.limits.pauses_steps:
            for execution in [one for one, until in self.surplus.items() if now >= until]:
                execution.abort("late")
        self.poll()

    def give_back_unbegun(self) -> None:
        """On other servers that would cost the attempts, so there they may still begin within the grace."""
        if self.client.limits.pauses_steps:
            for execution in [*self.unknown, *self.surplus]:
                execution.abort("shutdown")

    def unconfirmed(self) -> list[Execution]:
        return [one for one in self.attempts if one.news]

    def is_delivering(self) -> bool:
        """News is worth waiting for in an outage, too. Any other report is only while its lease lasts."""
        now = self.client.channel.loop.time()
        leases = (one.lease for one in self.attempts if one.is_delivering())
        return bool(self.unconfirmed()) or any(now - lease.confirmed < lease.seconds for lease in leases)

    def abandon(self) -> None:
        for execution in list(self.attempts):
            execution.abort("shutdown")

    def close(self) -> None:
        self.abandon()
        for execution in self.unconfirmed():
            execution.give_up()
        self.threads.close()
        self.keeper.close()
