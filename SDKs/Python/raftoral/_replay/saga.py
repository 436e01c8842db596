"""Compensations that run when a block fails or is cancelled."""

import asyncio
from collections.abc import Callable
from typing import Any, ParamSpec, Unpack

from .._errors import Failed, business_failure
from .._wire.stored.annotations import signature
from .internals import running_loop
from .loop import current_task, scopes
from .operations import Compensation, Step, StepOptions
from .options import CallOptions, checked, step_id, step_name
from .run import Run

P = ParamSpec("P")


def open_saga(run: Run) -> "Saga | None":
    """The innermost one around the calling code that has not ended."""
    return next((scope for scope in reversed(scopes.get()) if isinstance(scope, Saga) and scope in run.sagas), None)


def _takes_result(body: Callable[..., object]) -> bool:
    """The mistake would otherwise show only after the step has acted."""
    try:
        # A decorator may supply further arguments.
        signature(body, follow_wrapped=False).bind(None)
    except TypeError:
        return False
    except ValueError:
        # Some built-in functions have no signature.
        return True
    return True


class Undo:
    """Registers a compensation: `undo(refund, order)`. Call it before the step, because a failed step may have acted."""

    def __init__(self, saga: "Saga", options: StepOptions, name: str | None = None) -> None:
        self._saga, self._options, self._name = saga, options, name

    def options(self, **options: Unpack[CallOptions]) -> "Undo":
        if "undo" in options:
            self._saga.run.refuse("a compensation is never undone: remove its option undo")
        return Undo(self._saga, checked(self._options, options), options.get("name", self._name))

    def __call__(self, body: Callable[P, object], /, *args: P.args, **kwargs: P.kwargs) -> None:
        run = self._saga.run
        run.check_access()
        if self._saga not in scopes.get() or self._saga not in run.sagas:
            run.refuse("undo works only within the block of its saga: give a handler or a later task a saga of its own")
        name = self._name or step_name(run, body)
        compensation = Compensation(
            name, *step_id(run, f"undo {name}", self._name is not None), (body, args, kwargs), self._options, next(run.serials)
        )
        self._saga.compensations.append(compensation)
        current_task(run).undos.append(compensation)


class Saga:
    def __init__(self, run: Run) -> None:
        self.run = run
        self.compensations: list[Compensation] = []
        # The arguments of a cancellation that waits for the compensations.
        self.cancellation: tuple[object, ...] | None = None

    def bind(self, step: Step, body: Callable[[Any], object], is_name_chosen: bool) -> None:
        """Registers the option `undo` of a step. A single attempt or a fallback of the step does not suit its compensation."""
        run, name = self.run, f"undo {step.name}"
        choice = run.function._app._on_max_attempts or "pause"
        options = step.options._replace(attempts=StepOptions().attempts, on_max_attempts=choice)
        step.options, step.is_bound = step.options._replace(on_max_attempts=step.options.on_max_attempts or choice), True
        compensation = Compensation(name, *step_id(run, name, is_name_chosen), (body, (), {}), options, next(run.serials))
        compensation.undone, compensation.is_bound = step, True
        compensation.variables = step.variables
        if not _takes_result(body):
            run.refuse(
                f"the option undo of {step.id} must be a function of the step's result: write undo=refund, "
                "or undo=functools.partial(refund, order) for refund(order, result)"
            )
        self.compensations.append(compensation)

    async def __aenter__(self) -> Undo:
        self.run.check_access()
        self.outer = scopes.get()
        scopes.set((*self.outer, self))
        self.run.sagas[self] = current_task(self.run)
        return Undo(self, StepOptions())

    async def __aexit__(self, _: object, error: BaseException | None, __: object) -> None:
        if self.run.is_evicted or isinstance(error, GeneratorExit) and running_loop() is not self.run:
            return
        scopes.set(self.outer)
        current_task(self.run).undos = [one for one in current_task(self.run).undos if one not in self.compensations]
        try:
            if error is None:
                # If an enclosing saga fails later, it undoes this block, too.
                if self.outer and isinstance(enclosing := self.outer[-1], Saga):
                    enclosing.compensations += self.compensations
                    # This block may be in a task that has outlived the enclosing one.
                    if enclosing not in self.run.sagas and (further := open_saga(self.run)):
                        further.compensations += [one for one in self.compensations if one.is_bound]
            elif isinstance(error, asyncio.CancelledError) or business_failure(error):
                await self.compensate(error)
            elif self.compensations and isinstance(error, GeneratorExit):
                self.run.refuse("a generator was closed within its saga: put the saga around the loop that reads the generator")
            elif self.compensations and isinstance(error, Exception):
                # Code that caught it would continue with the effects of half a block.
                error.add_note("It has left a saga, so the run waits even if it is caught. To compensate, raise Failed.")
                self.run.mistake = self.run.mistake or error
        finally:
            del self.run.sagas[self]

    async def compensate(self, error: BaseException) -> None:
        # `gather` leaves the other branches running, and none of them may act after its compensation.
        while branches := [task for task in self.run.tasks if self in task.scopes and not task.done()]:
            for task in branches:
                if not task.is_unwanted:
                    task.cancel()
            await self.outlast(branches)
        failures = []
        for compensation in sorted(self.compensations, key=lambda one: -one.serial):
            if compensation.is_bound and (undone := compensation.undone):
                # A step that was never scheduled cannot have acted.
                if not undone.event_id:
                    continue
                result = None if undone.stored_result is None else undone.read(undone.stored_result)
                compensation.call = compensation.call[0], (result,), {}
            step = Step(self.run, compensation.id, compensation.name)
            step.call, step.options = compensation.call, compensation.options
            step.has_key, step.compensation = compensation.has_key, compensation
            step.variables = compensation.variables
            await self.outlast([step])
            if failure := step.exception():
                failures.append(failure)
        if failures:
            message = (
                f"{business_failure(error) or 'cancelled'}; these compensations have failed: {'; '.join(map(str, failures))}"
            )
            # A repair retries the cause, so that must not be the step which has failed the block.
            raise Failed(message, type="CompensationFailed") from failures[0]
        if self.cancellation is not None and not isinstance(error, asyncio.CancelledError):
            raise asyncio.CancelledError(*self.cancellation) from error

    async def outlast(self, futures: list[Any]) -> None:
        """A cancellation waits until all compensations have run."""
        while not all(future.done() for future in futures):
            try:
                await asyncio.wait(futures)
            except asyncio.CancelledError as error:
                if self.run.is_evicted:
                    raise
                # A scope of anyio knows its own by the message, and must not swallow that of the run.
                if self.cancellation != ():
                    self.cancellation = error.args
