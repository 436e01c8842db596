"""Finds the code that breaks replays, for the test helpers and for the workers of `raftoral dev`. Other workers never get here."""

import contextlib
import dataclasses
import datetime
import enum
import inspect
import random
import socket
import sys
import traceback
from collections.abc import Iterator, Mapping
from types import FrameType, ModuleType
from typing import Any

import pydantic

from .._replay.internals import running_loop
from .._replay.operations import Step
from .._replay.run import Run

_CLOCK = "reads the clock, which has another time in a replay: use await ctx.now(), or a step"
_RANDOM = "draws a random value, which is another one in a replay: use ctx.uuid() or ctx.random(), or a step"
_SLEEP = "blocks its worker: use await ctx.sleep(...)"
_FILE = "opens a file, which a replay does again: move that code into a step"
_CALL = "does I/O, which a replay does again: move that code into a step"
# The functions of C by their owner and name.
_MISTAKES = {
    (owner, name): mistake
    for owners, names, mistake in [
        ("time", "time time_ns monotonic monotonic_ns perf_counter perf_counter_ns", _CLOCK),
        ("datetime", "now utcnow today", _CLOCK),
        ("random", "random getrandbits seed", _RANDOM),
        ("posix nt uuid", "urandom getrandom generate_time_safe", _RANDOM),
        ("time", "sleep", _SLEEP),
        ("io posix nt", "open", _FILE),
        ("socket", "connect connect_ex sendall sendto getaddrinfo gethostbyname", _CALL),
        ("posix nt posixsubprocess sqlite3", "system posix_spawn fork_exec connect", _CALL),
    ]
    for owner in owners.split()
    for name in names.split()
}
_NAMES = {name for _, name in _MISTAKES}
# These modules read a clock, draw or open on behalf of their caller. Other libraries do so for purposes of their own.
_PROXIES = (
    "uuid.", "random.", "secrets.", "pathlib.", "tempfile.", "shutil.", "gzip.", "codecs.", "pydantic.main.", "django.utils.timezone.",
    "django.utils.crypto.", "pendulum.", "arrow.", "ulid.", "shortuuid.", "uuid6.",
)  # fmt: skip
# Nothing counts that happens within imports, logs, debuggers and tracing, or while the SDK reads a value, whose draws it records.
_EXCUSED = (
    "importlib.", "_frozen_importlib.", "logging.", "structlog.", "loguru.", "warnings.", "bdb.", "pydevd.", "_pydevd_bundle.",
    "opentelemetry.", "sentry_sdk.", "ddtrace.", "agents.tracing.", "raftoral._wire.", "raftoral._agents.readings.",
)  # fmt: skip
# The generator behind the functions of the module `random`.
_SHARED_GENERATOR = getattr(random.random, "__self__", None)
_ATOMS = type(None), str, bytes, int, float, enum.Enum
# Data that is nested more deeply, or refers to itself, is not compared.
DEPTH_MAX = 50


def _is_users(variables: Mapping[str, Any], run: Run) -> bool:
    """Whether a module, given by its globals, is part of the user's program. That may itself be an installed package."""
    package = str(variables.get("__name__")).partition(".")[0]
    if package == "raftoral":
        return False
    is_library = package in sys.stdlib_module_names or "-packages" in str(variables.get("__file__"))
    return not is_library or package == str(getattr(getattr(run.function, "_body", None), "__module__", "")).partition(".")[0]


def _owner(function: Any, caller: FrameType) -> str:
    owner = function.__self__
    if isinstance(owner, ModuleType):
        return owner.__name__.lstrip("_")
    if isinstance(owner, random.Random):
        # A generator of its own with a given seed draws the same values in a replay.
        return "random" if owner is _SHARED_GENERATOR or function.__name__ == "seed" and caller.f_locals.get("a", 0) is None else ""
    if isinstance(owner, type) and issubclass(owner, datetime.date):
        return "datetime"
    return "socket" if isinstance(owner, socket.socket) else ""


