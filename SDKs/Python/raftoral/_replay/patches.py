"""The patches of a run. A rollback looks like the removal of a patch, so the code has to announce a removal."""

from typing import Any

from .. import _values as values
from .._errors import Mismatch
from .state import RunState, marker


class Patches:
    def __init__(self) -> None:
        self.answers: dict[str, bool] = {}
        # The recorded ones that the code must still ask for, with the ids of their events.
        self.unasked: dict[str, int] = {}

    def learn(self, recorded: dict[str, Any], event_id: int) -> None:
        self.answers[recorded["id"]] = True
        if not recorded.get("deprecated"):
            self.unasked[recorded["id"]] = event_id

    def ask(self, run: RunState, name: str, is_deprecated: bool = False) -> bool:
        self.unasked.pop(name, None)
        if name not in self.answers:
            self.answers[name] = not run.is_replaying
            if self.answers[name]:
                # Tools know this form from Temporal's SDKs.
                data = {"id": name, "deprecated": True} if is_deprecated else {"id": name}
                run.notes.append(marker("core_patch", None, **{"patch-data": values.pack(data)}))
        return self.answers[name]

    def deprecate(self, run: RunState, name: str) -> None:
        if not self.ask(run, name, is_deprecated=True) and run.rules.checks_changes:
            run.refuse(f"the run has passed the patch '{name}' without it: restore the former code until this run has ended")

    def check(self, run: RunState) -> None:
        """Ends a replay."""
        if self.unasked and run.rules.checks_changes:
            name, event_id = next(iter(self.unasked.items()))
            raise Mismatch(
                f"[TMPRL1100] Event {event_id} records the patch '{name}', but the function does not ask for it. After a rollback, "
                f"deploy the patched code again. If only its new branch remains, call ctx.deprecate_patch('{name}') there"
            )
