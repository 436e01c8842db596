"""Makes instances, with pydantic's validation where the stored parts do not say everything."""

import copy
from typing import Any

from ..values import to_json
from .hints import Hint
from .records import MISSING
from .shapes import Problem, ValidatorBug


class Entries:
    """The stored fields of a record."""

    def __init__(self) -> None:
        # These are as they were stored.
        self.exact: dict[str, Any] = {}
        # These are left to the validation of the class.
        self.open: dict[str, Any] = {}
        self.unknown: dict[str, Any] = {}
        self.problems: dict[str, Problem] = {}


def problem_of(error: Exception, hint: Hint) -> Problem:
    if isinstance(error, ValueError) and callable(errors := getattr(error, "errors", None)):
        first = errors()[0]
        return Problem(f"is refused by {hint}: {first['msg']}", *first["loc"])
    kind = Problem if isinstance(error, ValueError) else ValidatorBug
    return kind(f"makes {hint} raise {type(error).__name__}: {error}")


def validated(hint: Hint, data: Any, value: Any = MISSING) -> Any:
    """What pydantic makes of the value, or else of its data."""
    problem = Problem(f"is no {hint}")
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


def build(hint: Hint, data: Any, entries: Entries, is_same: bool, is_loose: bool) -> Any:
    """The fields of the same class have passed its validators, and a second pass could change them."""
    record, exact = hint.record, entries.exact
    assert record
    is_whole = is_same and not entries.open and exact.keys() >= record.fields.keys()
    if is_whole and not record.has_initializer:
        return record.construct(exact)
    # An initializer may change a container in place.
    items = {name: copy.copy(item) if isinstance(item, list | dict | set) else item for name, item in exact.items()}
    items |= entries.open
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
        value = record.construct(items)
    if is_same:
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
        if record.has_initializer:
            value.__post_init__()
        return value
    except Exception as error:  # noqa: BLE001
        raise problem_of(error, hint) from None
