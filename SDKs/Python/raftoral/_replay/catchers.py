"""Finds out whether a function may tell the user's subclasses of `Failed` apart.

An `except` clause calls no hook, so only the code can show that. To match a class, code must refer to it. So any reference counts
that the function can reach, except the one in `raise Declined(...)`. In doubt, the answer is yes.
"""

import contextlib
import dis
import functools
import gc
import itertools
import sys
from collections.abc import Iterator
from types import CellType, CodeType, FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any

from .._errors import Failed
from .._wire.stored.annotations import annotations

# The objects that one search visits. A function that reaches more may catch anything.
OBJECT_COUNT_MAX = 200_000
_NEUTRAL_PACKAGES = sys.stdlib_module_names | {"raftoral"}
# Any other object of the standard library, such as a logger, leads to the whole process.
_HOLDERS = (
    tuple, list, set, frozenset, dict, CellType, MethodType, SimpleNamespace, staticmethod, classmethod, property,
    functools.partial, type(functools.cache(len)), contextlib.suppress, type(int | str),
)  # fmt: skip


def is_neutral(module: object) -> bool:
    """Whether the module knows none of the user's classes."""
    return str(module).partition(".")[0] in _NEUTRAL_PACKAGES


def _codes(code: CodeType) -> Iterator[CodeType]:
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _codes(constant)


def _unraised_names(code: CodeType) -> Iterator[str]:
    located = [(one, one.positions or dis.Positions()) for one in dis.get_instructions(code)]
    raised = {(at.lineno, at.col_offset + len("raise ")) for one, at in located if one.opname == "RAISE_VARARGS" and at.col_offset}
    for (one, at), (following, _) in itertools.pairwise(located):
        # A local import with `as` hides the class under another name.
        if one.opname == "IMPORT_FROM" and following.argval != one.argval:
            yield one.argval
        if "LOAD_" in one.opname and one.opname != "LOAD_CONST" and (at.lineno, at.col_offset) not in raised:
            yield from one.argval if isinstance(one.argval, tuple) else [one.argval]


def _bindings(function: FunctionType, names: set[str]) -> list[tuple[str, Any]]:
    """What the names mean in the function, or as attributes of the modules that it uses or imports."""
    found = [(name, scope[name]) for scope in (function.__globals__, sys.modules) for name in names if name in scope]
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        found += [(name, content) for content in gc.get_referents(cell)]
    modules = set()
    for _, value in found:
        if type(value) is ModuleType and value not in modules and not is_neutral(vars(value).get("__name__")):
            modules.add(value)
            found.extend((name, vars(value)[name]) for name in names if name in vars(value))
    return found


@functools.lru_cache(maxsize=1_000)
def _reaches(root: object, classes: frozenset[type], titles: frozenset[str]) -> bool:
    """It asks `type`, because `isinstance` would evaluate a lazy proxy."""
    pending: list[Any] = [root]
    seen, wanted = {}, set(map(id, classes))
    while pending:
        if id(one := pending.pop()) in seen or not gc.is_tracked(one):
            continue
        seen[id(one)] = one
        if id(one) in wanted or len(seen) > OBJECT_COUNT_MAX:
            return True
        if type(one) is FunctionType and is_neutral(one.__globals__.get("__name__")):
            pending.append(one.__closure__)
        elif type(one) is FunctionType:
            codes = list(_codes(one.__code__))
            bindings = _bindings(one, names := {name for code in codes for name in code.co_names})
            aliases = names & titles | {name for name, value in bindings if id(value) in wanted}
            if aliases and any(name in aliases for code in codes for name in _unraised_names(code)):
                return True
            pending += [value for _, value in bindings if id(value) not in wanted]
            pending += [one.__defaults__, one.__kwdefaults__, annotations(one)]
        elif issubclass(type(one), type):
            pending += [] if is_neutral(vars(one).get("__module__")) else [*vars(one).values(), *one.__bases__]
        elif issubclass(type(one), _HOLDERS) or not is_neutral(type(one).__module__):
            pending += gc.get_referents(one)
    return False


def may_tell_apart(body: object, recorded_names: list[str]) -> bool:
    """Any subclass of `Failed`, or any of its bases, may be a recorded class under a new name."""
    family: list[type] = [Failed]
    for kind in family:
        family.extend(type.__subclasses__(kind))
    bases = {base for kind in family for base in kind.__mro__ if issubclass(base, BaseException)}
    classes = frozenset(base for base in bases if not is_neutral(base.__module__))
    return _reaches(body, classes, frozenset([*recorded_names, *(kind.__name__ for kind in classes)]))
