"""The patches of a run. A rollback looks like the removal of a patch, so the code has to announce a removal.

A patch with a step needs no announcement, because its step shows a rollback. Its markers count as deprecated.
"""

import collections
from typing import Any

from .. import _values as values
from .._errors import Mismatch
from .state import RunState, marker

# The name of a patch, and the name and the id of its step.
_Subject = tuple[str, str, str | None]


def _record(run: RunState, data: dict[str, Any]) -> None:
    # Tools know this form from Temporal's SDKs.
    run.notes.append(marker("core_patch", None, **{"patch-data": values.pack(data)}))


class Patches:
    def __init__(self) -> None:
        self.answers: dict[str, bool] = {}
        # The recorded ones that the code must still ask for, with the ids of their events.
        self.unasked: dict[str, int] = {}
        # The last one without a step that was false, and the event that the run had read then.
        self.last_declined: tuple[str, int] | None = None
        # Of those with a step: the calls so far, the recorded answers by the numbers of their calls, and which have been false.
        self.call_counts: collections.Counter[_Subject] = collections.Counter()
        self.call_answers: dict[tuple[_Subject, int], bool] = {}
        self.declined: set[_Subject] = set()

    def learn(self, recorded: dict[str, Any], event_id: int) -> None:
        if "step" in recorded:
            self.call_answers[(recorded["patch"], recorded["step"], recorded["stepId"]), recorded["call"]] = recorded["answer"]
            return
        self.answers[recorded["id"]] = True
        if not recorded.get("deprecated"):
            self.unasked[recorded["id"]] = event_id

    def ask(self, run: RunState, name: str, is_deprecated: bool = False) -> bool:
        self.unasked.pop(name, None)
        if name not in self.answers:
            self.answers[name] = not run.is_replaying
            if self.answers[name]:
                _record(run, {"id": name, "deprecated": True} if is_deprecated else {"id": name})
        return self.answers[name]

    def ask_with_step(self, run: RunState, subject: _Subject, is_step_ahead: bool) -> bool:
        """`is_step_ahead`: the history has a step of this name and id that the code has not reached."""
        name, step, step_id = subject
        # Earlier code may have had this patch without a step.
        if self.answers.get(name):
            return self.ask(run, name)
        self.call_counts[subject] += 1
        number = self.call_counts[subject]
        if (answer := self.call_answers.get((subject, number))) is None:
            if is_step_ahead and subject not in self.declined:
                return True
            answer = not run.is_replaying
            # Without an id, the run may yet record a step of this name, which must not change the answer in a later replay.
            if answer or step_id is None and subject not in self.declined:
                # Timelines show the id. It differs from the name, which a worker of release 0.7 would read as true for the whole run.
                title = f"{name} {'with' if answer else 'without'} {step}"
                _record(run, {"id": title, "deprecated": True, "patch": name, "step": step, "stepId": step_id, "call": number, "answer": answer})
        if not answer:
            self.declined.add(subject)
            self.answers[name] = False
        return answer

    def deprecate(self, run: RunState, name: str) -> None:
        answers = {answer for (subject, _), answer in self.call_answers.items() if subject[0] == name}
        if answers != {True} and not self.ask(run, name, is_deprecated=True) and run.rules.checks_changes:
            run.refuse(
                f"the run has passed the patch '{name}' without it: restore the former code until this run has ended. "
                "A patch with a step is removed without ctx.deprecate_patch"
            )

    def check(self, run: RunState) -> None:
        """Ends a replay."""
        if self.unasked and run.rules.checks_changes:
            name, event_id = next(iter(self.unasked.items()))
            raise Mismatch(
                f"[TMPRL1100] Event {event_id} records the patch '{name}', but the function does not ask for it. After a rollback, "
                f"deploy the patched code again. If only its new branch remains, call ctx.deprecate_patch('{name}') there"
            )
