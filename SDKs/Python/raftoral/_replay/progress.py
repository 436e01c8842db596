"""The progress of a run. It is a memo, so that readers need no worker, and no replay compares it."""

from .._wire import schema as pb
from .._wire import values
from .._wire.messages import command
from .._wire.names import PROGRESS_MEMO
from .state import RunState

# Its JSON. Each row of a list carries it.
PROGRESS_BYTE_COUNT_MAX = 2 << 10


def show(run: RunState, progress: object) -> None:
    data = run.convert(values.to_json, progress)
    if len(data) > PROGRESS_BYTE_COUNT_MAX:
        run.refuse(f"the progress has {len(data)} bytes, and may have {PROGRESS_BYTE_COUNT_MAX}: offer the details by ctx.on_query")
    memo = pb.Memo()
    values.put_json(data, memo.fields[PROGRESS_MEMO])
    run.memo = None if progress is None else memo
    if not run.is_replaying:
        # Readers see only the last value of a workflow task.
        run.notes[:] = [note for note in run.notes if note.command_type != pb.COMMAND_TYPE_MODIFY_WORKFLOW_PROPERTIES]
        run.notes.append(command("modify_workflow_properties", upserted_memo=memo))


def inherit(run: RunState, memo: pb.Memo) -> None:
    if PROGRESS_MEMO in memo.fields:
        run.memo = pb.Memo(fields={PROGRESS_MEMO: memo.fields[PROGRESS_MEMO]})
