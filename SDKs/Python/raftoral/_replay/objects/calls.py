"""The calls of objects that a run makes. Each is a child whose id acts once.

Two calls of a method differ by the values that the caller has given, and by nothing that a deploy or a process adds.
"""

import hashlib
import json
from collections import OrderedDict, deque
from collections.abc import Callable, Sequence
from enum import Enum
from typing import Any

from ... import _values as values
from ..._errors import RunFailed
from ..._values import MISSING, STRICT, Record, canonical, ending, error_of, labels_of, record_of
from ..._wire import schema as pb
from ..._wire.messages import command, duration
from ..._wire.names import COMPARES_HEADER, KEYS_HEADER, METHOD_HEADER, NOTES_KEY, SAGA_HEADER, UNDOES_HEADER
from ..definitions import Definition
from ..ids import well_formed
from ..loop import Future, Task
from ..object_ids import Callee
from ..operations import Child
from ..run import Run
from ..state import changed


def _text(form: object) -> str:
    return json.dumps(form, sort_keys=True)


def _is_default(record: Record, value: Any, name: str, form: object) -> bool:
    """A drawn default counts as given, because it may be all that tells two values apart."""
    if name not in record.fields or name in record.given_names(value):
        return False
    field, item = record.fields[name], getattr(value, name, MISSING)
    if field.factory:
        return type(item) is field.factory and form in ([], {})
    return type(item) is type(field.default) and (item == field.default) is True


def _form(value: Any, data: Any, is_in_model: bool = False) -> Any:
    """The stored data without the defaults of fields, and with sorted sets."""
    if isinstance(value, Enum):
        # `auto()` numbers the members anew when one is added.
        return data if isinstance(data, str) else labels_of(value) or data
    if not isinstance(data, dict | list):
        return data
    # Within a model, release 0.6 has stored attrs and msgspec through the serializers of fields, and the ids of those calls must stay.
    if (record := record_of(type(value))) and not (is_in_model and (record.is_attrs or record.is_struct)):
        is_in_model |= record.is_pydantic
        if record.is_root:
            return _form(value.root, data, is_in_model)
        extras = record.extras(value)
        if isinstance(data, dict) and all(key in record.name_of or key in extras for key in data):
            named = {record.name_of.get(key) or key: part for key, part in data.items()}
            forms = {name: _form(extras.get(name, getattr(value, name, None)), part, is_in_model) for name, part in named.items()}
            return {name: form for name, form in forms.items() if not _is_default(record, value, name, form)}
    elif isinstance(value, dict) and isinstance(data, dict) and len(value) == len(data):
        forms = {key: _form(item, part, is_in_model) for item, (key, part) in zip(value.values(), data.items(), strict=True)}
        return list(forms.items()) if isinstance(value, OrderedDict) else forms
    elif isinstance(value, list | tuple | deque | set | frozenset) and isinstance(data, list) and len(value) == len(data):
        items = [_form(item, part, is_in_model) for item, part in zip(value, data, strict=True)]
        return sorted(items, key=_text) if isinstance(value, set | frozenset) else items
    # A serializer has chosen its structure.
    return json.loads(canonical(text := values.to_json(data), value) or text)


def _argument(value: object, payload: pb.Payload) -> object:
    encoding = payload.metadata["encoding"].decode()
    return encoding, _form(value, values.from_json(payload.data)) if encoding.startswith("json/") else payload.data.hex()


def identity(parameters: values.Parameters, args: Sequence[object], kwargs: dict[str, object], packed: pb.Payloads) -> str:
    payloads, (positional, named) = packed.payloads, parameters.split(args, kwargs)
    by_name = {one.name: payload for one, payload in zip(parameters.positional, payloads[: len(positional)], strict=False)}
    by_name.update(zip(named, payloads[len(positional) :], strict=False))
    given = list(map(_argument, args, payloads)), {name: _argument(value, by_name[name]) for name, value in kwargs.items()}
    return hashlib.sha256(_text(given).encode()).hexdigest()


