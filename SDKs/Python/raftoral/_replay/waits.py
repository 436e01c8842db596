"""Tells what a blocked run waits for, and refuses a wait that no event of its history can end."""

import itertools
import traceback

from .._text import printable
from .._wire import schema as pb
from .._wire.names import WAIT_MARKER
from . import internals
from .loop import WAKE_REMEDY
from .run import Run
from .state import marker, shortened

STACK_QUERY = "__stack_trace"
# The tasks and operations of a run that are shown or examined.
SHOWN_COUNT_MAX = 100


def main_line(run: Run) -> str:
    frames = [frame for frame in internals.waiting_frames(run.main) if internals.is_of_user(frame)]
    return internals.line_of(frames[-1]) if frames else ""


def _signals(run: Run) -> list[str]:
    awaited = itertools.islice(run.signals.awaited(), SHOWN_COUNT_MAX)
    return list(dict.fromkeys(f"signal '{name}'{line or main_line(run)}" for name, line in awaited))


def wait_marker(run: Run) -> pb.Command | None:
    """Without an open operation, the history would not show what the run waits for. A cancelled timer ends with this task."""
    if not run.rules.records_seen or any(one.is_work or not one.is_unwanted for one in run.open.values()):
        return None
    if (text := shortened(", ".join(_signals(run)))) == run.shown_wait:
        return None
    run.shown_wait = text
    return marker(WAIT_MARKER, text)


def stack_trace(run: Run) -> str:
    waits = printable(", ".join([*_signals(run), *itertools.islice(run.open, SHOWN_COUNT_MAX)])) or "a message"
    parts = [f"{run.function.name} {'has ended' if run.is_over() else f'waits for {waits}'}\n"]
    for task in itertools.islice(run.tasks, SHOWN_COUNT_MAX):
        if frames := [(frame, frame.f_lineno) for frame in internals.waiting_frames(task) if internals.is_of_user(frame)]:
            parts.append("".join(traceback.StackSummary.extract(iter(frames)).format()))
    return "\n".join(parts)


def check_waits(run: Run) -> None:
    """A run that has left the cache would not even notice a wake-up from outside."""
    run.signals.check_stuck(run)
    if run.has_open_work():
        return
    if run.was_woken_from_outside and not run.unsent:
        run.refuse(f"{WAKE_REMEDY}. It waits{main_line(run)}")
    can_wake = bool(run.open or run.updates.handlers or any(run.signals.awaited()))
    if can_wake and not run.rules.checks_usage:
        return
    for task in itertools.islice(run.tasks, SHOWN_COUNT_MAX):
        frames = list(internals.waiting_frames(task))
        if not (primitives := {id(one) for one in map(internals.primitive_of, frames) if one is not None}):
            continue
        own = [frame for frame in frames if internals.is_of_user(frame)]
        is_global = any(id(value) in primitives for frame in own for value in list(frame.f_globals.values()))
        if is_global or not can_wake and any(map(internals.acquires_lock, frames)):
            run.refuse(f"{WAKE_REMEDY}. It waits{internals.line_of((own or frames)[-1])}")
