"""The model and tool calls of Pydantic AI as steps, by its interface for engines: `pydantic_ai.durable_exec`."""

import copy
import dataclasses
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from typing import Any

from pydantic_ai import DeferredToolRequests, DeferredToolResults, ModelRetry, RunContext
from pydantic_ai import durable_exec as engine
from pydantic_ai.messages import (
    ModelMessage,
    ModelResponse,
    PartDeltaEvent,
    PartStartEvent,
    TextPart,
    TextPartDelta,
    ToolCallPart,
)
from pydantic_ai.models import Model, ModelRequestParameters
from pydantic_ai.models.wrapper import WrapperModel
from pydantic_ai.settings import ModelSettings
from pydantic_ai.usage import RunUsage

from .._errors import Unstorable
from .._replay.internals import running_loop
from .._worker.attempt import attempt
from .agent_run import KNOWN_TOOLS, AgentRun, parsed
from .bodies import CUT_STREAM, as_async, unique_call_id
from .pydantic_callbacks import raw_output

# A tool's result is stored as it is, so that an operator or a mock can supply it. Other outcomes stand under this key.
_OUTCOME = "raftoral/outcome"
# Under this key, the result of a model's step has its worker's `_argument_errors`.
_ARGUMENT_ERRORS = "raftoral/argument-errors"


def _is_cut(stream: object, response: ModelResponse) -> bool:
    """The framework takes any end of a stream in OpenAI's formats for the end of the answer."""
    if type(stream).__name__ == "OpenAIResponsesStreamedResponse":
        return response.finish_reason is None and response.state != "suspended"
    return not getattr(stream, "_has_finish_reason", True)


class _EmittingModel(WrapperModel):
    def __init__(self, wrapped: Model, is_streamed: bool) -> None:
        super().__init__(wrapped)
        self.is_streamed = is_streamed

    async def request(
        self, messages: list[ModelMessage], model_settings: ModelSettings | None, model_request_parameters: ModelRequestParameters
    ) -> ModelResponse:
        if self.is_streamed:
            async with self.wrapped.request_stream(messages, model_settings, model_request_parameters) as stream:
                async for event in stream:
                    if isinstance(event, PartStartEvent) and isinstance(event.part, TextPart) and event.part.content:
                        attempt().emit(event.part.content)
                    elif isinstance(event, PartDeltaEvent) and isinstance(event.delta, TextPartDelta):
                        attempt().emit(event.delta.content_delta)
            response = stream.get()
            if _is_cut(stream, response):
                raise ConnectionError(CUT_STREAM)
        else:
            response = await self.wrapped.request(messages, model_settings, model_request_parameters)
        taken = {call.tool_call_id for one in messages if isinstance(one, ModelResponse) for call in one.tool_calls}
        for call in response.tool_calls:
            call.tool_call_id = unique_call_id(call.tool_call_id, taken)
        return response


def _in_worker_thread(tool: Any) -> Any:
    if tool.is_async:
        return tool
    schema = tool.call_func.__self__
    return dataclasses.replace(tool, call_func=dataclasses.replace(schema, function=as_async(schema.function), is_async=True).call)


def _calls(response: dict[str, Any]) -> list[dict[str, Any]]:
    return [part for part in response["parts"] if part["part_kind"] == "tool-call"]


def _argument_errors(calls: list[dict[str, Any]], tools: dict[str, Any], context: object) -> dict[str, str | None]:
    """By the ids of the calls. Invalid arguments begin no step, so workers with different parameters must agree on them."""
    errors: dict[str, str | None] = {}
    for call in calls:
        if (tool := tools.get(call["tool_name"])) and tool.tool_def.kind != "output":
            arguments, validator = copy.deepcopy(call["args"] or {}), tool.args_validator
            try:
                (validator.validate_json if isinstance(arguments, str) else validator.validate_python)(arguments, context=context)
                errors[call["tool_call_id"]] = None
            except Exception as error:  # noqa: BLE001
                errors[call["tool_call_id"]] = str(error)
    return errors


