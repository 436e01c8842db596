"""What the block of a saga works with."""

from collections.abc import Callable
from typing import ParamSpec, Unpack

from .calls import Calls
from .definitions import TypedDefinition
from .internals import frame_at, generator_of_block
from .options import CallOptions
from .saga import SagaState

P = ParamSpec("P")


class Undo(Calls):
    """An open saga. A step that is called on it belongs to it, in any task: `saga.options(undo=refund).step(charge, order)`."""

    _saga: SagaState

    def options(self, **options: Unpack[CallOptions]) -> "Undo":
        """The options of a step, or of a compensation that a call registers."""
        return self._with(Undo, options)

    def __call__(self, body: Callable[P, object], /, *args: P.args, **kwargs: P.kwargs) -> None:
        """Registers a compensation: `undo(refund, order)`. Call it before the work, which may act and then fail."""
        self._run.check_access()
        if self._undo is not None:
            self._run.refuse("a compensation is never undone: remove its option undo")
        self._saga.register((body, args, kwargs), self._options, self._name, self._id, self._former_names)

    def undo_call(self, method: TypedDefinition[P, object], /, *args: P.args, **kwargs: P.kwargs) -> None:
        """Registers the call of an object as a compensation: `saga.undo_call(add.of("ada"), 5)`.

        Call it directly after the `ctx.child` that it undoes, because a call that raises has changed no state.
        """
        self._run.check_access()
        self._saga.register_call(method, args, kwargs)

    def saga(self) -> "Saga":
        """A saga within this one. It can fail alone, and is also undone if this one fails later."""
        return Saga(SagaState(self._run, self._saga))


class Saga:
    def __init__(self, state: SagaState) -> None:
        self._state = state

    async def __aenter__(self) -> Undo:
        run = self._state.run
        self._state.begin(generator_of_block(frame_at(1)) if run.rules.checks_blocks else None)
        return Undo(run, saga=self._state)

    async def __aexit__(self, _: object, error: BaseException | None, __: object) -> None:
        await self._state.end(error)
