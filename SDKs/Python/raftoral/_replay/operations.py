"""What a function asks the cluster for. Each operation is a future that an event of the history completes."""

import asyncio
import contextvars
import functools
import os
import random
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NamedTuple

from .._wire.messages import Message, command, duration
from .loop import Future, scopes

if TYPE_CHECKING:
    from .run import Run
    from .saga import Compensation


# The application may seed the shared generator.
_tickets = random.Random()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_tickets.seed)


class StepOptions(NamedTuple):
    attempts: int = 10
    timeout: float = 600
    backoff: float = 1
    backoff_max: float = 100
    lease: float | None = None
    queue: str | None = None
    on_max_attempts: str | None = None


@functools.lru_cache(maxsize=1_000)
def _schedule(name: str, options: StepOptions, queue: str, lease: float, on_max_attempts: str | None) -> Message:
    retry = {
        "initial_interval": duration(options.backoff),
        "maximum_interval": duration(max(options.backoff, options.backoff_max)),
        "maximum_attempts": options.attempts,
        "non_retryable_error_types": [f"RaftoralOnMaxAttempts:{on_max_attempts}"] if on_max_attempts else [],
    }
    return command(
        "schedule_activity_task", task_queue={"name": options.queue or queue}, retry_policy=retry,
        activity_type={"name": name}, input={"payloads": [{"metadata": {"encoding": b"raftoral/ticket"}}]},
        start_to_close_timeout=duration(options.timeout), heartbeat_timeout=duration(options.lease or lease),
    )  # fmt: skip


class Operation(Future):
    # Of the event that records its command.
    event_id = 0
    is_unwanted = False
    # Whether it counts toward the run's open work.
    is_work = True
    command: Message = None

    def __init__(self, run: "Run", operation_id: str, name: str = "") -> None:
        super().__init__(run)
        self.run, self.id, self.name, self.scopes = run, operation_id, name, scopes.get()
        run.open[operation_id] = run.unsent[operation_id] = self

    def write(self, commands: Any) -> None:
        commands.append(self.command)

    def withdrawal(self) -> Message | None:
        """The command that cancels it, if that is possible now."""
        return None

    def cancel(self, msg: Any = None) -> bool:
        """Once it is recorded, its caller gets the `CancelledError` only with its end."""
        if self.done():
            return False
        if self.run.is_evicted or not self.event_id:
            self.run.drop(self)
            return super().cancel(msg)
        if not self.is_unwanted:
            self.is_unwanted = True
            self.run.unwanted[self.id] = self
        return True

    def end(self, result: Message = None, error: BaseException | None = None) -> None:
        self.run.drop(self)
        if self.is_unwanted:
            asyncio.Future.cancel(self)
        else:
            self.set_exception(error) if error else self.set_result(result)


class Activity(Operation):
    """An activity of a Temporal worker."""

    options: StepOptions
    input: Message
    # A step with the option `undo`. Its attempts end only with their bodies or their leases.
    is_bound = False

    @property
    def on_max_attempts(self) -> str | None:
        """None leaves the choice to the namespace."""
        return self.options.on_max_attempts or self.run.function._app._on_max_attempts

    def describe(self, commands: Any, lease: float) -> Message:
        (added := commands.add()).CopyFrom(_schedule(self.name, self.options, self.run.queue, lease, self.on_max_attempts))
        attributes = added.schedule_activity_task_command_attributes
        attributes.activity_id = self.id
        if self.run.header:
            attributes.header.CopyFrom(self.run.header)
        return attributes

    def write(self, commands: Any) -> None:
        self.describe(commands, 0).input.CopyFrom(self.input)

    def withdrawal(self) -> Message:
        return command("request_cancel_activity_task", scheduled_event_id=self.event_id)


class Step(Activity):
    """Its input is a random ticket, by which a worker knows that its closure is of the same history as the task."""

    call: tuple[Callable[..., Any], tuple[Any, ...], dict[str, Any]]
    # The context variables of the code that has called it.
    variables: contextvars.Context
    hint: Any = Any
    ticket = b""
    has_key = True
    compensation: "Compensation | None" = None
    is_eager = False
    # Of a bound step, also if it was cancelled too late.
    stored_result: Message = None

    def context_over(self, base: contextvars.Context) -> contextvars.Context:
        """The context of one attempt: the function's variables, and those of `base` that the function has not set."""
        context = base.copy()
        for variable, value in self.variables.items():
            context.run(variable.set, value)
        return context

    def end(self, result: Message = None, error: BaseException | None = None) -> None:
        if self.is_bound:
            self.stored_result = result
        super().end(result, error)

    def write(self, commands: Any) -> None:
        attributes = self.describe(commands, self.run.host.lease)
        if self.is_bound:
            attributes.retry_policy.non_retryable_error_types.append("RaftoralOnTimeout:wait")
        attributes.request_eager_execution = self.is_eager
        attributes.input.payloads[0].data = self.ticket = _tickets.randbytes(8)
        if self.compensation and self.compensation.undone:
            attributes.input.payloads[0].metadata["undoes"] = self.compensation.undone.id.encode()


class Child(Operation):
    workflow_id = ""
    is_awaited, is_started = True, False

    def withdrawal(self) -> Message | None:
        if not self.is_started:
            return None
        return command(
            "request_cancel_external_workflow_execution", workflow_id=self.workflow_id, control=self.id, child_workflow_only=True
        )


class Timer(Operation):
    """It stands in for an `asyncio.TimerHandle`, and is cancelled at once."""

    is_work = False
    due: float
    callback: Callable[[], object]
    context: contextvars.Context

    def when(self) -> float:
        return self.due

    def cancelled(self) -> bool:
        return self.is_unwanted or super().cancelled()

    def withdrawal(self) -> Message:
        return command("cancel_timer", timer_id=self.id)

    def end(self, result: Message = None, error: BaseException | None = None) -> None:
        super().end()
        if not self.is_unwanted:
            self.run.call_soon(self.callback, context=self.context)
