"""The options and values that both adapters share."""

import dataclasses
from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Any, TypedDict

from .._replay.options import CallOptions


@dataclasses.dataclass(frozen=True)
class ToolCall:
    """A valid call that needs approval. Unlike the model's id for it, `id` stands for no other call, run or arguments.

    `arguments` are the recorded values that the tool gets, with their defaults, by the names of its parameters and in JSON's types.
    """

    id: str
    name: str
    arguments: dict[str, Any]


class AgentOptions(TypedDict, total=False):
    """See docs/functions/agents.md for the meaning and the default of each option."""

    name: str
    approve: Callable[[ToolCall], Awaitable[bool]]
    stream: bool
    model_options: CallOptions
    tool_options: Mapping[str, CallOptions]
    in_function: Collection[str]
