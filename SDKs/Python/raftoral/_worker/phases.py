"""The state machine of an attempt. It has no I/O and no clock, and `Execution` performs its actions.

TypeScript has the same machine in phases.ts. The tests of both read the table in Tests/Python/functions/attempts.txt.
"""

import enum
import math
from typing import Literal

# After most abortions, a body has this long to end. Its attempt is then reported without it.
ABORT_SECONDS = 1


class Phase(enum.StrEnum):
    # It lacks its step's closure, or a slot.
    WAITING = "waiting"
    # It waits for a heartbeat, because a task that has been under way for long may belong to another worker by now.
    ADMITTED = "admitted"
    RUNNING = "running"
    # The body has been told to stop, and the report waits for its end.
    STOPPING = "stopping"
    # The abortion is on its way to the server, and the body still runs.
    ABANDONED = "abandoned"
    # The abortion is on its way, and a late result waits behind it.
    HOLDING = "holding"
    # The server has the abortion, and the body still runs.
    ORPHANED = "orphaned"
    # No body runs, and the last report is on its way.
    REPORTING = "reporting"
    DONE = "done"


# A body ends by "return" with a result that can answer a pause, by "throw" with an error, and otherwise by "doubt".
Event = Literal["admit", "refuse", "confirm", "abort", "abandon", "return", "doubt", "throw", "deliver", "give up"]
Action = Literal["check lease", "begin body", "stop body", "report outcome", "report abortion", "release slot", "forget", "warn"]
Abortion = Literal["cancelled", "lost", "silent", "timeout", "shutdown", "late"]

_TRANSITIONS: dict[Phase, dict[Event, tuple[Phase, Action | None]]] = {
    Phase.WAITING: {
        "admit": (Phase.ADMITTED, "check lease"),
        "refuse": (Phase.REPORTING, "report outcome"),
        "abort": (Phase.REPORTING, "report abortion"),
    },
    Phase.ADMITTED: {"confirm": (Phase.RUNNING, "begin body"), "abort": (Phase.REPORTING, "report abortion")},
    Phase.RUNNING: {
        "abort": (Phase.STOPPING, "stop body"),
        "return": (Phase.REPORTING, "report outcome"),
        "doubt": (Phase.REPORTING, "report outcome"),
        "throw": (Phase.REPORTING, "report outcome"),
    },
    Phase.STOPPING: {
        "abandon": (Phase.ABANDONED, "report abortion"),
        "return": (Phase.REPORTING, "report outcome"),
        "doubt": (Phase.REPORTING, "report outcome"),
        "throw": (Phase.REPORTING, "report abortion"),
    },
    Phase.ABANDONED: {
        "return": (Phase.HOLDING, None),
        "doubt": (Phase.REPORTING, None),
        "throw": (Phase.REPORTING, None),
        "deliver": (Phase.ORPHANED, "release slot"),
        "give up": (Phase.DONE, "warn"),
    },
    Phase.HOLDING: {"deliver": (Phase.REPORTING, "report outcome"), "give up": (Phase.DONE, "warn")},
    Phase.ORPHANED: {"return": (Phase.REPORTING, "report outcome"), "doubt": (Phase.DONE, "forget"), "throw": (Phase.DONE, "forget")},
    Phase.REPORTING: {"deliver": (Phase.DONE, "forget"), "give up": (Phase.DONE, "warn")},
    Phase.DONE: {},
}


class Machine:
    phase = Phase.WAITING

    def advance(self, event: Event) -> Action | None:
        """An event that the table lacks has lost a race, and changes nothing."""
        self.phase, action = _TRANSITIONS[self.phase].get(event) or (self.phase, None)
        return action


def patience(reason: Abortion, is_awaited: bool) -> float:
    """The seconds for which the report of an abortion waits for the body. `is_awaited`: a compensation must not overtake it."""
    # A cancelled body may still act. During a silence no report gets through, and afterwards the result is worth more.
    # A thread that has begun at the last moment was not late.
    if is_awaited or reason in ("cancelled", "silent", "late"):
        return math.inf
    return 0 if reason == "timeout" else ABORT_SECONDS