class WatchedRun(Run):
    """It sees each call of its code's first execution as a profiler does. So it replaces nothing, and no import escapes it."""

    def settle(self) -> None:
        # A step could also reach the state through a global or a context variable.
        if self.holder:
            self.holder.is_exposed = True
        # Python has room for only one profiler.
        if self.is_replaying or self.is_evicted or not self.rules.checks_mistakes or sys.getprofile():
            return Run.settle(self)
        sys.setprofile(self.watch)
        try:
            Run.settle(self)
        finally:
            sys.setprofile(None)

    def watch(self, frame: FrameType, event: str, function: Any) -> None:
        if event != "c_call" or function.__name__ not in _NAMES or running_loop() is not self:
            return
        if (mistake := _MISTAKES.get((_owner(function, frame), function.__name__))) and (line := self.culprit(frame, mistake)):
            self.refuse(f"at {line}, the function {mistake}")

    def culprit(self, innermost: FrameType, mistake: str) -> str | None:
        """The user's line that has caused the call. A library's I/O counts, too."""
        line = None
        for frame, number in traceback.walk_stack(innermost):
            module = f"{frame.f_globals.get('__name__')}."
            if frame.f_code is WatchedRun.settle.__code__:
                break
            if module.startswith(_EXCUSED):
                return None
            if line or module.startswith(_PROXIES) or frame.f_code.co_filename == "<string>" and frame.f_code.co_name == "__init__":
                continue
            if _is_users(frame.f_globals, self):
                line = f"{frame.f_code.co_filename}:{number}"
            elif mistake is not _CALL:
                return None
        return line


class _NoData(Exception):
    """A record that holds a client is itself a client."""


def _content(value: object, depth: int = 0, is_in_record: bool = False) -> object:
    """A copy for comparisons. Other objects than containers, dataclasses and models count only by their identity.

    The `==` of such an object may raise. A tuple that begins with its address never calls that.
    """
    if depth > DEPTH_MAX:
        raise RecursionError
    if isinstance(value, _ATOMS):
        return value
    if isinstance(value, dict):
        return {key: _content(part, depth + 1, is_in_record) for key, part in value.items()}
    if isinstance(value, list | tuple):
        return [_content(part, depth + 1, is_in_record) for part in value]
    if isinstance(value, set | bytearray):
        return value.copy()
    if isinstance(value, pydantic.BaseModel):
        fields = {name: part for name, part in vars(value).items() if name in type(value).model_fields} | (value.model_extra or {})
    elif dataclasses.is_dataclass(value) and not isinstance(value, type):
        fields = {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}
    elif is_in_record and type(value).__eq__ is object.__eq__:
        raise _NoData
    else:
        return id(value), value
    try:
        return _content(fields, depth + 1, True)
    except _NoData:
        if is_in_record:
            raise
        return id(value), value


class Arguments:
    """The data that an attempt gets. A change of it holds while the run stays in memory, and vanishes in a replay."""

    def __init__(self, step: Step) -> None:
        self.step = step
        self.body, args, kwargs = step.call
        self.given = {str(index): value for index, value in enumerate(args, 1)} | kwargs
        # The steps of the agents' adapters get the working objects of their frameworks.
        is_users = not str(getattr(self.body, "__module__", "")).startswith("raftoral.")
        self.before = dict(self.contents()) if step.run.rules.checks_mistakes and is_users else {}

    def contents(self) -> Iterator[tuple[str, object]]:
        for name, value in self.given.items():
            # Another thread may change the size of a collection.
            with contextlib.suppress(RecursionError, RuntimeError):
                yield name, _content(value)

    def change(self) -> str | None:
        for name, content in self.contents() if self.before else ():
            # Within a list, NaN equals itself.
            if name in self.before and [self.before[name]] != [content]:
                code = getattr(inspect.unwrap(self.body), "__code__", None)
                place = f" at {code.co_filename}:{code.co_firstlineno}" if code else ""
                return (
                    f"the argument {name} of the step {self.step.name}{place} has changed while the step ran, which no replay repeats: "
                    "let the step return the new value, or give it a copy. Then run 'raftoral step retry'"
                )
        return None