class ObjectCall(Child):
    """If it succeeds although it was cancelled, its caller gets the result, and the cancellation at its next wait."""

    run: Run
    used_id_remedy = "a call with another method or input, or an ordinary workflow, has this id: give the call another id"
    checks_own_record = True
    outlasts_cancellation = True
    # A scope of anyio repeats its cancellation by itself.
    is_in_cancelled_scope = False

    def __init__(self, run: Run, operation_id: str, callee: Callee, start: pb.Command) -> None:
        super().__init__(run, operation_id, callee.method)
        self.callee, self.command = callee, start
        attributes = start.start_child_workflow_execution_command_attributes
        self.workflow_id = attributes.workflow_id
        self.keys = values.take(attributes.header.fields[KEYS_HEADER])
        self.compared_input = attributes.input if COMPARES_HEADER in attributes.header.fields else None
        self.is_in_saga = SAGA_HEADER in attributes.header.fields
        self.is_awaited = attributes.parent_close_policy != pb.PARENT_CLOSE_POLICY_ABANDON
        # The cancelled tasks that wait for it, from the innermost, with their `cancelling()` after the first request.
        self.levels: dict[Task, int] = {}

    def note_record(self, workflow_id: str, header: pb.Header) -> None:
        """With other arguments it may be another call, which would never act. Its keys derive from them, and from a chosen id."""
        if values.take(header.fields[KEYS_HEADER]) != self.keys:
            raise changed(self.event_id, f"the call '{workflow_id}'", "now gives it other arguments or another id")

    def note_refusal(self, error: BaseException, is_id_used: bool) -> None:
        """An error would make this saga compensate steps that the other run relies on, because both have the same keys."""
        if is_id_used and self.is_in_saga:
            self.run.refuse(
                f"another run has made the call '{self.workflow_id}' in its saga, and may have undone it. This child has started "
                "again with the same keys, as after a reset of its parent: terminate it, and see what its former run has done"
            )
        self.end(error=error)

    def note_cancelled_waiter(self, task: Task, level: int, is_by_scope: bool) -> None:
        self.levels[task] = min(level, self.levels.get(task, level))
        self.is_in_cancelled_scope |= is_by_scope

    def end(self, result: pb.Payloads | None = None, error: BaseException | None = None) -> None:
        if self.is_unwanted and not error:
            self.is_unwanted = False
            if self.cancel_message is None or not self.is_in_cancelled_scope:
                self.run.idle_waiters.append(idle := Future(self.run))
                idle.add_done_callback(self.cancel_waiters)
        super().end(result, error)

    def cancel_waiters(self, _: object) -> None:
        """A task that has left its timeout meanwhile has taken that request back. The others keep their counts."""
        counts = {task: task.uncancel() for task, level in reversed(self.levels.items()) if not task.done() and task.cancelling() >= level}
        for task, count in counts.items():
            # An outer task passes the request on.
            if task.cancelling() == count:
                was_unwanted = task.is_unwanted
                task.cancel(self.cancel_message)
                task.is_unwanted = was_unwanted
            task.tell_awaited(self.levels[task], False)


def _check_id(run: Run, call_id: str, kind: str, title: str, given: str) -> None:
    """A node cannot compare the inputs that a codec has encoded."""
    first_kind, *first = run.chosen_calls.setdefault(call_id, (kind, title, given))
    if first_kind != kind:
        run.refuse(f"a call and a compensation both have the id '{call_id}', so the later one would never act: give undo_call another id, or none")
    if run.rules.compares_calls and first != [title, given]:
        reason = f"this run has given the id '{call_id}' to a call with another method or input: give each call an id of its own"
        # An error would fail the saga without undoing the work before this compensation.
        if kind == "undo":
            run.refuse(reason)
        raise error_of(RunFailed, call_id, ending("NotStarted", reason))


def prepare_call(
    run: Run, method: Definition, args: tuple[Any, ...], kwargs: dict[str, Any], is_awaited: bool, kind: str = "child",
    undone: ObjectCall | None = None,
) -> Callable[[], ObjectCall]:  # fmt: skip
    """Stores the arguments, and returns what begins the call. `undone` is the call for which it compensates."""
    callee, options = method._callee, method._options
    assert callee
    title = f"{method.name}.{callee.method}"
    name = f"{kind} {title} {callee.key}"
    if is_awaited and callee.object_id in run.held_objects:
        reason = f"this run, or one that waits for it, holds '{callee.object_id}': use ctx.start_child, or call a plain function"
        raise error_of(RunFailed, title, ending("Deadlock", reason))
    try:
        packed = STRICT.pack_arguments(method._parameters, args, kwargs, what := f"the input of {title}")
        # A node compares the bytes of inputs. An iterator cannot be written again.
        noted = b"".join(payload.metadata.get(NOTES_KEY, b"") for payload in packed.payloads)
        is_unordered = b'set",' in noted and b'"Iterator",' not in noted
        whole = callee.input(STRICT.sorting.pack_arguments(method._parameters, args, kwargs, what) if is_unordered else packed)
        run.host.check_payload(whole, what)
    except Exception as error:  # noqa: BLE001
        run.stall(error)
    given = identity(method._parameters, args, kwargs, packed)
    if "id" in options:
        _check_id(run, options["id"], kind, title, given)
    keys_name = run.next_id(f"keys {name} {options.get('id', '')} {given}")
    header = run.header_for(keys_name, True, is_awaited, options.get("delay"))
    values.put(callee.method, header.fields[METHOD_HEADER])
    if "id" in options and run.rules.compares_first_inputs:
        values.put(None, header.fields[COMPARES_HEADER])
    if run.sagas:
        values.put(run.first_run_id, header.fields[SAGA_HEADER])
    operation_id = well_formed(run.next_id(name))
    start = command(
        "start_child_workflow_execution", workflow_id=options.get("id") or callee.workflow_id(run.key(keys_name)), input=whole,
        parent_close_policy=pb.PARENT_CLOSE_POLICY_REQUEST_CANCEL if is_awaited else pb.PARENT_CLOSE_POLICY_ABANDON,
        control=operation_id, header=header, workflow_task_timeout=duration(method._app._lease), **method._start_fields(),
    )  # fmt: skip
    if run.host.observer:
        run.host.observer(run, operation_id, (options.get("id"), args, kwargs))

    def begin() -> ObjectCall:
        if undone and undone.event_id:
            values.put(undone.event_id, start.start_child_workflow_execution_command_attributes.header.fields[UNDOES_HEADER])
        return ObjectCall(run, operation_id, callee, start)

    return begin
