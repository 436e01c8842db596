"""Makes instances, with pydantic's validation where the stored parts do not say everything."""

import contextlib
import copy
import functools
import sys
from collections import deque
from collections.abc import Callable, Container, Iterator
from typing import Any

from ..plain import to_json
from .hints import Hint
from .records import CACHED_TYPE_COUNT_MAX, MISSING, Record, record_of
from .serializers import Serializer
from .shapes import DictKey, NoSerializer, Problem, SerializerFailed, ValidatorBug


class Entries:
    """The stored fields of a record."""

    def __init__(self) -> None:
        # These are as they were stored.
        self.exact: dict[str, Any] = {}
        # These are left to the validation of the class.
        self.open: dict[str, Any] = {}
        self.unknown: dict[str, Any] = {}
        self.problems: dict[str, Problem] = {}
        # What a loose reader makes of the open ones without their validators.
        self.loose: dict[str, Any] = {}
        # These have lost something that validation may restore.
        self.inexact: list[str] = []


def _is_about_binary(error: dict[str, Any]) -> bool:
    """Pydantic cannot read the form of binary bytes, although they are right."""
    return error["type"] == "bytes_type" and isinstance(given := error.get("input"), dict) and given.keys() == {"base64"}


def problem_of(error: Exception, hint: Hint, preferred: tuple[str, ...] = ()) -> Problem:
    """`preferred` has the beginnings of those types of pydantic's errors that the caller is about."""
    if isinstance(error, ValueError) and callable(errors := getattr(error, "errors", None)):
        first = min(errors(), key=lambda one: (not one["type"].startswith(preferred), _is_about_binary(one)))
        path = list(first["loc"])
        # Pydantic puts this mark after a key that it refuses.
        if "[key]" in path[1:]:
            mark = path.index("[key]", 1)
            path[mark - 1 : mark + 1] = [DictKey(path[mark - 1])]
        remedy = "; if the field is new, give it a default" if first["type"] == "missing" else ""
        return Problem(f"is refused by {hint}: {first['msg']}{remedy}", *path)
    kind = Problem if isinstance(error, ValueError) else ValidatorBug
    return kind(f"makes {hint} raise {type(error).__name__}: {error}")


def loaded(serializer: Serializer, data: Any, cls: type) -> Any:
    try:
        return serializer.load(data, cls)
    except Exception as error:  # noqa: BLE001
        raise SerializerFailed(f"is refused by the serializer {serializer.name!r} ({type(error).__name__}: {error})") from None


def validated(hint: Hint, data: Any, value: Any = MISSING) -> Any:
    """What pydantic makes of the value, or else of its data. A serializer reads the JSON of other clients."""
    problem = Problem(f"is no {hint}") if hint.adapter or hint.is_readable else NoSerializer(f"cannot be read as {hint}")
    members = [one for one in hint.bare_members if one.cls is not type(None)]
    if len(members) == 1 and (serializer := members[0].serializer) and data is not None and type(value) is not members[0].cls:
        value = loaded(serializer, data if value is MISSING else value, members[0].cls)
        if not hint.constrained or not hint.adapter:
            return value
    for member in [hint] if hint.adapter else [member for member in hint.members if member.adapter]:
        try:
            if value is not MISSING:
                try:
                    return member.adapter.validate_python(value, by_name=True)
                except Exception:
                    if not member.reads_json:
                        raise
            if member.reads_json:
                return member.adapter.validate_json(to_json(data), by_name=True)
        except Exception as error:  # noqa: BLE001
            problem = problem_of(error, member)
    raise problem


def _field(entry: tuple[Any, bool], validate: Callable[[Any], Any]) -> Any:
    item, is_kept = entry
    with contextlib.suppress(Exception):
        return item if is_kept else validate(item)
    return item


@functools.lru_cache(maxsize=CACHED_TYPE_COUNT_MAX)
def _validator(hint: Hint) -> Any:
    from pydantic_core import SchemaValidator, core_schema

    schema, config = hint.adapter.core_schema, dict[str, Any]()
    definitions = {one["ref"]: one for one in schema.get("definitions", ())}
    while schema and "fields" not in schema or schema.get("type") == "dataclass":
        config = schema.get("config", config)
        if schema.get("root_model"):
            schema = {"fields": {"root": schema}}
        else:
            schema = definitions[schema["schema_ref"]] if "schema_ref" in schema else schema.get("schema", {})
    declared = schema.get("fields", {})
    fields = {
        name: core_schema.typed_dict_field(core_schema.no_info_wrap_validator_function(_field, one["schema"]), required=False)
        for name, one in (declared.items() if isinstance(declared, dict) else [(one["name"], one) for one in declared])
    }
    lax: Any = {**config, "strict": False}
    entries = core_schema.typed_dict_schema(fields, extra_behavior="ignore", config=lax)
    return SchemaValidator(core_schema.definitions_schema(entries, list(definitions.values())), lax)


