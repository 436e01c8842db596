"""Tells the caller of a failed write that it may take effect all the same. The error of the last try does not show that."""

from typing import Self

from .._errors import CallError

REPEAT = "It is safe to repeat the call"
REPEAT_WITH_ID = "It is safe to repeat the call with that id as its option `id`"
CHECK_FIRST = "A second call could act twice, so first check 'raftoral workflow history' once the cluster responds"


class Write:
    """Surrounds a writing call, and the calls that follow it to learn its outcome."""

    # Once the write has an answer, any later error hides its outcome.
    is_answered = False

    def __init__(self, what: str, id: str, remedy: str, kind: str = "workflow") -> None:
        self.what, self.id, self.remedy, self.kind = what, id, remedy, kind

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if isinstance(error, CallError) and (error._is_in_doubt or self.is_answered):
            error.message += (
                f". The outcome is unknown: {self.what} the {self.kind} '{self.id}' "
                f"may have taken effect, or may still do so. {self.remedy}"
            )
            error.args = error.code, error.message
