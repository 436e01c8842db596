"""What a worker would do with one history. It runs no step, and sends nothing."""

import contextvars
from collections.abc import Callable, Collection, Mapping
from typing import Protocol

from .._client.client import Client
from .._errors import Mismatch, UsageError
from .._replay.definitions import ClassDefinition, Definition
from .._replay.events import mismatch
from .._replay.history import OWN_ENDS, feed
from .._replay.objects.holder import SERVER_IDENTITY, grant_in
from .._replay.operations import Step, Timer
from .._replay.run import Run
from .._replay.waits import check_waits
from .._text import shell_words
from .._wire import schema as pb
from .._wire.names import STATE_NAME

ENDS = {*OWN_ENDS, pb.EVENT_TYPE_WORKFLOW_EXECUTION_TERMINATED, pb.EVENT_TYPE_WORKFLOW_EXECUTION_TIMED_OUT}
# Smaller changes of a wait are not listed.
_WAIT_TOLERANCE_SECONDS = 1


class LaterMismatch(Mismatch):
    """A worker continues the run, but stalls it if a name repeats."""


class Code(Protocol):
    queue: str
    _lease: float
    _step_queues: list[str]

    @property
    def _objects(self) -> Mapping[str, ClassDefinition]: ...
    def _function(self, name: str) -> Definition | ClassDefinition: ...


class _WaitingCall(Run):
    """It takes its method and its arguments, but runs no code, because only its turn tells the state that it gets."""

    def settle(self) -> None:
        if self.is_evicted:
            super().settle()


class Replayer:
    """Stands for the worker. Without a client, the limits of the namespace are not known."""

    observer: Callable[[Run, str, object], None] | None = None
    # Gets an open run to whose running wait the code gives another length, and a description of that.
    on_changed_wait: Callable[[Run, str], None] | None = None

    def __init__(self, app: Code, client: Client | None = None, queues: Collection[str] = ()) -> None:
        self.app, self.client = app, client
        self.function, self.lease = app._function, app._lease
        self.queues = {app.queue, *app._step_queues, *queues}
        self.variables = contextvars.copy_context()

    def check_payload(self, message: pb.Payloads, what: str) -> None:
        if self.client:
            self.client.check_payload(message, what)

    def verdict(self, workflow_id: str, events: list[pb.HistoryEvent]) -> BaseException | None:
        """The error for which the run would stall. Call it outside of a task, because tasks cannot nest."""
        is_call = events[0].workflow_execution_started_event_attributes.workflow_type.name in self.app._objects
        is_waiting = is_call and not grant_in(events)
        if is_waiting and events[-1].event_type in ENDS:
            return None
        run = (_WaitingCall if is_waiting else Run)(self, workflow_id)
        run.is_copy = True
        run.has_store = bool(self.client and self.client.settings.store)
        try:
            if is_waiting:
                feed(run, [*events, _grant(len(events) + 1)])
            else:
                self.replay(run, events)
            return run.mistake
        except KeyboardInterrupt:
            raise
        except BaseException as error:  # noqa: BLE001
            return error
        finally:
            run.evict()

    def replay(self, run: Run, events: list[pb.HistoryEvent]) -> None:
        feed(run, events)
        is_open = events[-1].event_type not in ENDS
        if closing := run.closing_command():
            if run.holder and is_open:
                run.holder.close(closing, pb.RespondWorkflowTaskCompletedRequest(), run.limits.payload_bytes)
            return
        if events[-1].event_type in OWN_ENDS:
            raise mismatch(run, len(events), "the end")
        check_waits(run)
        if is_open:
            self.check_queues(run, events)
            if self.on_changed_wait and (change := _changed_wait(run)):
                self.on_changed_wait(run, change)
            _check_repeats(run)

    def check_queues(self, run: Run, events: list[pb.HistoryEvent]) -> None:
        """A scheduled step stays in its queue. If the code still names that, some worker is meant to serve it."""
        for event_id, step in run.recorded.items():
            queue = events[event_id - 1].activity_task_scheduled_event_attributes.task_queue.name
            if isinstance(step, Step) and queue and queue != step.options.queue and queue not in self.queues:
                words = [step.id, "--workflow", run.workflow_id, "--task-queue", step.options.queue or run.queue]
                words += ["--namespace", self.client.settings.namespace] if self.client else []
                raise UsageError(
                    f"{step.id} is open in the queue '{queue}', which the app no longer serves. Keep its app.step_queue until it is "
                    f"empty, or move the step: raftoral activity update {shell_words(*words)}"
                )


def _grant(event_id: int) -> pb.HistoryEvent:
    signal = {"signal_name": STATE_NAME, "identity": SERVER_IDENTITY}
    return pb.HistoryEvent(event_id=event_id, event_type=pb.EVENT_TYPE_WORKFLOW_EXECUTION_SIGNALED, workflow_execution_signaled_event_attributes=signal)


def _changed_wait(run: Run) -> str | None:
    for timer in run.open.values():
        if not isinstance(timer, Timer) or not timer.recorded_seconds or timer.is_unwanted or timer.lasts(timer.recorded_seconds):
            continue
        if abs(excess := timer.seconds - timer.recorded_seconds) >= _WAIT_TOLERANCE_SECONDS:
            effect = "The run would wait that long" if excess > 0 else "The run would keep its length, unless this is an added wait"
            return f"The code gives {timer.seconds:.12g} s to a wait that has begun with {timer.recorded_seconds:.12g} s. {effect}"
    return None


def _check_repeats(run: Run) -> None:
    for operation_id, event_id in run.order.differing.items() if run.order and not run.allows_new_arguments else ():
        if event_id:
            raise LaterMismatch(
                f"[TMPRL1100] Event {event_id} records {operation_id} with other arguments or another body than the function gives it now. "
                "The run continues, but stalls if that name repeats. If each call still means the same item, begin the function with "
                "ctx.allow_new_arguments(). Otherwise restore the former code"
            )