def each_validated(hint: Hint, items: dict[str, Any], kept: Container[str] = ()) -> dict[str, Any]:
    """Pydantic would refuse a whole record for one field. Here, a field that is kept, or does not fit, stays as it is."""
    if not hint.adapter:
        return items
    return items | dict(_validator(hint).validate_python({name: (item, name in kept) for name, item in items.items()}, by_name=True))


def leniently_validated(hint: Hint, items: dict[str, Any], kept: Container[str] = ()) -> Any:
    """An instance that has also passed those validators of the whole record that accept it."""
    assert hint.record
    value = hint.record.construct(each_validated(hint, items, kept))
    checks = [hint.record.initializer] if hint.record.initializer else []
    for check in checks + [one.func for one in hint.record.whole_validators if one.info.mode == "after"]:
        with contextlib.suppress(Exception):
            check(value)
    return value


def _detached(item: Any) -> Any:
    """An initializer or validator may change a container in place."""
    return copy.copy(item) if isinstance(item, list | dict | set) else item


def _inner_fields(value: Any) -> Iterator[tuple[Record, Any, str, Any]]:
    """Pydantic runs the model validators of an instance again when it validates the record around it."""
    if record := record_of(type(value)):
        for name in record.fields:
            if (item := getattr(value, name, MISSING)) is not MISSING and record.whole_validators:
                yield record, value, name, _detached(item)
            yield from _inner_fields(item)
    elif isinstance(value, dict | list | tuple | deque):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _inner_fields(item)


def _put_back(fields: list[tuple[Record, Any, str, Any]]) -> None:
    for record, value, name, item in fields:
        if type(held := getattr(value, name)) not in (list, dict, set) or held != item:
            record.assign(value, name, item)


def build(hint: Hint, data: Any, entries: Entries, is_same: bool, is_loose: bool) -> Any:
    """The fields of the same class have passed its validators, and a second pass could change them."""
    record, exact = hint.record, entries.exact
    assert record
    is_whole = is_same and not entries.open and exact.keys() >= record.fields.keys()
    if is_whole and not record.has_initializer:
        return record.construct(exact)
    items = {name: _detached(item) for name, item in exact.items()} | entries.open
    inner = list(_inner_fields(items)) if is_same else []
    if entries.open:
        items = {name: items[name] for name in (*record.fields, *items) if name in items}
    absent = [name for name, field in record.fields.items() if field.is_required and name not in items]
    try:
        value = _initialized(hint, data, items if is_whole else entries.unknown | items, entries, absent)
    except Problem:
        if record.may_derive_private and not is_loose:
            raise
        may_bypass = record.is_pydantic or all(items[name] is None for name in entries.problems)
        has_only_grown = is_same and record.is_pydantic and not (entries.open or entries.unknown or absent or record.excluded)
        if not (is_whole or has_only_grown or is_same and is_loose and may_bypass and (record.is_table or not absent)):
            raise
        if entries.open:
            checked = each_validated(hint, items, exact)
            _put_back(inner)
            items = checked | {name: item for name, item in entries.loose.items() if checked[name] is items[name]}
        value = record.construct(items)
        if entries.open and hint.may_normalize:
            # The copy keeps the validators of the whole record from changing exact parts in place.
            with contextlib.suppress(TypeError):
                value = leniently_validated(hint, copy.deepcopy(items), items)
    if is_same:
        _put_back(inner)
        for name, item in exact.items():
            record.assign(value, name, item)
    return value


def _initialized(hint: Hint, data: Any, items: dict[str, Any], entries: Entries, absent: list[str]) -> Any:
    record = hint.record
    assert record
    for problem in entries.problems.values():
        if problem.forbids_guess or not hint.adapter:
            raise problem
    if hint.adapter and not record.is_table:
        return validated(hint, data, items["root"] if record.is_root else items)
    if absent and not record.is_table:
        raise Problem("is missing", absent[0])
    try:
        if record.is_table:
            return record.cls.model_validate(items)
        value = record.construct({name: item for name, item in items.items() if name in record.fields})
        if record.is_attrs:
            sys.modules["attr"].validate(value)
        # That of a struct has run.
        if record.initializer and not record.is_struct:
            record.initializer(value)
        return value
    except Exception as error:  # noqa: BLE001
        raise problem_of(error, hint) from None
