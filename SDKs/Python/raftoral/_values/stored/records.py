"""One view of the classes that have named fields: dataclasses, and those of pydantic, SQLModel, attrs and msgspec."""

import dataclasses
import functools
import pathlib
import sys
import types
import typing
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Annotated, Any, NamedTuple

from .serializers import serializer_of

MISSING: Any = dataclasses.MISSING
# The classes, and the type hints, whose analysis is kept.
CACHED_TYPE_COUNT_MAX = 1_000


class Unresolved:
    """The hint of a field whose annotation cannot be evaluated. Only the validator of its class can read that field."""


class Field(NamedTuple):
    hint: Any
    default: Any
    factory: Callable[..., Any] | None
    aliases: tuple[str, ...] = ()
    is_excluded: bool = False
    # An alias under which pydantic writes the field, but does not read it.
    output_alias: str | None = None

    @property
    def is_required(self) -> bool:
        return self.default is MISSING and self.factory is None


def _pydantic_field(info: Any, hint: Any) -> Field:
    choices = getattr(info.validation_alias, "choices", [info.validation_alias])
    aliases = [info.serialization_alias, *(getattr(choice, "path", [choice])[0] for choice in choices)]
    if extras := [*info.metadata, *filter(None, [info.discriminator])]:
        hint = Annotated[hint, *extras]
    default = MISSING if info.is_required() or info.default_factory else info.default
    output_alias = None if aliases[0] in aliases[1:] else aliases[0]
    return Field(hint, default, info.default_factory, tuple(filter(None, aliases)), bool(info.exclude), output_alias)


def _other_field(hint: Any, default: Any, factory: Any, alias: str) -> Field:
    is_absent = any(default is getattr(sys.modules.get(module), name, MISSING) for module, name in (("attr", "NOTHING"), ("msgspec", "NODEFAULT")))
    return Field(hint, MISSING if is_absent else default, factory if callable(factory) else None, (alias,))


def class_hints(cls: type) -> dict[str, Any]:
    names = {one.__name__: one for one in (cls, *getattr(cls, "__type_params__", ()))}
    try:
        return typing.get_type_hints(cls, localns=names, include_extras=True)
    except (NameError, AttributeError, TypeError):
        return {}


def _has_reference(hint: Any) -> bool:
    parts = () if typing.get_origin(hint) is typing.Literal else typing.get_args(hint)
    return isinstance(hint, str | typing.ForwardRef) or any(map(_has_reference, parts))


def _module_name(cls: type) -> str:
    """The main program has the name under which another process imports it."""
    if cls.__module__ not in ("__main__", "__mp_main__"):
        return cls.__module__
    module = sys.modules[cls.__module__]
    return module.__spec__.name if module.__spec__ else pathlib.Path(getattr(module, "__file__", None) or "__main__").stem


def generic_origin(cls: type) -> type:
    """`Page` for pydantic's `Page[Item]`, which is a class of its own."""
    return getattr(cls, "__pydantic_generic_metadata__", {}).get("origin") or cls


@functools.lru_cache(maxsize=CACHED_TYPE_COUNT_MAX)
def lineage(cls: type) -> tuple[str, ...]:
    """The names of a class and of its bases. They are only compared with the classes of a hint, and never imported."""
    bases = [base for base in cls.__mro__[1:] if base.__module__ not in ("builtins", "typing", "abc", "enum", "pydantic.main")]
    return tuple(dict.fromkeys(f"{_module_name(one)}:{one.__qualname__}" for one in map(generic_origin, (cls, *bases))))


@functools.lru_cache(maxsize=CACHED_TYPE_COUNT_MAX)
def slots_of(cls: type) -> dict[str, Any]:
    """The descriptors of the slots by name, without those in which libraries keep their caches and bookkeeping."""
    # Attrs gives a class `__getattr__` when it turns cached properties into slots. Any other slot of that class is a field.
    bases = [vars(base) for base in cls.__mro__ if "__slots__" in vars(base) and not vars(base).keys() >= {"__attrs_attrs__", "__getattr__"}]
    slots = {name: one for base in reversed(bases) for name, one in base.items() if isinstance(one, types.MemberDescriptorType)}
    return {name: one for name, one in slots.items() if not name.startswith(("__", "_attrs_"))}


