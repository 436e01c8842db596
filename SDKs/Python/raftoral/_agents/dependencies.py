"""Keeps a step from changing an agent's deps or context. A replay skips the step, so it would lack the change."""

import copy
import dataclasses
from collections import deque
from datetime import date, time, timedelta
from enum import Enum
from numbers import Number
from types import NoneType, SimpleNamespace
from typing import Any
from uuid import UUID

from pydantic import BaseModel

_SCALARS = (NoneType, str, bytes, Number, Enum, date, time, timedelta, UUID)
_ABSENT = object()


def _attributes(value: Any) -> dict[str, Any]:
    names = [one.name for one in dataclasses.fields(value)] if dataclasses.is_dataclass(value) else []
    return {name: getattr(value, name, None) for name in (*names, *getattr(value, "__dict__", ())) if not name.startswith("_")}


def _members(value: Any) -> dict[Any, Any] | None:
    """None for what is not data, such as a client or an agent."""
    if isinstance(value, dict):
        return dict(value)
    if isinstance(value, list | deque | tuple):
        return dict(enumerate(value))
    if isinstance(value, set):
        return dict.fromkeys(value)
    is_record = isinstance(value, BaseModel | SimpleNamespace) or dataclasses.is_dataclass(type(value))
    return _attributes(value) if is_record and not type(value).__module__.startswith(("pydantic_ai.", "agents.")) else None


def _is_data(value: object) -> bool:
    return isinstance(value, _SCALARS) or _members(value) is not None


def _is_same(former: object, now: object) -> bool:
    if former is now or isinstance(former, _SCALARS) and type(former) is type(now) and former == now:
        return True
    # A client that is opened on its first use is no state of the agent.
    return now is not _ABSENT and not _is_data(now) and (former is None or not _is_data(former))


class Dependencies:
    """`value` has copies of the original's data, and shares all other objects with it."""

    def __init__(self, original: Any) -> None:
        self.copies: dict[int, Any] = {}
        self.watched: list[tuple[str, Any, dict[Any, Any]]] = []
        # An ordinary class may hold the state. One that can be closed or entered is a client, whose copy would be broken.
        is_client = any(hasattr(original, name) for name in ("close", "aclose", "dispose", "__enter__", "__aenter__", "__name__"))
        members = _members(original)
        if members is None and not is_client and not _is_data(original):
            members = _attributes(original) or None
        self.value = self.copied(original, members, type(original).__name__)

    def copied(self, value: Any, members: dict[Any, Any] | None, path: str) -> Any:
        if members is None or id(value) in self.copies:
            return self.copies.get(id(value), value)
        if isinstance(value, tuple):
            parts = [self.copied(one, _members(one), f"{path}[…]") for one in value]
            return value if all(one is part for one, part in zip(value, parts)) else tuple.__new__(type(value), parts)
        made = self.copies[id(value)] = copy.copy(value)
        has_items = isinstance(value, dict | list | deque | set)
        for name, member in members.items():
            members[name] = self.copied(member, _members(member), f"{path}[…]" if has_items else f"{path}.{name}")
            if members[name] is not member:
                made.__setitem__(name, members[name]) if has_items else object.__setattr__(made, name, members[name])
        self.watched.append((path, made, members))
        return made

    def change(self) -> str | None:
        """The path of something that has changed in `value`. It names no keys, because they may be secret."""
        for path, made, former in self.watched:
            has_items = isinstance(made, dict | list | deque | set)
            now = (_members(made) or {}) if has_items else _attributes(made)
            if has_items and len(now) != len(former):
                return path
            for name in former | now:
                is_cache = not has_items and name not in former and hasattr(getattr(type(made), name, None), "__get__")
                if not is_cache and not _is_same(former.get(name, _ABSENT), now.get(name, _ABSENT)):
                    return path if has_items else f"{path}.{name}"
        return None
