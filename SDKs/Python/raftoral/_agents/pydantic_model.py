"""The request to the model, within its step."""

import copy
from collections.abc import Sequence
from datetime import datetime
from typing import Any

from pydantic_ai.messages import ModelMessage, ModelResponse, PartDeltaEvent, PartStartEvent, TextPart, TextPartDelta
from pydantic_ai.models import Model, ModelRequestParameters
from pydantic_ai.models.fallback import FallbackModel
from pydantic_ai.models.wrapper import WrapperModel
from pydantic_ai.settings import ModelSettings

from .._worker.execution import attempt
from .agent_run import ProviderIds
from .bodies import CUT_STREAM


def models_in(model: Any) -> list[Any]:
    inner = model.models if isinstance(model, FallbackModel) else [model.wrapped] if isinstance(model, WrapperModel) else []
    return [model, *(one for each in inner for one in models_in(each))]


def set_recorded_times(messages: Sequence[ModelMessage], time: datetime) -> None:
    """The framework stamps requests by the worker's clock, so each replay would have other messages."""
    for message in messages:
        if isinstance(message, ModelResponse):
            time = message.timestamp
            continue
        for stamped in message, *message.parts:
            if hasattr(stamped, "timestamp"):
                stamped.timestamp = time


def _has_end(stream: object, response: ModelResponse) -> bool:
    """Whether the provider has said why its answer ends. For Chat Completions, the framework makes up a missing reason."""
    if not response.provider_url or response.state == "suspended" or "finish_reason" in (response.provider_details or {}):
        return True
    may_be_made_up = any(one.__name__ == "OpenAIStreamedResponse" for one in type(stream).__mro__)
    return response.finish_reason == "content_filter" or response.finish_reason is not None and not may_be_made_up


class StepModel(WrapperModel):
    def __init__(self, wrapped: Model, is_streamed: bool, run_id: str, began: datetime) -> None:
        super().__init__(wrapped)
        self.is_streamed, self.run_id, self.began = is_streamed, run_id, began

    def as_sent(self, messages: list[ModelMessage]) -> list[ModelMessage]:
        """A request continues a stored response only if the earlier messages, with their times, are the same."""
        ids, copies = ProviderIds(), [copy.copy(one) for one in messages]
        for message in copies:
            parts: list[Any] = [copy.copy(one) for one in message.parts]
            for part in parts:
                if getattr(part, "tool_call_id", None):
                    part.tool_call_id = ids.of(part.tool_call_id)
                # Each run makes the dynamic system prompts of its history anew.
                if getattr(part, "dynamic_ref", None):
                    part.timestamp = self.began
            message.parts = parts
        # The framework may merge the prompt with a request that ends the history, and that message has no id of a run.
        earlier = [place for place, one in enumerate(copies, 1) if isinstance(one, ModelResponse) and one.run_id != self.run_id]
        set_recorded_times(copies[max(earlier, default=0) :], self.began)
        return copies

    async def request(
        self, messages: list[ModelMessage], model_settings: ModelSettings | None, model_request_parameters: ModelRequestParameters
    ) -> ModelResponse:
        # The step retries, so the client must not, unless the app says so.
        if not any("max_retries" in {*(one.settings or ()), *one.unsupported_settings} for one in models_in(self.wrapped)):
            model_settings = {"max_retries": 0, **(model_settings or {})}
        if self.is_streamed:
            async with self.wrapped.request_stream(self.as_sent(messages), model_settings, model_request_parameters) as stream:
                async for event in stream:
                    if isinstance(event, PartStartEvent) and isinstance(event.part, TextPart) and event.part.content:
                        attempt().emit(event.part.content)
                    elif isinstance(event, PartDeltaEvent) and isinstance(event.delta, TextPartDelta):
                        attempt().emit(event.delta.content_delta)
            response = stream.get()
        else:
            response = await self.wrapped.request(self.as_sent(messages), model_settings, model_request_parameters)
        # Some models stream by themselves.
        if response.state not in ("complete", "suspended") or self.is_streamed and not _has_end(stream, response):
            raise ConnectionError(CUT_STREAM)
        for call in response.tool_calls:
            call.tool_call_id = call.tool_call_id or ""
        return response