@dataclasses.dataclass
class _Operation:
    steps: AgentRun
    former_errors: dict[str, str]
    operation: engine.DurableOperation[Any, Any, Any]

    async def __call__(self, params: Any, *, config: object = None) -> Any:
        kind = self.operation.operation_id
        if isinstance(params, engine.ToolsetCallToolParams):
            stored = await self.call_tool(params, "" if isinstance(kind, engine.ToolsetCallToolId) else "validate ")
        elif isinstance(kind, engine.ModelRequestId):
            stored = await self.call_model(params)
        else:
            name = engine.JournalOperationNamer("").operation_name(kind).lstrip("_")
            options = self.steps.options.get("model_options", {}) if self.operation.config_role == "model" else {}
            stored = await self.steps.step(name, lambda _: self.outcome(params), options=options)
        return self.steps.run.convert(self.operation.result_codec.load, stored)

    async def outcome(self, params: Any) -> Any:
        with engine.durable_unit_scope():
            result = await self.operation.handler(params)
        try:
            return self.operation.result_codec.dump(result)
        except Exception as error:  # noqa: BLE001
            return Unstorable(str(error))

    async def call_model(self, params: Any) -> Any:
        # The framework makes a manager for each turn, and looks up that turn's calls in it.
        manager = params.run_context.tool_manager
        tools, context = manager.tools, params.run_context.validation_context

        async def work(_: object) -> Any:
            if isinstance(outcome := await self.outcome(params), Unstorable):
                return outcome
            known = {call["tool_name"]: call["tool_name"] in tools for call in _calls(outcome)}
            return outcome | {KNOWN_TOOLS: known, _ARGUMENT_ERRORS: _argument_errors(_calls(outcome), tools, context)}

        stored = await self.steps.step("model", work, options=self.steps.options.get("model_options", {}))
        # An operator may have supplied any result.
        stored = self.steps.run.convert(dict, stored)
        hidden = self.steps.tools_to_hide(stored, tools.__contains__)
        manager.tools = {name: tool for name, tool in tools.items() if name not in hidden}
        if recorded := stored.get(_ARGUMENT_ERRORS):
            self.follow_errors(recorded, _argument_errors(_calls(stored), manager.tools, context))
        return {name: value for name, value in stored.items() if name not in (KNOWN_TOOLS, _ARGUMENT_ERRORS)}

    def follow_errors(self, recorded: dict[str, str | None], own: dict[str, str | None]) -> None:
        for call_id, error in recorded.items():
            if error is None and own.get(call_id) is not None:
                self.steps.run.refuse(
                    f"a tool of the agent {self.steps.name} refuses arguments that were valid when its model wrote them: "
                    f"finish the deploy, or restore the tool's parameters. {own[call_id]}"
                )
            if error is not None and own.get(call_id) is None:
                self.former_errors[call_id] = error

    async def call_tool(self, params: engine.ToolsetCallToolParams, prefix: str) -> Any:
        async def work(deps: Any) -> Any:
            # An agent within the tool may add to the usage.
            former = copy.deepcopy(params.ctx.usage)
            ctx = dataclasses.replace(params.ctx, deps=deps, usage=copy.deepcopy(former))
            given = dataclasses.replace(params, ctx=ctx, tool=_in_worker_thread(params.tool), tool_args=copy.deepcopy(params.tool_args))
            if isinstance(outcome := await self.outcome(given), Unstorable):
                return outcome
            if ctx.usage != former:
                return {_OUTCOME: outcome, "usage": engine.JSON_CODEC.dump(RunUsage, ctx.usage - former)}
            result = outcome.get("result")
            is_plain = outcome == {"kind": "tool_return", "result": result} and not (isinstance(result, dict) and _OUTCOME in result)
            return result if is_plain else {_OUTCOME: outcome}

        # Validated arguments would change with a new default of the tool.
        call = params.ctx._tool_call
        arguments = parsed(call.args if call else params.tool_args)
        stored = await self.steps.step(params.name, work, dependencies=params.ctx.deps, arguments=arguments, prefix=prefix)
        if not (isinstance(stored, dict) and _OUTCOME in stored):
            return {"kind": "tool_return", "result": stored}
        if "usage" in stored:
            params.ctx.usage.incr(engine.JSON_CODEC.load(RunUsage, stored["usage"]))
        return stored[_OUTCOME]