def short_name(name: str) -> str:
    return name.replace(":", ".").rpartition(".")[2]


class Record:
    def __init__(self, cls: Any) -> None:
        self.cls = cls
        self.is_attrs, self.is_struct = hasattr(cls, "__attrs_attrs__"), hasattr(cls, "__struct_fields__")
        self.is_model = not (dataclasses.is_dataclass(cls) or self.is_attrs or self.is_struct)
        # Its instances were validated when they were made.
        self.is_pydantic = self.is_model or "__pydantic_fields__" in vars(cls)
        if self.is_model and not cls.__pydantic_complete__:
            cls.model_rebuild(raise_errors=False, _parent_namespace_depth=0)
        config = cls.model_config if self.is_model else {}
        self.is_table = bool(config.get("table"))
        self.allows_extras = config.get("extra") == "allow"
        self.is_root = self.is_model and cls.__pydantic_root_model__
        # It has rules that only a read enforces.
        self.has_unchecked_rules = not self.is_pydantic and hasattr(cls, "__pydantic_config__")
        self.fields = self._fields()
        self.excluded = [name for name, field in self.fields.items() if field.is_excluded]
        self.output_aliases = {name: field.output_alias for name, field in self.fields.items() if field.output_alias}
        self.name_of = {alias: name for name, field in self.fields.items() for alias in field.aliases}
        self.name_of.update((name, name) for name in self.fields)
        # Its own code may derive state beside the fields.
        self.initializer = getattr(cls, "__attrs_post_init__" if self.is_attrs else "__post_init__", None)
        self.has_initializer = self.initializer is not None or (
            self.is_model and not self.is_table and bool(cls.__pydantic_post_init__ or cls.__pydantic_custom_init__)
        )

    def _fields(self) -> dict[str, Field]:
        if self.is_pydantic:
            return {name: _pydantic_field(info, info.annotation) for name, info in self.cls.__pydantic_fields__.items()}
        hints, fields = class_hints(self.cls), {}
        if self.is_struct:
            declared = sys.modules["msgspec"].structs.fields(self.cls)
            return {one.name: _other_field(hints.get(one.name, Any), one.default, one.default_factory, one.encode_name) for one in declared}
        if self.is_attrs:
            for one in self.cls.__attrs_attrs__:
                hint = hints.get(one.name, Unresolved if _has_reference(one.type) else one.type or Any)
                # A default that derives from other fields counts as none.
                factory = MISSING if getattr(one.default, "takes_self", True) else one.default.factory
                fields[one.name] = _other_field(hint, MISSING if hasattr(one.default, "factory") else one.default, factory, one.alias)
            return fields
        for field in dataclasses.fields(self.cls):
            hint = hints.get(field.name, Unresolved if _has_reference(field.type) else field.type)
            if hasattr(field.default, "validation_alias"):
                self.has_unchecked_rules = True
                fields[field.name] = _pydantic_field(field.default, hint)
            else:
                factory = field.default_factory
                fields[field.name] = Field(hint, field.default, factory if callable(factory) else None)
        return fields

    @functools.cached_property
    def derived(self) -> dict[str, str]:
        """The properties, which code reads as it reads fields, with their qualified names."""
        bases = [base for base in self.cls.__mro__ if base.__module__.partition(".")[0] not in ("pydantic", "sqlmodel")]
        names = {name for base in bases for name, one in vars(base).items() if isinstance(one, property | functools.cached_property)}
        return {name: self.qualified(name) for name in names - self.fields.keys() if name[0] != "_"}

    @functools.cached_property
    def spare_slots(self) -> list[str]:
        """The slots that are no fields."""
        return [name for name in slots_of(self.cls) if name not in self.fields]

    @functools.cached_property
    def whole_validators(self) -> list[Any]:
        """Pydantic's model validators that get an instance."""
        declared = getattr(getattr(self.cls, "__pydantic_decorators__", None), "model_validators", {})
        return [one for one in declared.values() if one.info.mode != "before"]

    @functools.cached_property
    def may_derive_private(self) -> bool:
        """Whether an instance that is made without validation may lack private state."""
        if self.is_table or not getattr(self.cls, "__private_attributes__", None):
            return False
        return bool(self.cls.__pydantic_custom_init__ or self.whole_validators)

    @functools.cached_property
    def state_setters(self) -> list[Callable[[Any, Any], None]]:
        names = "__dict__", "__pydantic_fields_set__", "__pydantic_extra__", "__pydantic_private__"
        return [vars(sys.modules["pydantic.main"].BaseModel)[name].__set__ for name in names]

    def qualified(self, name: str) -> str:
        return f"{generic_origin(self.cls).__name__}.{name}"

    def private(self, value: Any) -> dict[str, Any]:
        """The mapping in which an instance keeps its state beside the fields. That of a dataclass has the fields, too."""
        return getattr(value, "__pydantic_private__" if self.is_model else "__dict__", None) or {}

    def extras(self, value: Any) -> dict[str, Any]:
        return self.allows_extras and value.__pydantic_extra__ or {}

    def unstored_names(self, state: dict[str, Any]) -> list[str]:
        """The excluded fields and private attributes."""
        return [*self.excluded, *(name for name in state.keys() - self.fields.keys() if name[:1] == "_" or not self.is_model)]

    def given_names(self, value: Any) -> set[str]:
        """The fields that `exclude_unset` keeps. A row from a database may not know them."""
        given: set[str] | None = getattr(value, "__pydantic_fields_set__", None)
        return set() if given is None else given

    def assign(self, value: Any, name: str, item: object) -> None:
        """Sets a field without validation, also of a frozen instance."""
        if name not in self.fields:
            value.__pydantic_extra__[name] = item
        elif self.is_model and not self.is_table:
            vars(value)[name] = item
        elif self.is_struct:
            sys.modules["msgspec"].structs.force_setattr(value, name, item)
        else:
            object.__setattr__(value, name, item)

    def construct(self, items: dict[str, Any]) -> Any:
        """Makes an instance without validation."""
        if self.is_table or self.is_struct:
            value = self.cls(**items)
        elif not self.is_model:
            value = object.__new__(self.cls)
            if hasattr(self.cls, "_attrs_cached_hash"):
                object.__setattr__(value, "_attrs_cached_hash", None)
            for name in self.fields.keys() - items.keys():
                field = self.fields[name]
                self.assign(value, name, field.factory() if field.factory else field.default)
        elif self.has_initializer or self.is_root or items.keys() != self.fields.keys():
            value = self.cls.model_construct(**items)
        else:
            value = object.__new__(self.cls)
            state = {"__dict__": items, "__pydantic_fields_set__": set(items), "__pydantic_private__": None}
            value.__setstate__({**state, "__pydantic_extra__": {} if self.allows_extras else None})
            return value
        for name, item in items.items():
            self.assign(value, name, item)
        return value


