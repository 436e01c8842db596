"""Validates a record field by field, where pydantic would refuse all of it for one field."""

import contextlib
import functools
from collections.abc import Callable, Container
from typing import Any

from .hints import Hint
from .records import CACHED_TYPE_COUNT_MAX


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
    """A field that is kept, or does not fit, stays as it is."""
    if not hint.adapter:
        return items
    return items | dict(_validator(hint).validate_python({name: (item, name in kept) for name, item in items.items()}, by_name=True))


def leniently_validated(hint: Hint, items: dict[str, Any], kept: Container[str] = ()) -> Any:
    """An instance that has also passed those validators of the whole record that accept it."""
    assert hint.record
    value = hint.record.construct(each_validated(hint, items, kept))
    checks = [hint.cls.__post_init__] if hasattr(hint.cls, "__post_init__") else []
    for check in checks + [one.func for one in hint.record.whole_validators if one.info.mode == "after"]:
        with contextlib.suppress(Exception):
            check(value)
    return value
