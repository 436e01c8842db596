"""The model calls of OpenAI Agents as steps."""

import contextlib
import copy
import dataclasses
import json
from collections.abc import AsyncIterator
from typing import Any, NoReturn

from agents import Agent, FunctionTool, Model, ModelResponse, OpenAIChatCompletionsModel, RunConfig, Usage
from agents._tool_identity import (
    get_function_tool_lookup_key_for_call,
    get_function_tool_lookup_keys,
    get_tool_call_qualified_name,
)
from agents.items import TResponseOutputItem
from agents.models.fake_id import FAKE_RESPONSES_ID
from agents.run_internal.turn_preparation import get_model, get_model_settings
from agents.usage import _response_usage_to_usage, deserialize_usage, serialize_usage
from openai._models import construct_type
from pydantic_core import from_json

from .._worker.execution import attempt
from . import readings
from .agent_run import KNOWN_TOOLS, AgentRun, ProviderIds, own_id
from .bodies import CUT_STREAM, encodable
from .openai_parsers import Parsing


def _demanding_end(model: Any) -> Any:
    """Except with OpenAI's own servers, the framework takes any end of such a stream for the end of the answer."""

    async def checked(chunks: AsyncIterator[Any]) -> AsyncIterator[Any]:
        is_complete = False
        async for chunk in chunks:
            is_complete |= any(choice.finish_reason for choice in chunk.choices or ())
            yield chunk
        if not is_complete:
            raise ConnectionError(CUT_STREAM)

    async def fetch(*args: Any, **kwargs: Any) -> Any:
        response, stream = await model._fetch_response(*args, **kwargs)
        stream._iterator = checked(stream._iterator)
        return response, stream

    made = copy.copy(model)
    made._fetch_response = fetch
    return made


async def _streamed(model: Any, request: dict[str, Any]) -> ModelResponse:
    model = _demanding_end(model) if isinstance(model, OpenAIChatCompletionsModel) else model
    response, control, items = None, None, []
    async with contextlib.aclosing(model.stream_response(**request)) as events:
        async for event in events:
            if event.type == "response.output_text.delta" and event.delta:
                attempt().emit(event.delta)
            elif event.type == "response.output_item.done":
                items.append(event.item)
            elif event.type == "response.completed":
                response, control = event.response, getattr(event, "_agents_control", None)
    if response is None or control and control.rejected:
        raise ConnectionError(CUT_STREAM)
    usage = _response_usage_to_usage(response.usage) if response.usage else Usage(requests=1)
    response_id = None if response.id == FAKE_RESPONSES_ID else response.id
    return ModelResponse(response.output or items, usage, response_id, end_turn=control.end_turn if control else None)


def _with_provider_ids(items: list[Any]) -> list[Any]:
    ids = ProviderIds()
    return [one | {"call_id": ids.of(one["call_id"])} if isinstance(one, dict) and one.get("call_id") else one for one in items]


def _harmless(arguments: str | None) -> str:
    """The framework accepts lone surrogates and any depth, and then fails on them. As a quoted string, such text is merely invalid."""
    try:
        from_json(arguments or "{}")
    except (ValueError, TypeError):
        return json.dumps(arguments)
    return arguments or ""


def _loaded(stored: dict[str, Any]) -> ModelResponse:
    response = ModelResponse([], deserialize_usage(stored["usage"]), stored["id"], end_turn=stored["end_turn"])
    # The client validates no response, so a provider's items may not fit their types.
    items: list[Any] = [construct_type(type_=TResponseOutputItem, value=item) for item in stored["output"]]
    for call in items:
        if call.type == "function_call":
            call.arguments = _harmless(call.arguments)
    response.output = items
    return response


def _targets(response: ModelResponse, request: dict[str, Any]) -> dict[str, list[Any]]:
    """For each name that the model has called, the tools and handoffs of the request that have it."""
    tools, found = [one for one in request["tools"] if isinstance(one, FunctionTool)], {}
    for call in response.output:
        if call.type == "function_call":
            name, key = get_tool_call_qualified_name(call) or "", get_function_tool_lookup_key_for_call(call)
            handoffs = [one for one in request["handoffs"] if one.tool_name == name]
            found[name] = handoffs + [one for one in tools if key in get_function_tool_lookup_keys(one)]
    return found


class RecordedModel(Model):
    def __init__(self, steps: AgentRun, agent: Agent[Any], config: RunConfig, prefix: str, parsing: Parsing) -> None:
        self.steps, self.agent, self.config, self.prefix = steps, agent, config, prefix
        self.parsing = parsing

    async def get_response(self, *_: Any, **request: Any) -> ModelResponse:
        options = self.steps.options.get("model_options", {})
        stored = await self.steps.step("model", lambda _: self.ask(request), prefix=self.prefix, options=options)
        response = self.steps.run.convert(_loaded, stored)
        for call in response.output:
            if call.type == "function_call":
                call.call_id = own_id(self.steps, call.call_id)
        targets = _targets(response, request)
        hidden = {id(one) for name in self.steps.tools_to_hide(stored, lambda name: bool(targets[name])) for one in targets[name]}
        # The framework makes these lists for each turn, and looks up that turn's calls in them.
        for offered in request["tools"], request["handoffs"]:
            offered[:] = [one for one in offered if id(one) not in hidden]
        kept = {name: [one for one in found if id(one) not in hidden] for name, found in targets.items()}
        self.parsing.follow(stored, response, self.parsing.written(response, kept, request["output_schema"]))
        return response

    async def ask(self, request: dict[str, Any]) -> dict[str, Any]:
        """Only a step may create the client, and the default settings depend on its model."""
        model, has_tools = get_model(self.agent, self.config), bool(request["tools"] or request["handoffs"])
        settings = get_model_settings(self.agent, self.config, model, prompt=request["prompt"], has_tools=has_tools)
        request = request | {"model_settings": dataclasses.replace(settings, tool_choice=request["model_settings"].tool_choice)}
        request["input"] = _with_provider_ids(request["input"])
        response = await (_streamed(model, request) if self.steps.options.get("stream", True) else model.get_response(**request))
        output = [item.model_dump(mode="json", by_alias=True, exclude_unset=True, warnings=False) for item in response.output]
        stored = {"output": output, "usage": serialize_usage(response.usage), "id": response.response_id, "end_turn": response.end_turn}
        stored = dict(encodable(stored))
        response = _loaded(stored)
        targets = _targets(response, request)
        parsers = self.parsing.parsers(self.parsing.written(response, targets, request["output_schema"]))
        return stored | {KNOWN_TOOLS: {name: bool(found) for name, found in targets.items()}} | readings.record(self.steps, parsers)

    def stream_response(self, *_: Any, **__: Any) -> NoReturn:
        self.steps.run.refuse("a function cannot read a model's events: use durable(ctx, agent).run, and read the stream of the run")
