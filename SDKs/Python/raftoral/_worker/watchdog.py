"""Names the code that blocks the event loop. It has a thread of its own."""

import threading
import traceback
from collections.abc import Callable

from .._errors import log
from .._replay.internals import frames_of_threads

_LOOK_SECONDS = 0.25
_BLOCKING_ADVICE = "Move blocking code into a step that is a plain def, which runs in a thread"
_THREADS_ADVICE = "If steps compute in threads, lower `threads` and run more processes. Else look for blocking code"


class Watchdog:
    def __init__(self, lease: float, has_many_threads: Callable[[], bool], on_look: Callable[[], None]) -> None:
        self.has_many_threads, self.on_look = has_many_threads, on_look
        self.lease, self.thread_id, self.is_stopped = lease, threading.get_ident(), threading.Event()
        # Looks are counted instead of time, because nobody is to blame if the whole process is frozen.
        self.look_count = 0
        threading.Thread(target=self.watch, name="raftoral-watchdog", daemon=True).start()

    def beat(self) -> None:
        self.look_count = 0

    def stop(self) -> None:
        self.is_stopped.set()

    def watch(self) -> None:
        count_max = max(4, round(self.lease / 5 / _LOOK_SECONDS))
        while not self.is_stopped.wait(_LOOK_SECONDS):
            self.on_look()
            self.look_count += 1
            if self.look_count == count_max and (frame := frames_of_threads().get(self.thread_id)):
                if self.has_many_threads():
                    advice = f"while many threads run. {_THREADS_ADVICE}"
                else:
                    advice = f"and running steps lose their leases after {self.lease:g} s. {_BLOCKING_ADVICE}"
                log.warning(
                    "the event loop has been blocked for %g s, %s. The loop is at:\n%s",
                    count_max * _LOOK_SECONDS, advice, "".join(traceback.format_stack(frame, 6)).rstrip(),
                )  # fmt: skip
