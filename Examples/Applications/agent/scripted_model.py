"""Stands in for a language model: it looks up the orders whose numbers the question has, refunds them, and reports."""

import asyncio
import json
import re
from collections.abc import AsyncIterator
from typing import Any

from pydantic_ai.messages import ModelMessage, ToolReturnPart, UserPromptPart
from pydantic_ai.models.function import AgentInfo, DeltaToolCall, DeltaToolCalls, FunctionModel

ORDER_COUNT_MAX = 10


def plan(message: ModelMessage) -> tuple[str, str, list[Any]]:
    """What to say, which tool to call, and the arguments of each call."""
    question = " ".join(str(part.content) for part in message.parts if isinstance(part, UserPromptPart))
    results: list[Any] = [part.content for part in message.parts if isinstance(part, ToolReturnPart)]
    if numbers := re.findall(r"\d{1,9}", question)[:ORDER_COUNT_MAX]:
        return "Let me look that up.", "look_up", [{"order": int(number)} for number in numbers]
    if orders := [one for one in results if isinstance(one, dict) and one["cents"]]:
        return "Each refund needs an approval.", "refund", orders
    return " ".join(one for one in results if isinstance(one, str)) or "I know only the orders 1, 2 and 3.", "", []


async def respond(messages: list[ModelMessage], _: AgentInfo) -> AsyncIterator[str | DeltaToolCalls]:
    text, tool, calls = plan(messages[-1])
    for token in re.findall(r"\S+\s*", text):
        await asyncio.sleep(0.05)
        yield token
    for index, arguments in enumerate(calls):
        yield {index: DeltaToolCall(tool, json.dumps(arguments))}


model = FunctionModel(stream_function=respond)
