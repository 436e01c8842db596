"""Compensations that run when a block fails or is cancelled."""

import asyncio
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any

from .._errors import Failed, StepFailed, business_failure
from .._values import ending, error_of, signature
from .branches import own_branches
from .definitions import Definition
from .internals import running_loop
from .loop import Task, current_task, scopes
from .objects.calls import ObjectCall, prepare_call
from .operations import Activity, Call, CompensatingCall, Compensation, Step, StepOptions
from .options import recorded_name, step_name, take_place
from .run import Run

_NESTING_REMEDY = (
    "ctx.saga() is called within another saga. If a failure of that one must undo it, begin it with saga.saga(). "
    "If not, write ctx.saga(detached=True)"
)


def _stopped(name: str) -> BaseException:
    """For a task that the saga does not cancel. A `CancelledError` would end its service to others."""
    return error_of(StepFailed, name, ending("Cancelled", "its saga has failed"))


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


def innermost_saga(run: Run) -> "SagaState | None":
    return next((scope for scope in reversed(current_task(run).current_scopes()) if isinstance(scope, SagaState) and scope in run.sagas), None)


def is_within_saga(run: Run) -> bool:
    return any(scope in run.sagas for scope in current_task(run).current_scopes())


class SagaState:
    task: Task
    # It has begun by a plain `ctx.saga()` within an open saga.
    is_nesting_unclear = False
    # The saga around a `ctx.saga()` in a stored run that does not check blocks. It gets no bound compensation.
    presumed_parent: "SagaState | None" = None
    # It exists once the block has failed, and is done after the compensations.
    undoing: asyncio.Future[None] | None = None

    def __init__(self, run: Run, parent: "SagaState | None" = None, is_detached: bool = False) -> None:
        self.run, self.parent, self.is_detached = run, parent, is_detached
        self.compensations: list[Compensation | CompensatingCall] = []
        # The last call of each object in its block, until an `undo_call` is bound to it.
        self.last_calls: dict[str, ObjectCall] = {}
        # The open steps and activities that were called on it or on a saga within it, with their callers.
        self.work: dict[Activity, Task] = {}
        # The arguments of a cancellation that waits for the compensations.
        self.cancellation: tuple[object, ...] | None = None

    def lineage(self) -> Iterator["SagaState"]:
        saga: SagaState | None = self
        while saga:
            yield saga
            saga = saga.parent

    def heir(self) -> "SagaState | None":
        """Itself, or after its end the nearest open saga that encloses it."""
        return next((saga for saga in self.lineage() if saga in self.run.sagas), None)

    def excludes(self, task: Task) -> bool:
        """After a failure, only the branches for which the saga waits may still clean up."""
        return any(saga.undoing and (saga.undoing.done() or saga not in task.scopes) for saga in self.lineage())

    def admit(self, name: str) -> "SagaState":
        """The saga that answers for new work."""
        task, heir = current_task(self.run), self.heir()
        if self.excludes(task):
            if task is not self.task or heir is self:
                raise _stopped(name)
        elif heir:
            task.is_shared |= heir not in task.current_scopes()
            return heir
        self.run.refuse(f"{name} is called on a saga that has ended: await it within the block, or call it on ctx")

    async def perform(self, work: Activity) -> Any:
        task = current_task(self.run)
        for saga in self.lineage():
            saga.work[work] = task
        try:
            return await work
        except asyncio.CancelledError:
            if self.excludes(task) and not task.cancelling():
                raise _stopped(work.id) from None
            raise
        finally:
            for saga in self.lineage():
                del saga.work[work]

    def register(self, call: Call, options: StepOptions, chosen_name: str | None, step_id: str | None, former_names: tuple[str, ...]) -> None:
        run, task = self.run, current_task(self.run)
        if self not in task.current_scopes() or self not in run.sagas:
            run.refuse(
                "undo works only within the block of its saga: in a handler or another task, write saga.options(undo=...).step(...)"
            )
        name = chosen_name or step_name(run, call[0])
        if self.parent:
            self.admit(name)
        kept_name = recorded_name(run, (name, *former_names), step_id, "undo ") if former_names else name
        place = take_place(run, f"undo {kept_name}", step_id, is_always_keyed=True)
        compensation = Compensation(name, place, call, options, next(run.serials), self)
        compensation.former_name = None if kept_name == name else kept_name
        self.compensations.append(compensation)
        task.undos.append(compensation)

    def register_call(self, method: object, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        """The work is done, so a saga that is already failing takes it, too."""
        run = self.run
        if not (isinstance(method, Definition) and method._callee):
            run.refuse("undo_call takes the method of an object with its key, as in saga.undo_call(add.of(key), 5)")
        if self not in current_task(run).current_scopes() or self not in run.sagas:
            run.refuse("undo_call works only within the block of its saga: await the call and register its compensation there")
        if any(saga.is_nesting_unclear for saga in self.lineage()):
            run.refuse(_NESTING_REMEDY)
        undone = self.last_calls.pop(method._callee.object_id, None)
        self.compensations.append(CompensatingCall(next(run.serials), prepare_call(run, method, args, kwargs, True, "undo", undone)))

    def bind(self, step: Step, body: Callable[[Any], object]) -> None:
        """Registers the option `undo` of a step. A single attempt or a fallback of the step does not suit its compensation."""
        run, name = self.run, f"undo {step.name}"
        if any(saga.is_nesting_unclear for saga in self.lineage()):
            run.refuse(_NESTING_REMEDY)
        if step.options.read_only:
            run.refuse(f"{step.id} has the options read_only and undo, but a step that only reads has nothing to undo: remove one")
        step.is_bound = step.is_in_saga = True
        options = step.options._replace(attempts=None, on_max_attempts=None)
        place = take_place(run, f"undo {step.former_name or step.name}", step.place.step_id, is_always_keyed=True)
        compensation = Compensation(name, place, (body, (), {}), options, next(run.serials), self)
        compensation.undone, compensation.is_bound = step, True
        compensation.variables = step.variables
        compensation.former_name = step.former_name and f"undo {step.former_name}"
        if not _takes_result(body):
            run.refuse(
                f"the option undo of {step.id} must be a function of the step's result: write undo=refund, "
                "or undo=functools.partial(refund, order) for refund(order, result)"
            )
        self.compensations.append(compensation)

    def begin(self, generator: FrameType | None) -> None:
        run = self.run
        run.check_access()
        if run.has_timeout and run.rules.has_safe_ends and not (run.is_replaying or run.limits.compensates_timeouts):
            run.refuse_by_limits(
                "this server would end the run at its timeout without the compensations of this saga: upgrade the cluster, "
                "or start the run without the option timeout, and put asyncio.timeout around the saga"
            )
        self.task, self.outer, self.undoing = current_task(run), scopes.get(), None
        if self.parent:
            self.parent.admit("saga()")
        elif not self.is_detached:
            self.is_nesting_unclear = is_within_saga(run)
            if self.is_nesting_unclear and run.rules.checks_blocks:
                run.refuse(_NESTING_REMEDY)
            if self.outer and isinstance(self.outer[-1], SagaState):
                self.presumed_parent = self.outer[-1]
        if generator:
            run.generator_sagas[self] = generator
        else:
            scopes.set((*self.outer, self))
        run.sagas[self] = self.task

    async def end(self, error: BaseException | None) -> None:
        if self.run.is_evicted or isinstance(error, GeneratorExit) and running_loop() is not self.run:
            return
        scopes.set(tuple(scope for scope in scopes.get() if scope is not self) if self.run.rules.checks_blocks else self.outer)
        current_task(self.run).undos = [one for one in current_task(self.run).undos if one not in self.compensations]
        try:
            if error is None:
                if self.excludes(current_task(self.run)):
                    await self.compensate(stopped := _stopped("saga()"))
                    raise stopped
                # If an enclosing saga fails later, it undoes this block, too.
                if enclosing := self.parent.heir() if self.parent else self.presumed_parent:
                    enclosing.compensations += self.compensations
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
            self.run.generator_sagas.pop(self, None)
            if self.undoing:
                self.undoing.set_result(None)

    async def stop(self) -> None:
        """`gather` leaves the other branches running, and nothing may act after its compensation."""
        for work, task in self.work.items():
            if self not in task.scopes:
                work.cancel()
        while branches := own_branches(self.run, self):
            for task in branches:
                if not task.is_unwanted:
                    task.cancel()
            await self.outlast(branches)
        await self.outlast(list(self.work))
        # An inner saga in another task or in a generator may never continue.
        for inner in reversed(list(self.run.sagas)):
            if isinstance(inner, SagaState) and inner is not self and self in inner.lineage():
                if inner.undoing:
                    await self.outlast([inner.undoing])
                elif inner in self.run.sagas:
                    self.compensations += inner.compensations
                    inner.compensations = []

    def begin_step(self, compensation: Compensation) -> Step | None:
        if compensation.is_bound and (undone := compensation.undone):
            # A step that was never scheduled cannot have acted.
            if not undone.event_id:
                return None
            run, stored = self.run, undone.stored_result
            result = None if stored is None else run.convert(run.rules.step_result, undone.id, stored, undone.hint, run)
            compensation.call = compensation.call[0], (result,), {}
        step = Step(self.run, compensation.place, compensation.name, compensation.call, compensation.former_name)
        step.options = compensation.options
        step.compensation = compensation
        step.is_in_saga = self.run.rules.has_safe_ends
        step.variables = compensation.variables
        return step

    async def compensate(self, error: BaseException) -> None:
        # It takes no serial, because those order the sets of tasks in recorded runs.
        self.undoing = asyncio.Future()
        await self.stop()
        failures = []
        for compensation in sorted(self.compensations, key=lambda one: -one.serial):
            if not (step := compensation.begin() if isinstance(compensation, CompensatingCall) else self.begin_step(compensation)):
                continue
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
