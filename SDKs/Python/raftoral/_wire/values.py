"""Values as Temporal's payloads: `json/plain`, `binary/plain` and `binary/null`. Pydantic converts all but JSON's own types."""

import functools
import importlib.util
import inspect
import json
import types
import typing
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any

from .._errors import Unstorable, UsageError
from .messages import Message, Payloads

HAS_PYDANTIC = importlib.util.find_spec("pydantic") is not None
_JSON_LABEL = Payloads(payloads=[{"metadata": {"encoding": b"json/plain"}}]).payloads[0].SerializeToString()
_JSON_TYPES = {int, float, str, bool, list, dict, type(None)}


def _jsonable(value: object) -> object:
    if not HAS_PYDANTIC:
        raise TypeError(f"{type(value).__name__} is no type of JSON, and pydantic is not installed")
    from pydantic_core import to_jsonable_python

    # An alias may hold for only one direction, whereas a name holds for both.
    converted = to_jsonable_python(value, by_alias=False, round_trip=True)
    if "'**********'" in repr(converted) and "Secret" in repr(value):
        raise ValueError("pydantic would replace its secret by asterisks; read secrets within the step that needs them")
    return converted


_to_json = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False, allow_nan=False, default=_jsonable).encode


def to_json(value: object) -> bytes:
    try:
        try:
            text = _to_json(value)
        except TypeError:
            # `default` is not asked about the keys of a dictionary.
            text = _to_json(_jsonable(value))
        # A lone surrogate becomes the escape that JSON has for it.
        return text.encode(errors="backslashreplace")
    except Exception as error:
        raise Unstorable(
            f"a value of the type {type(value).__name__} cannot be stored: {error}. Use JSON's types, bytes, or what pydantic converts"
        ) from error


def put(value: object, payload: Message) -> None:
    if value is None:
        payload.metadata["encoding"] = b"binary/null"
    elif isinstance(value, bytes):
        payload.metadata["encoding"] = b"binary/plain"
        payload.data = value
    else:
        payload.MergeFromString(_JSON_LABEL)
        payload.data = to_json(value)


def pack(*values: object) -> Message:
    packed = Payloads()
    for value in values:
        put(value, packed.payloads.add())
    return packed


def check_size(message: Message, what: str, byte_count_max: int) -> None:
    if (size := message.ByteSize()) > byte_count_max:
        raise Unstorable(f"{what} has {size} bytes, and may have {byte_count_max}: store it elsewhere, and pass its address")


def _is_of_json(hint: Any) -> bool:
    if (origin := typing.get_origin(hint)) is None:
        return hint in _JSON_TYPES or hint is Any
    parts = typing.get_args(hint)
    if origin is dict and parts and parts[0] not in (str, Any):
        return False
    return origin is typing.Literal or origin in (list, dict, types.UnionType, typing.Union) and all(map(_is_of_json, parts))


@functools.lru_cache(maxsize=1_000)
def _reader(hint: Any) -> Callable[[bytes], Any]:
    if HAS_PYDANTIC:
        from pydantic import TypeAdapter

        if "by_name" not in inspect.signature(TypeAdapter.validate_json).parameters:
            raise UsageError("stored values need pydantic 2.11 or later: upgrade it")
        return functools.partial(TypeAdapter(hint).validate_json, by_name=True)
    if _is_of_json(hint):
        return json.loads
    raise UsageError(f"only pydantic can read a stored value as {hint}: install it")


def take(payload: Message, hint: Any = Any) -> Any:
    encoding = payload.metadata.get("encoding", b"")
    if encoding == b"binary/null":
        return None
    if encoding == b"binary/plain":
        return payload.data
    if not encoding.startswith(b"json/"):
        raise UsageError(f"a value has the encoding {encoding!r}: connect with the codec that wrote it")
    if hint is Any or type(hint) is type and hint in _JSON_TYPES:
        value = json.loads(payload.data.decode())
        if hint is Any or type(value) is hint or hint is type(None):
            return value
        if not HAS_PYDANTIC and (hint, type(value)) != (float, int):
            raise ValueError(f"a stored value is of the type {type(value).__name__}, but its type hint says {hint.__name__}")
    return _reader(hint)(payload.data)


def unpack(packed: Message, hint: Any = Any) -> Any:
    payloads = packed.payloads
    return take(payloads[0], hint) if payloads else None


def step_result(step_id: str, packed: Message, hint: Any) -> Any:
    """The error of a result that does not fit keeps its type for the code, and names the step for the diagnosis."""
    try:
        return unpack(packed, hint)
    except ValueError as error:
        vars(error)["_unfit_step_id"] = step_id
        raise


def unwrapped(function: Any) -> Any:
    """The function behind a partial one, a method or a callable object."""
    while isinstance(function, functools.partial):
        function = function.func
    return (
        getattr(function, "__func__", function)
        if inspect.isroutine(function) or inspect.isclass(function)
        else type(function).__call__
    )


def _resolved(hint: Any, function: Any) -> Any:
    """Evaluates one hint alone, because the others may name what only a type checker imports."""
    if hint is inspect.Parameter.empty:
        return Any
    holder = types.SimpleNamespace(__annotations__={"hint": hint})
    names = {one.__name__: one for one in getattr(function, "__type_params__", ())}
    try:
        return typing.get_type_hints(holder, getattr(inspect.unwrap(function), "__globals__", {}), names, include_extras=True)[
            "hint"
        ]
    except NameError as error:
        raise UsageError(
            f"a type hint of {function.__qualname__} is needed at run time, but {error}: import it in its module"
        ) from None


def result_hint(function: Any) -> Any:
    function = function if type(function) is types.FunctionType else unwrapped(function)
    hint = function if inspect.isclass(function) else getattr(function, "__annotations__", {}).get("return", Any)
    if not isinstance(hint, type):
        hint = _resolved(hint, function)
        if typing.get_origin(hint) in (Awaitable, Coroutine):
            return typing.get_args(hint)[-1]
    return hint


class Parameters:
    """Arguments travel by position, as those of Temporal's SDKs do."""

    def __init__(self, function: Callable[..., Any], skipped: int = 0) -> None:
        self.function = unwrapped(function)
        self.all = list(inspect.signature(function).parameters.values())[skipped:]
        self.signature = inspect.Signature(self.all)

    @functools.cached_property
    def hints(self) -> list[Any]:
        return [_resolved(one.annotation, self.function) for one in self.all]

    def pack(self, args: Sequence[object], kwargs: dict[str, object]) -> Message:
        if not kwargs and len(args) == len(self.all):
            return pack(*args)
        bound = self.signature.bind(*args, **kwargs)
        bound.apply_defaults()
        return pack(*bound.args)

    def unpack(self, packed: Message) -> list[Any]:
        payloads, hints = packed.payloads, self.hints
        if len(payloads) != len(hints):
            self.signature.bind(*payloads)
        return [take(payload, hints[min(index, len(hints) - 1)]) for index, payload in enumerate(payloads)]
