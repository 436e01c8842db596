"""The lines with which one version of the code finishes both the runs from before a deploy and those that began under it.

A replay cannot see which edit has caused its stall, so each line names the edit that it is for. New runs do what the stalled code does.
"""

import json
import math

from .._errors import Mismatch
from .._wire import schema as pb
from .operations import Step
from .past import Past, RecordedStep
from .run import Run
from .state import CHANGE_REMEDY, UNORDERED_REMEDY

# The status knows by this sentence that a message has lines.
_HEAD = "One version of the code can finish the runs from before and after a deploy"
_CLOCK = "now"


def advise(run: Run, past: Past, woken_id: int, error: Mismatch) -> None:
    """Replaces the general remedy of a stall. `woken_id` is the last event that has woken the code."""
    if not (fact := error.fact):
        return
    # The commands that the code owes belong to the first workflow task that completes after that event.
    completions = [one.event_id for one in past.events if one.event_type == pb.EVENT_TYPE_WORKFLOW_TASK_COMPLETED and one.event_id > woken_id]
    end_id = completions[1] if len(completions) > 1 else math.inf
    unreached = min(filter(None, (past.first_unreached(*key) for key in past.steps)), default=None)
    missed = unreached if unreached and unreached.event_id < end_id else None
    new = next((one for one in run.unsent.values() if isinstance(one, Step)), None)
    declined, declined_id = run.patches.last_declined or ("", 0)
    lines = _lines(run, past, new, missed, declined if declined_id >= woken_id else "")
    if patch := next((name for name, event_id in run.patches.unasked.items() if event_id < end_id), None):
        sentences = [f"The history records the patch '{patch}', which it has not asked for. After a rollback, deploy the patched code again"]
    else:
        sentences = [UNORDERED_REMEDY] if lines else [CHANGE_REMEDY, UNORDERED_REMEDY]
    if new and new.is_clock or missed and missed.name == _CLOCK:
        sentences.insert(0, f"ctx.now() is a step with the name {_CLOCK}")
    # Without a new step, only the rollback explains the patch.
    if lines and (new or not patch):
        sentences += [_HEAD, *lines]
    error.args = (". ".join([fact, *sentences]),)


def _own_name(run: Run, name: str) -> str:
    """A step's name as the code gives it, without the prefix of its update."""
    return next((name.removeprefix(f"{update}/") for update in run.updates.begun if name.startswith(f"{update}/")), name)


def _lines(run: Run, past: Past, new: Step | None, missed: RecordedStep | None, declined_patch: str) -> list[str]:
    """A step tells the two kinds of runs apart only if no other one has its name and id. No line suits a compensation, or a step of an agent."""
    added = removed = ""
    if new and (new.place.name, new.place.step_id) not in past.steps and _own_name(run, new.place.name) == new.name:
        added = "" if new.compensation else new.name
    if missed and len(past.steps[missed.name, missed.step_id]) == 1:
        removed = _own_name(run, missed.name)
        recorded_type = past.events[missed.event_id - past.events[0].event_id].activity_task_scheduled_event_attributes.activity_type.name
        if removed.startswith("undo ") or recorded_type not in ("", removed):
            removed = ""
    added_id, removed_id = new.place.step_id if new and added else None, missed.step_id if missed and removed else None
    lines = []
    if removed and declined_patch:
        lines.append(f"If the patch guards {_quoted(removed)}, write `{_condition(declined_patch, removed, removed_id)}`")
    if added:
        lines.append(f"If {_quoted(added)} was added, put it behind `if {_condition(f'add-{added}', added, added_id)}:`")
    if removed:
        condition = f"{_condition(f'had-{removed}', removed, removed_id)} and not ctx.patched({_quoted(f'drop-{removed}')})"
        lines.append(f"If {_quoted(removed)} was removed, put it back behind `if {condition}:`")
    if added and removed and added_id == removed_id and _CLOCK not in (added, removed):
        lines.append(f"If {_quoted(removed)} was renamed to {_quoted(added)}, give it `former_names=[{_quoted(removed)}]` among its options")
    return lines + ["For ID, write what gives the step its id"] * bool(added_id or removed_id)


def _quoted(text: str) -> str:
    return json.dumps(text, ensure_ascii=False)


def _condition(patch: str, step: str, step_id: str | None) -> str:
    return f"ctx.patched({_quoted(patch)}, step={_quoted(step)}{', id=ID' if step_id else ''})"
