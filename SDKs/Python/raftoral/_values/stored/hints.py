"""Type hints, taken apart once."""

import collections
import functools
import inspect
import types
import typing
from collections.abc import Iterable, Iterator, Mapping
from datetime import date, datetime
from decimal import Decimal
from enum import Enum
from typing import Annotated, Any, Literal, Self, TypeVar

from ..plain import JSON_TYPES
from .records import CACHED_TYPE_COUNT_MAX, Unresolved, class_hints, generic_origin, record_of
from .serializers import serializer_of

# The parts of one hint that are examined. A generic class that nests itself can have endless ones.
_PART_COUNT_MAX = 2_000
_QUALIFIERS = ("Required", "NotRequired", "ReadOnly", "Final")
# At run time, these constraints of pydantic are classes without instances.
_TIMES = {"FutureDate": date, "PastDate": date, "FutureDatetime": datetime, "PastDatetime": datetime}
_COLLECTIONS = collections.deque, collections.OrderedDict, collections.defaultdict, collections.Counter
UNIONS = (typing.Union, types.UnionType)


def union(members: Iterable[Any]) -> Any:
    return typing.Union[tuple(members)]  # noqa: UP007


def substituted(hint: Any, bindings: Mapping[Any, Any]) -> Any:
    """Replaces type variables and `Self`."""
    if isinstance(hint, TypeVar) or hint is Self:
        return bindings.get(hint, hint)
    origin: Any = typing.get_origin(hint)
    if origin is None:
        variables = getattr(hint, "__pydantic_generic_metadata__", {}).get("parameters", ())
        return hint[tuple(bindings.get(one, one) for one in variables)] if bindings.keys() & variables else hint
    parts = typing.get_args(hint)
    changed = tuple(substituted(part, bindings) for part in parts)
    if all(new is old for new, old in zip(changed, parts, strict=True)):
        return hint
    return union(changed) if origin in UNIONS else origin[changed if len(changed) > 1 else changed[0]]


def inherited_bindings(hint: Any) -> dict[Any, Any]:
    """The type variables that `Page[Item]`, or a subclass of it, has bound."""
    cls = typing.get_origin(hint) or hint
    bindings = dict(zip(getattr(cls, "__parameters__", ()), typing.get_args(hint), strict=False))
    for base in getattr(cls, "__orig_bases__", ()):
        bindings = {name: substituted(bound, bindings) for name, bound in inherited_bindings(base).items()} | bindings
    return bindings