@functools.lru_cache(maxsize=CACHED_TYPE_COUNT_MAX)
def _record_of(cls: type) -> Record | None:
    # `BaseModel` itself has no instances.
    is_model = hasattr(cls, "model_config") and "__pydantic_fields__" in vars(cls)
    # A class with a schema for pydantic is stored as that says.
    is_other = (hasattr(cls, "__attrs_attrs__") or hasattr(cls, "__struct_fields__")) and not hasattr(cls, "__get_pydantic_core_schema__")
    return Record(cls) if (is_model or is_other or dataclasses.is_dataclass(cls)) and not serializer_of(cls) else None


record_of: Callable[[type], Record | None] = _record_of
forget_records = _record_of.cache_clear


def parts_of(value: Any) -> list[Any]:
    """The items of a collection, or the fields of a record."""
    if isinstance(value, Mapping | Sequence | set | frozenset):
        return [] if isinstance(value, str | bytes | bytearray) else list(value.values() if isinstance(value, Mapping) else value)
    if not (record := record_of(type(value))):
        return []
    # An expired row would query its database.
    items = map(vars(value).get, record.fields) if record.is_table else (getattr(value, name, None) for name in record.fields)
    return [*items, *record.extras(value).values()]


def within(value: object) -> Iterator[Any]:
    """A value and all its parts, each once, without strings and numbers."""
    waiting, seen = [value], dict[int, object]()
    while waiting:
        if type(item := waiting.pop()) not in (str, int, float) and id(item) not in seen:
            yield seen.setdefault(id(item), item)
            waiting += parts_of(item)
