"""The user's other code in a Pydantic AI agent. It becomes steps, or is refused."""

import contextvars
import copy
import dataclasses
import functools
import inspect
from collections.abc import Callable, Sequence
from typing import Any

from pydantic import ValidationError
from pydantic_ai import Agent, ModelRetry, NativeOutput, PromptedOutput, RunContext, TextOutput, ToolOutput, _output
from pydantic_ai.output import _ChoicesActions
from pydantic_ai.template import TemplateStr
from pydantic_ai.toolsets import CombinedToolset, ExternalToolset, FunctionToolset, WrapperToolset

from .._errors import Failed, StepFailed
from .agent_run import AgentRun, name_of
from .bodies import as_async

# What the model has written as the output that is being processed.
raw_output: contextvars.ContextVar[dict[str, Any] | None] = contextvars.ContextVar("raw_output", default=None)
_PASSIVE_CAPABILITIES = {"Caching", "Instrumentation", "NativeTool", "PendingMessageDrainCapability", "Thinking", "ToolSearch"}
# They would wait in the function for errors that stay within the model's step.
_ERROR_CAPABILITIES = {"ModelFallback", "RetryOnModelErrors"}


def as_step(steps: AgentRun, function: Any, is_validator: bool = False) -> Any:
    if not callable(function) or isinstance(function, TemplateStr) or steps.is_in_function(name := name_of(function)):
        return function

    @functools.wraps(function)
    async def recorded(*args: Any, **kwargs: Any) -> Any:
        ctx = args[0] if args and isinstance(args[0], RunContext) else None

        async def work(deps: Any) -> Any:
            own = [dataclasses.replace(ctx, deps=deps, usage=copy.deepcopy(ctx.usage))] if ctx else []
            try:
                return await as_async(function)(*own, *copy.deepcopy(args[len(own) :]), **copy.deepcopy(kwargs))
            except (ModelRetry, ValidationError) as error:
                if arguments is None:
                    raise
                raise Failed(str(error), type="ModelRetry") from None

        hint, arguments = steps.run.convert(steps.run.rules.result_hint, function), raw_output.get()
        hint = type(args[-1]) if is_validator and hint is Any else hint
        try:
            return await steps.step(name, work, dependencies=ctx.deps if ctx else None, hint=hint, arguments=arguments)
        except StepFailed as error:
            if error.type != "ModelRetry":
                raise
            raise ModelRetry(error.message) from None

    return recorded


def output_with_steps(steps: AgentRun, spec: Any) -> Any:
    if isinstance(spec, Sequence):
        return [output_with_steps(steps, one) for one in spec]
    for kind, field in (ToolOutput, "output"), (TextOutput, "output_function"), (NativeOutput, "outputs"), (PromptedOutput, "outputs"):
        if isinstance(spec, kind):
            setattr(made := copy.copy(spec), field, output_with_steps(steps, getattr(spec, field)))
            return made
    if _ChoicesActions.of(spec) is not None:
        steps.require_consent("Choices")
    return as_step(steps, spec) if inspect.isroutine(spec) or isinstance(spec, functools.partial) else spec


def record_callbacks(steps: AgentRun, agent: Agent[Any, Any]) -> None:
    """Changes a copy of the user's agent. The framework has no hooks around these functions."""

    def recorded(holder: Any, is_validator: bool = False) -> Any:
        return dataclasses.replace(holder, function=as_step(steps, holder.function, is_validator))

    known_count, spec = len(steps.known), output_with_steps(steps, agent.output_type)
    # To build a schema is costly, and each replay would do it.
    if len(steps.known) > known_count:
        agent._output_schema = _output.OutputSchema.build(spec)
        agent._output_toolset = agent._output_schema.toolset
        if agent._output_toolset and agent._output_toolset.max_retries is None:
            agent._output_toolset.max_retries = agent._max_output_retries
    agent._instructions = [dataclasses.replace(one, instruction=as_step(steps, one.instruction)) for one in agent._instructions]
    agent._system_prompt_functions = [recorded(one) for one in agent._system_prompt_functions]
    agent._system_prompt_dynamic_functions = {name: recorded(one) for name, one in agent._system_prompt_dynamic_functions.items()}
    agent._output_validators = [recorded(one, True) for one in agent._output_validators]


def _is_built_in(value: object) -> bool:
    return type(value).__module__.startswith("pydantic_ai.")


def check_capabilities(steps: AgentRun, agent: Agent[Any, Any]) -> None:
    def check(capability: object) -> None:
        name = type(capability).__name__
        if name in _ERROR_CAPABILITIES:
            steps.refuse_feature(name, "use FallbackModel, and set retries by model_options")
        if capability is not agent._event_hooks and not (_is_built_in(capability) and name in _PASSIVE_CAPABILITIES):
            steps.require_consent(name)

    agent.effective_root_capability.apply(check)
    if agent._event_hooks.has_on_event:
        steps.refuse_feature("on_event", "read the stream of the run")
    if agent._concurrency_limiter:
        steps.refuse_feature("max_concurrency", "give the function a limit, or its steps a queue")


def tool_names(steps: AgentRun, toolset: Any) -> list[str]:
    """Refuses a toolset whose calls would not be steps."""
    if isinstance(toolset, WrapperToolset | CombinedToolset):
        if not _is_built_in(toolset):
            steps.require_consent(type(toolset).__name__)
        inner = [toolset.wrapped] if isinstance(toolset, WrapperToolset) else toolset.toolsets
        return [name for one in inner for name in tool_names(steps, one)]
    if isinstance(toolset, ExternalToolset):
        return []
    if not isinstance(toolset, FunctionToolset):
        steps.refuse_feature(type(toolset).__name__, "call its service from a function tool")
    for one in toolset._instructions:
        instruction: str | Callable[..., object] = getattr(one, "instruction", one)
        if callable(instruction):
            steps.require_consent(name_of(instruction))
    return list(toolset.tools)
