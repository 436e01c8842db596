"""The frameworks match results and approvals by the ids of calls, which a model may repeat or omit.

So each id gets a suffix that identifies the call by itself. A request has the ids without it, because a provider may check them.
"""

import re

from .agent_run import AgentRun

_SUFFIXED = re.compile(r"(.+)--[0-9a-f]{6}[0-9]+", re.DOTALL)


def own_id(steps: AgentRun, given: str | None) -> str:
    """Runs in the function, which sees the calls of all inner agents. The digest sets apart the runs that share messages."""
    steps.call_count += 1
    return f"{given or ''}--{steps.run.key(steps.id)[:6]}{steps.call_count}"


class ProviderIds:
    """Those of one request. An id that would be empty or repeated keeps its suffix."""

    def __init__(self) -> None:
        self.owners: dict[str, str] = {}

    def of(self, own: str) -> str:
        given = match[1] if (match := _SUFFIXED.fullmatch(own)) else own
        return given if self.owners.setdefault(given, own) == own else own