@dataclasses.dataclass
class _Backend(engine.DurableOperationBackend[Any]):
    steps: AgentRun
    former_errors: dict[str, str]

    def bind(self, operation: engine.DurableOperation[Any, Any, Any]) -> Any:
        return _Operation(self.steps, self.former_errors, operation)

    def config_for_tool(self, operation: object, *, tool: object, tool_name: str) -> Any:
        return False if self.steps.is_in_function(tool_name) else {}

    def registrations(self) -> tuple[()]:
        return ()


class Durability(engine.BaseDurabilityCapability[Any]):
    engine_spec = engine.DurabilityEngineSpec(
        engine_name="Raftoral",
        durable_unit_noun="step",
        durable_container_noun="function",
        codec=engine.JSON_CODEC,
        unsupported_runtime_toolset_kinds=frozenset({"function", "mcp", "dynamic"}),
        thread_wakeable_loop=False,
    )

    def __init__(self, steps: AgentRun) -> None:
        super().__init__(name=steps.name)
        self.steps = steps
        # By the ids of calls whose arguments were invalid, and are valid since a deploy.
        self.former_errors: dict[str, str] = {}

    @property
    def in_durable_context(self) -> bool:
        return running_loop() is self.steps.run

    def get_durable_operation_backend(self) -> _Backend:
        return _Backend(self.steps, self.former_errors)

    def get_wrapper_model(self, model: Model) -> Model:
        return _EmittingModel(model, self.steps.options.get("stream", True))

    def get_default_conversation_id(self, run_id: str) -> str:
        return engine.conversation_id_from_run_id(run_id)

    def get_run_clock(self) -> Callable[[], datetime]:
        return lambda: datetime.fromtimestamp(self.steps.run.time(), UTC) if self.in_durable_context else datetime.now(UTC)

    async def before_tool_validate(self, ctx: RunContext[Any], *, call: ToolCallPart, **rest: Any) -> Any:
        if call.tool_call_id in self.former_errors:
            raise ModelRetry(self.former_errors[call.tool_call_id])
        return await super().before_tool_validate(ctx, call=call, **rest)

    async def wrap_tool_execute(self, ctx: RunContext[Any], *, call: ToolCallPart, **rest: Any) -> Any:
        with self.steps.within_call(call.tool_name, parsed(call.args)):
            return await super().wrap_tool_execute(ctx, call=call, **rest)

    async def wrap_output_process(
        self, ctx: RunContext[Any], *, output_context: Any, output: Any, handler: Callable[[Any], Awaitable[Any]]
    ) -> Any:
        call = output_context.tool_call
        texts = (one.text for one in reversed(ctx.messages) if isinstance(one, ModelResponse))
        raw_output.set(parsed(call.args) if call else {"text": next(texts, None)})
        try:
            return await handler(output)
        finally:
            raw_output.set(None)

    async def handle_deferred_tool_calls(self, ctx: RunContext[Any], *, requests: DeferredToolRequests) -> DeferredToolResults | None:
        if not (calls := requests.approvals):
            return None
        decisions = await self.steps.approvals([(call.tool_name, copy.deepcopy(parsed(call.args))) for call in calls])
        return requests.build_results(approvals={call.tool_call_id: one for call, one in zip(calls, decisions, strict=True)})
