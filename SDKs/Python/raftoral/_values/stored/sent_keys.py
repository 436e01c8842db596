"""Refuses an input, a signal or an update with a key that its type drops. The sender may be newer, or may have misspelled a field."""

import functools
from collections import deque
from collections.abc import Iterator
from typing import Any, NamedTuple

from .defaults import is_unset, shaped
from .gaps import Found, retired
from .hints import ANY, Hint, hint_of
from .records import CACHED_TYPE_COUNT_MAX, MISSING, record_of
from .shapes import Problem

_REMEDY = "Add that field, or ignore it by the class's __retired_fields__ or extra=\"ignore\""


class _Keys(NamedTuple):
    """The keys that a class takes."""

    # The field of each key. A key that only begins an `AliasPath` has None, because its data is not that of the field.
    fields: dict[str, str | None]
    # The setting `extra` of pydantic, if the user has chosen one.
    extra: str | None = None


class _Part(NamedTuple):
    key: str | int
    value: Any
    data: Any
    hint: Hint


def _aliases(name: str, field: dict[str, Any]) -> dict[str, str | None]:
    """Pydantic's schema has an alias as a key, a path, or a list of paths."""
    alias = field.get("validation_alias") or name
    paths = [[alias]] if isinstance(alias, str) else alias if isinstance(alias[0], list) else [alias]
    return {name: name} | {path[0]: None if path[1:] else name for path in paths}


@functools.lru_cache(maxsize=CACHED_TYPE_COUNT_MAX)
def _declared_keys(hint: Hint) -> dict[type, _Keys]:
    """Only the schema of the whole hint shows the aliases and settings that a model passes to the plain classes within it."""
    found = {}
    for schema in hint.schemas():
        if schema.get("type") in ("model", "dataclass", "typed-dict") and "cls" in schema and not schema.get("root_model"):
            inner = schema
            while "fields" not in inner or inner["type"] == "dataclass":
                inner = inner.get("schema", {"type": None, "fields": {}})
            fields = inner["fields"].items() if isinstance(inner["fields"], dict) else [(one["name"], one) for one in inner["fields"]]
            aliases = {key: target for name, field in fields for key, target in _aliases(name, field).items()}
            found[schema["cls"]] = _Keys(aliases, schema.get("config", {}).get("extra_fields_behavior"))
    return found


class _Check:
    def __init__(self, hint: Hint, custom_ids: set[int]) -> None:
        self.declared, self.custom_ids = _declared_keys(hint), custom_ids

    def keys_of(self, member: Hint) -> _Keys:
        names = member.record.name_of if member.record else {name: name for name in member.fields}
        declared = self.declared.get(member.cls) or _declared_keys(member).get(member.cls) or _Keys({})
        return _Keys({**names, **declared.fields}, declared.extra or getattr(member.cls, "__pydantic_config__", {}).get("extra"))

    def check(self, value: Any, data: Any, hint: Hint) -> None:
        if not isinstance(data, dict | list) or id(data) in self.custom_ids:
            return
        record = record_of(type(value))
        if record and record.is_root:
            self.check(value.root, data, hint_of(type(value)).fields["root"])
            return
        for part in self.parts(value, data, hint):
            try:
                self.check(part.value, part.data, part.hint)
            except Problem as problem:
                raise problem.within(part.key) from None

    def parts(self, value: Any, data: Any, hint: Hint) -> Iterator[_Part]:
        """Raises for a key of the value itself."""
        member = _member(value, hint)
        if isinstance(data, dict) and (member.record or member.is_typed_dict or member.is_named_tuple):
            yield from self.fields(value, data, member)
        elif isinstance(data, dict) and isinstance(value, dict):
            # A mapping may convert its keys.
            for key, text in zip(value, data, strict=False):
                stored = key if type(key) is str and key in data else text
                yield _Part(stored, value[key], data[stored], member.part(1))
        elif isinstance(data, list) and isinstance(value, list | tuple | deque):
            yield from map(_Part, range(len(data)), value, data, member.items(len(value)))
        elif isinstance(data, list) and isinstance(value, set | frozenset):
            self.check_items(value, data, member.part(0))

    def fields(self, value: Any, data: dict[str, Any], member: Hint) -> Iterator[_Part]:
        keys, names = self.keys_of(member), getattr(data, "names", {})
        for key, part in data.items():
            if name := keys.fields.get(own := names.get(key, key)):
                item = value.get(name, MISSING) if member.is_typed_dict else getattr(value, name, MISSING)
                yield _Part(key, item, part, member.fields.get(name, ANY))
            elif own in keys.fields or part is None or keys.extra in ("ignore", "allow") or key in retired(member.cls) or is_unset(data, key):
                continue
            elif not _holds(value, data, key, member):
                raise Problem(f"would be dropped, because {member} has no such field. {_REMEDY}", key)

    def check_items(self, value: set[Any] | frozenset[Any], data: list[Any], hint: Hint) -> None:
        """No order pairs the items of a set with their data, so each row must only have the keys of one of their classes."""
        samples = [item for cls, item in {type(item): item for item in value}.items() if record_of(cls)]
        for row in data:
            problems = []
            for sample in samples if isinstance(row, dict) and id(row) not in self.custom_ids else ():
                try:
                    deque(self.parts(sample, row, hint), 0)
                except Problem as problem:
                    problems.append(problem)
            if problems and len(problems) == len(samples):
                raise problems[0]


def _holds(value: Any, data: dict[str, Any], key: str, member: Hint) -> bool:
    """Whether a value has a key that is no field. A sender may include what a property computes, and a `TypedDict` may keep any key."""
    if record := member.record:
        return key in record.derived and Found((), value, data, record, member, member).still_derives(key)
    return member.is_typed_dict and key in value


def _member(value: Any, hint: Hint) -> Hint:
    """The member of the hint that has read the value."""
    cls, members = type(value), hint.bare_members
    if record := record_of(cls):
        return ANY if record.is_root else next((one for one in members if one.cls is cls), None) or hint_of(cls)
    admitting = [one for one in members if one.admits(cls) and not one.serializer]
    fitting = (one for one in admitting if one.is_typed_dict and one.required_keys <= value.keys() <= one.fields.keys())
    return next(fitting, None) or min(admitting, key=lambda one: one.is_typed_dict, default=ANY)


def check_sent_keys(value: object, text: bytes, noted: bytes, hint: Hint) -> None:
    """Raises `Problem` for the first key of `text` that `value` has not taken, unless it is null or unset, or its class ignores it."""
    if hint.records or hint.reorders_keys:
        data = shaped(text, noted, custom_ids := set[int]())
        _Check(hint, custom_ids).check(value, data, hint)