class Hint:
    def __init__(self, source: Any) -> None:
        self.source = type(None) if source is None else source
        self.origin: Any = typing.get_origin(self.source) or self.source
        self.args = typing.get_args(source)
        self.is_any = source is Any or source is object
        self.cls: Any = self.origin if isinstance(self.origin, type) and self.origin not in (Annotated, Any, *UNIONS) else None
        self.record = record_of(self.cls) if self.cls else None
        self.is_typed_dict = hasattr(self.cls, "__required_keys__")
        self.is_named_tuple = hasattr(self.cls, "_field_defaults")
        self.serializer = serializer_of(self.cls) if self.cls else None
        # A tuple with a hint for each position.
        self.is_fixed = self.is_named_tuple or self.cls is tuple and bool(self.args) and self.args[-1] is not ...

    def __str__(self) -> str:
        return self.source.__name__ if isinstance(self.source, type) else str(self.source)

    def _alternatives(self) -> Iterable[Any] | None:
        source, origin = self.source, self.origin
        if origin in UNIONS:
            return self.args
        if isinstance(source, TypeVar):
            default = getattr(source, "has_default", bool)() and getattr(source, "__default__", None)
            return source.__constraints__ or [default or source.__bound__ or Any]
        if self.cls and self.cls.__module__ == "pydantic.types" and self.cls.__name__ in _TIMES:
            return [Annotated[_TIMES[self.cls.__name__], source]]
        if isinstance(source, typing.NewType):
            return [source.__supertype__]
        if type(origin).__name__ == "TypeAliasType":
            return [substituted(origin.__value__, dict(zip(origin.__type_params__, self.args, strict=False)))]
        if not self.cls and getattr(origin, "__name__", "") in _QUALIFIERS:
            return self.args or [Any]
        # Evaluation leaves a reference where an alias, such as `Json`, names itself.
        if isinstance(source, typing.ForwardRef):
            return [Any]
        if origin in (typing.NoReturn, typing.Never, typing.LiteralString, typing.TypeGuard):
            return [Any]
        return None

    @functools.cached_property
    def members(self) -> list["Hint"]:
        """The members of a union, without aliases. Any other hint is its own member."""
        alternatives = self._alternatives()
        return [self] if alternatives is None else [member for one in alternatives for member in hint_of(one).members]

    @functools.cached_property
    def bare_members(self) -> list["Hint"]:
        """The members without their constraints."""
        return [bare for one in self.members for bare in (one.parts[0].bare_members if one.origin is Annotated else [one])]

    @functools.cached_property
    def classes(self) -> frozenset[type]:
        return frozenset(member.cls for member in self.bare_members if member.cls)

    @functools.cached_property
    def named(self) -> list["Hint"]:
        """The members that are records, named tuples or enums."""
        return [one for one in self.bare_members if one.record or one.is_named_tuple or one.cls and issubclass(one.cls, Enum)]

    @functools.cached_property
    def atoms(self) -> frozenset[type]:
        """The scalars of JSON that fit without a check."""
        return frozenset(member.cls for member in self.members) & (JSON_TYPES - {list, dict})

    @functools.cached_property
    def sure_atoms(self) -> frozenset[type]:
        """Those that JSON always holds. It lacks some floats."""
        return frozenset() if self.constrained else frozenset(JSON_TYPES - {list, dict} if self.is_any else self.atoms) - {float}

    @functools.cached_property
    def constrained(self) -> list["Hint"]:
        return [member for member in self.members if member.origin is Annotated]

    @functools.cached_property
    def admits_any(self) -> bool:
        return any(member.is_any for member in self.bare_members)

    @functools.cached_property
    def literals(self) -> list[Any]:
        return [option for member in self.bare_members if member.origin is Literal for option in member.args]

    @functools.cached_property
    def fields(self) -> dict[str, "Hint"]:
        if self.record:
            declared = {name: field.hint for name, field in self.record.fields.items()}
        elif self.is_named_tuple:
            declared = dict.fromkeys(self.cls._fields, Any) | class_hints(self.cls)
        elif self.is_typed_dict:
            declared = dict.fromkeys(self.cls.__required_keys__ | self.cls.__optional_keys__, Unresolved) | class_hints(self.cls)
        else:
            return {}
        bindings = inherited_bindings(self.source) | {Self: self.source}
        return {name: hint_of(substituted(hint, bindings)) for name, hint in declared.items()}

    @functools.cached_property
    def parts(self) -> list["Hint"]:
        """The hints of the fields, or of the keys and items."""
        if self.fields or self.record or self.serializer or self.origin is Literal:
            return list(self.fields.values())
        args = self.args[:1] if self.origin is Annotated else self.args
        return [hint_of(arg) for arg in args if arg is not ...]

    @functools.cached_property
    def float_positions(self) -> list[int]:
        return [at for at, part in enumerate(self.parts) if {one.cls for one in part.bare_members} - {type(None)} == {float}]

    @functools.cached_property
    def required_keys(self) -> set[str]:
        """A `TypedDict` does not see `NotRequired` in a quoted annotation."""
        return {key for key in self.cls.__required_keys__ if self.fields[key].origin is not typing.NotRequired}

    def part(self, index: int) -> "Hint":
        return self.parts[index] if index < len(self.parts) else ANY

    def items(self, count: int) -> list["Hint"]:
        """The hints of a sequence of `count` items. A tuple's hint may have another number."""
        return self.parts if self.is_fixed else [self.part(0)] * count

    def entry(self, key: str) -> "Hint":
        return self.fields.get(key, ANY) if self.is_typed_dict else self.part(1)

    def admits(self, cls: type) -> bool:
        if self.is_typed_dict:
            return issubclass(cls, dict)
        try:
            return self.cls is not None and not self.is_any and issubclass(cls, self.cls)
        except TypeError:
            # A protocol cannot tell.
            return False

    def _reachable(self) -> Iterator["Hint"]:
        seen, waiting = {self}, collections.deque([self])
        while waiting and len(seen) < _PART_COUNT_MAX:
            yield (hint := waiting.popleft())
            found = [part for member in hint.members for part in member.parts if part not in seen]
            seen.update(found)
            waiting.extend(found)

    @functools.cached_property
    def rivals(self) -> list[str]:
        """The names of the user's classes that share a union with another."""
        unions = ([cls for cls in hint.classes if cls not in JSON_TYPES] for hint in self._reachable())
        return sorted({generic_origin(cls).__name__ for classes in unions if len(classes) > 1 for cls in classes})

    @functools.cached_property
    def records(self) -> list["Hint"]:
        return [member for hint in self._reachable() for member in hint.members if member.record]

    @functools.cached_property
    def derived(self) -> frozenset[str]:
        return frozenset(name for one in self.records if one.record for name in one.record.derived.values())

    @functools.cached_property
    def reorders_keys(self) -> bool:
        """Pydantic sorts the keys of a `TypedDict` by their declaration."""
        return any(member.is_typed_dict for hint in self._reachable() for member in hint.members)

    @functools.cached_property
    def has_labels(self) -> bool:
        members = [member for hint in self._reachable() for member in hint.members]
        classes = [cls for member in members for cls in (member.cls, *map(type, member.literals)) if cls]
        return any(issubclass(cls, Enum) or hasattr(cls, "_fields") for cls in classes)

    @functools.cached_property
    def has_decimals(self) -> bool:
        return any(Decimal in hint.classes for hint in self._reachable())

    @functools.cached_property
    def is_json(self) -> bool:
        """Whether it names only JSON's types, so that pydantic reads what fits it as that was written."""
        return all(one.is_any or one.cls in JSON_TYPES for hint in self._reachable() for one in hint.members)

    def schemas(self) -> Iterator[dict[str, Any]]:
        """The dictionaries within its schema of pydantic-core, but for those that describe serializers."""
        waiting, seen = [self.adapter.core_schema] if self.adapter else [], set()
        for part in waiting:
            if isinstance(part, dict | list | tuple) and id(part) not in seen:
                seen.add(id(part))
                waiting += [part[key] for key in part if key != "serialization"] if isinstance(part, dict) else part
                if isinstance(part, dict):
                    yield part

    @functools.cached_property
    def has_bare_fields(self) -> bool:
        """Whether an instance of this record is nothing but its fields, and these are written under their names in their standard forms."""
        if not (record := self.record) or record.is_table or record.is_root or record.has_initializer or record.has_unchecked_rules:
            return False
        if not record.is_pydantic:
            held = (inspect.getattr_static(self.cls, name, None) for name in record.fields)
            has_descriptor = any(inspect.isdatadescriptor(one) and not inspect.ismemberdescriptor(one) for one in held)
            return not has_descriptor and (record.is_struct or self.cls.__new__ is object.__new__)
        settings = {str(key) for part in self.schemas() for key in part if part[key]} - {"serialization_alias"}
        is_custom = any(key.startswith(("serializ", "ser_json", "json_encoders")) for key in settings)
        is_custom |= any(part.get("type") == "json" for part in self.schemas())
        has_own_state = record.is_model and self.cls.__setstate__.__module__ != "pydantic.main"
        return self.adapter is not None and not (is_custom or has_own_state or record.excluded or record.output_aliases)

    @functools.cached_property
    def may_expire(self) -> bool:
        """Whether its validation reads the clock, or runs the user's code, which may do so."""
        for part in self.schemas():
            module = getattr(function := part.get("function"), "__module__", None) or ""
            if callable(function) and not module.startswith("pydantic.") or any(map(part.get, ("now_op", "post_init", "custom_init"))):
                return True
        return False

    @functools.cached_property
    def may_normalize(self) -> bool:
        """Whether its validation may change a value that already has the right types."""
        schema = repr(self.adapter.core_schema) if self.reads_json else ""
        return bool(schema) and (self.may_expire or any(rule in schema for rule in ("to_lower", "to_upper", "strip_whitespace")))

    @functools.cached_property
    def adapter(self) -> Any:
        """Pydantic's `TypeAdapter`, if it can make one."""
        from pydantic import TypeAdapter

        try:
            adapter = TypeAdapter(self.source)
            adapter.rebuild()
            return adapter
        except Exception:  # noqa: BLE001
            return None

    @functools.cached_property
    def reads_json(self) -> bool:
        """Whether the adapter reads JSON rightly. It leaves the fields of SQLModel's tables as they are, and knows no attrs, msgspec or serializer."""
        members = [member for hint in self._reachable() for member in hint.bare_members]
        is_foreign = any(one.serializer or one.record and (one.record.is_table or one.record.is_attrs or one.record.is_struct) for one in members)
        return self.adapter is not None and not is_foreign

    @functools.cached_property
    def is_readable(self) -> bool:
        """Whether any value of this hint can come back."""
        return self._is_readable(set())

    def _is_readable(self, outer: set["Hint"]) -> bool:
        if self in outer or self.admits_any or self.literals:
            return True
        for member in self.bare_members:
            is_container = any(map(member.admits, (list, tuple, set, frozenset, dict, Iterator, *_COLLECTIONS)))
            is_scalar = member.cls and issubclass(member.cls, str | int | float | bytes | bytearray | None)
            is_known = is_container or is_scalar or member.is_named_tuple or member.record
            if member.serializer or member.record and member.record.is_pydantic:
                return True
            if is_known and all(part._is_readable(outer | {self}) for part in member.parts):
                return True
        return any(member.adapter and (member.record or not hasattr(member.cls, "model_config")) for member in self.members)


@functools.lru_cache(maxsize=CACHED_TYPE_COUNT_MAX)
def _cached(source: Any, _spelling: str) -> Hint:
    return Hint(source)


def hint_of(source: Any) -> Hint:
    try:
        # `A | B` equals `B | A`, but pydantic prefers the first member.
        return _cached(source, "" if isinstance(source, type) else repr(source))
    except TypeError:
        return Hint(source)


def forget_hints() -> None:
    _cached.cache_clear()


ANY = hint_of(Any)
