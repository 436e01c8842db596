"""What the method of an object can do."""

from typing import Generic, NoReturn, TypeVar, cast

from ..context import Context
from .holder import Holder

S = TypeVar("S")


class ObjectContext(Context, Generic[S]):
    """The first argument of a method. The call holds its key until it ends, also while it waits."""

    @property
    def _holder(self) -> Holder:
        assert self._run.holder
        return self._run.holder

    @property
    def key(self) -> str:
        """The key of the object."""
        return self._holder.key

    @property
    def state(self) -> S:
        """Change or replace it in the method, and never in a step. It is stored only if the method returns."""
        return cast(S, self._holder.state)

    @state.setter
    def state(self, value: S) -> None:
        self._run.check_access()
        self._holder.state = value

    def clear(self) -> None:
        """Makes `state` that of a new key. Unless the method then changes it, the stored state is deleted."""
        self._run.check_access()
        self._run.convert(self._holder.clear, self._run)

    @property
    def should_continue_as_new(self) -> bool:
        """Always false, because a call cannot continue as new."""
        return False

    def continue_as_new(self, *args: object, **kwargs: object) -> NoReturn:
        """Stalls the call. Start another call instead."""
        self._run.refuse("a method cannot continue as new: start another call with ctx.start_child, and return")
