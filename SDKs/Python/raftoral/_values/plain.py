"""Values as Temporal's payloads: `json/plain`, `binary/plain` and `binary/null`.

This is all of history format 1, and serves the SDK's own values. Pydantic converts all but JSON's own types.
"""

import functools
import inspect
import json
import types
import typing
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any

import pydantic_core

from .._errors import Unstorable, UsageError
from .._wire import schema as pb
from .._wire.names import REFERENCE_ENCODING
from .stored.annotations import annotations, resolved, signature, unwrapped
from .stored.records import within

# Marks None or bytes that answer a paused step. Unlike those that its body returns, they must fit its type hint.
ANSWER_NOTE = b'"answer":true'
# The encoding of a last payload, which names the keyword arguments before it. No value has it, and no codec changes it.
KEYWORDS_ENCODING = b"raftoral/keywords"
_JSON_LABEL = pb.Payload(metadata={"encoding": b"json/plain"}).SerializeToString()
JSON_TYPES = {int, float, str, bool, list, dict, type(None)}
JSON_REMEDY = "Convert it to a JSON type, a dataclass or a pydantic model, or give its class a serializer"
CODEC_REMEDY = "pass the codec that wrote it as the option `codec` of connect or serve"


def jsonable(value: object) -> Any:
    # An alias may hold for only one direction, whereas a name holds for both.
    converted = pydantic_core.to_jsonable_python(value, by_alias=False, round_trip=True)
    check_secret(value, converted)
    return converted


def check_secret(value: object, converted: object) -> None:
    """A serializer of its field may have revealed a secret, and then its mask is absent."""
    for part in within(value):
        if hasattr(type(part), "get_secret_value") and (mask := pydantic_core.to_jsonable_python(part)) and repr(mask) in repr(converted):
            raise ValueError("pydantic would replace its secret by asterisks; read secrets within the step that needs them")


_to_json = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False, allow_nan=False, default=jsonable).encode


def from_json(data: bytes) -> Any:
    try:
        return pydantic_core.from_json(data, cache_strings="keys")
    except ValueError:
        # Pydantic reads neither lone surrogates nor more than 200 levels.
        return json.loads(data.decode())


def to_json(value: object) -> bytes:
    try:
        # For all but a string, `json` first builds an encoder.
        if type(value) is int:
            return b"%d" % value
        if type(value) is str:
            try:
                return pydantic_core.to_json(value)
            except ValueError:
                pass
        try:
            text = _to_json(value)
        except TypeError:
            # `default` is not asked about the keys of a dictionary.
            text = _to_json(jsonable(value))
        # A lone surrogate becomes the escape that JSON has for it.
        return text.encode(errors="backslashreplace")
    except Exception as error:
        raise Unstorable(f"a value of the type {type(value).__name__} cannot be stored: {error}. {JSON_REMEDY}") from error


def put(value: object, payload: pb.Payload) -> None:
    if value is None:
        payload.metadata["encoding"] = b"binary/null"
    elif isinstance(value, bytes):
        payload.metadata["encoding"] = b"binary/plain"
        payload.data = value
    else:
        put_json(to_json(value), payload)


def put_json(data: bytes, payload: pb.Payload) -> None:
    payload.MergeFromString(_JSON_LABEL)
    payload.data = data


def pack(*values: object) -> pb.Payloads:
    packed = pb.Payloads()
    for value in values:
        put(value, packed.payloads.add())
    return packed


@functools.lru_cache(maxsize=1_000)
def _reader(hint: Any) -> Callable[[bytes], Any]:
    from pydantic import TypeAdapter

    return functools.partial(TypeAdapter(hint).validate_json, by_name=True)


def take(payload: pb.Payload, hint: Any = Any) -> Any:
    encoding = payload.metadata.get("encoding", b"")
    if encoding == b"binary/null":
        return None
    if encoding == b"binary/plain":
        return payload.data
    if not encoding.startswith(b"json/"):
        if encoding == REFERENCE_ENCODING.encode():
            raise UsageError(
                "cannot fetch a large value: check that this process has the same store (the option `store`) as the one that "
                f"wrote the value, and can read from it. The value's reference is {payload.data[:200].decode(errors='replace')}"
            )
        raise UsageError(f"cannot decode a value with the encoding {encoding.decode(errors='replace')!r}: {CODEC_REMEDY}")
    if hint is Any or type(hint) is type and hint in JSON_TYPES:
        value = from_json(payload.data)
        if hint is Any or type(value) is hint or hint is type(None):
            return value
    return _reader(hint)(payload.data)


def unpack(packed: pb.Payloads, hint: Any = Any) -> Any:
    payloads = packed.payloads
    return take(payloads[0], hint) if payloads else None


def result_hint(function: Any) -> Any:
    function = function if type(function) is types.FunctionType else unwrapped(function)
    hint = function if inspect.isclass(function) else annotations(function).get("return", Any)
    if not isinstance(hint, type):
        hint = resolved(hint, function)
        if typing.get_origin(hint) in (Awaitable, Coroutine):
            return typing.get_args(hint)[-1]
    return hint


class Parameters:
    """Arguments travel by position, as those of Temporal's SDKs do. Only keyword-only ones, and those after an omitted one, have names."""

    def __init__(self, function: Callable[..., Any], skipped: int = 0) -> None:
        self.function = unwrapped(function)
        parameters = list(signature(function).parameters.values())[skipped:]
        self.signature = inspect.Signature(parameters)
        self.positional = [one for one in parameters if one.kind < one.KEYWORD_ONLY]
        self.keywords = [one.name for one in parameters if one.kind is one.KEYWORD_ONLY]
        self.has_names = len(self.positional) < len(parameters)
        self.optional = [one for one in parameters if one.default is not one.empty]

    @functools.cached_property
    def hints(self) -> list[Any]:
        return [resolved(one.annotation, self.function) for one in self.positional]

    def hint(self, index: int) -> Any:
        return self.hints[min(index, len(self.positional) - 1)]

    def hint_by_name(self, name: str) -> Any:
        """Any name that no parameter takes goes to `**rest`, which is the last one."""
        parameters = self.signature.parameters
        if not (found := parameters.get(name)) or found.kind not in (found.POSITIONAL_OR_KEYWORD, found.KEYWORD_ONLY):
            found = list(parameters.values())[-1]
        return resolved(found.annotation, self.function)

    def declares(self, index: int) -> bool:
        """A bare `*arguments`, which stands for the parameters of a remote function, says nothing about the reader."""
        parameter = self.positional[min(index, len(self.positional) - 1)]
        return parameter.kind is not parameter.VAR_POSITIONAL or parameter.annotation is not parameter.empty

    def split(self, args: Sequence[object], kwargs: dict[str, Any], adds_defaults: bool = False) -> tuple[Sequence[object], dict[str, Any]]:
        """The arguments as they travel. Declared names are sorted, so that another order of the parameters changes no input or key."""
        if not kwargs and not self.has_names and len(args) == len(self.positional):
            return args, kwargs
        bound = self.signature.bind(*args, **kwargs)
        if adds_defaults:
            bound.apply_defaults()
        return bound.args, dict.fromkeys(sorted(bound.kwargs.keys() & self.keywords)) | bound.kwargs
