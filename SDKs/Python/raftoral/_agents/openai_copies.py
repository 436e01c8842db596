"""Copies of an agent of OpenAI Agents, and of all that it can reach, whose code runs in steps."""

import copy
import dataclasses
import functools
import inspect
import weakref
from collections.abc import Awaitable, Callable
from typing import Any

import agents
from agents import Agent, FunctionTool, ModelBehaviorError, RunConfig, RunContextWrapper
from agents.run_internal.turn_preparation import get_output_schema
from agents.tool import default_tool_error_function, invoke_function_tool, set_function_tool_failure_error_function
from pydantic_core import to_jsonable_python

from .._errors import Failed
from .agent_run import AgentRun, name_of, parsed
from .bodies import as_async
from .openai_model import RecordedModel
from .openai_parsers import Parsing, captured, invocation, rebound

# The provider runs these within the model's call.
_HOSTED_TOOLS = agents.WebSearchTool, agents.FileSearchTool, agents.CodeInterpreterTool, agents.ImageGenerationTool


def original(agent: Agent[Any]) -> Agent[Any]:
    return agent.model.agent if isinstance(agent.model, RecordedModel) else agent


def _set_invocation(tool: Any, invoke: Any) -> None:
    if invocation(tool) is tool.on_invoke_tool:
        tool.on_invoke_tool = invoke
    else:
        tool.on_invoke_tool._invoke_tool_impl = invoke


def _report_bad_arguments(context: RunContextWrapper[Any], error: Exception) -> str:
    """The default would also hand an outage, a bug or a cancellation to the model, which might repeat the call with a new key."""
    if not isinstance(error, ModelBehaviorError):
        raise error
    return default_tool_error_function(context, error)


class Copies:
    def __init__(self, steps: AgentRun, root: Agent[Any], config: RunConfig, parsing: Parsing) -> None:
        self.steps, self.root, self.config = steps, original(root), config
        self.agents: dict[int, Agent[Any]] = {}
        self.parsing = parsing

    def agent(self, agent: Agent[Any]) -> Agent[Any]:
        agent = original(agent)
        if id(agent) in self.agents:
            return self.agents[id(agent)]
        if agent.mcp_servers:
            self.steps.refuse_feature("mcp_servers", "call the server from a function tool")
        if agent.hooks:
            self.steps.require_consent(name_of(agent.hooks))
        prefix = "" if agent is self.root else f"{agent.name}/"
        made = self.agents[id(agent)] = copy.copy(agent)
        made.model = RecordedModel(self.steps, agent, self.config, prefix, self.parsing)
        if (schema := self.steps.run.convert(get_output_schema, agent)) and not schema.is_plain_text():
            made.output_type = self.parsing.output_schema(schema)
        made.instructions, made.prompt = self.instructions(agent.instructions, prefix), self.instructions(agent.prompt, prefix)
        made.tools = [self.tool(one, prefix) for one in agent.tools]
        made.handoffs = [self.agent(one) if isinstance(one, Agent) else self.handoff(one, prefix) for one in agent.handoffs]
        made.input_guardrails = self.guardrails(agent.input_guardrails, prefix)
        made.output_guardrails = self.guardrails(agent.output_guardrails, prefix)
        return made

    async def step(self, name: str, call: Callable[..., Awaitable[Any]], args: tuple[Any, ...], **details: Any) -> Any:
        """The first argument is the framework's context, or holds it."""
        first, is_context = args[0], isinstance(args[0], RunContextWrapper)
        context = first if is_context else first.context

        async def work(dependencies: Any) -> Any:
            own = copy.copy(context)
            own.context, own.usage = dependencies, copy.deepcopy(context.usage)
            rest = [original(one) if isinstance(one, Agent) else one for one in args[1:]]
            try:
                return await call(own if is_context else dataclasses.replace(first, context=own), *rest)
            except ModelBehaviorError as error:
                raise Failed(error.message, type="ModelBehaviorError") from None

        return await self.steps.step(name, work, dependencies=context.context, **details)

    def instructions(self, function: Any, prefix: str) -> Any:
        if not callable(function) or self.steps.is_in_function(name := name_of(function)):
            return function
        return functools.wraps(function)(lambda *args: self.step(name, as_async(function), args, prefix=prefix))

    def guardrails(self, guardrails: list[Any] | None, prefix: str) -> list[Any]:
        return [self.guardrail(one, prefix) for one in guardrails or ()]

    def guardrail(self, guardrail: Any, prefix: str) -> Any:
        made, name = copy.copy(guardrail), guardrail.get_name()
        is_of_agent = isinstance(guardrail, agents.InputGuardrail | agents.OutputGuardrail)
        kind = agents.GuardrailFunctionOutput if is_of_agent else agents.ToolGuardrailFunctionOutput

        async def check(*args: Any) -> Any:
            return to_jsonable_python(await as_async(guardrail.guardrail_function)(*args), serialize_unknown=True)

        async def recorded(*args: Any) -> Any:
            arguments = None if is_of_agent else parsed(args[0].context.tool_arguments)
            return kind(**await self.step(name, check, args, prefix=prefix, arguments=arguments))

        if not self.steps.is_in_function(name):
            made.name, made.guardrail_function = name, recorded
        if isinstance(made, agents.InputGuardrail):
            # Its step may be retried for hours, during which the tools would act.
            made.run_in_parallel = False
        return made

    def handoff(self, handoff: Any, prefix: str) -> Any:
        invoke = handoff.on_invoke_handoff
        if not (handoff._agent_ref and isinstance(invoke, functools.partial)):
            self.steps.refuse_feature(f"the custom handoff {handoff.tool_name}", "create it by agents.handoff")
        made, target, callback = copy.copy(handoff), self.agent(handoff._agent_ref()), captured(invoke.args[0])["on_handoff"]
        is_step = callback and not self.steps.is_in_function(name_of(callback))

        async def hand_over(context: RunContextWrapper[Any], text: str) -> Agent[Any]:
            inner = self.parsing.handing_over(made, invoke.args[0], text)

            async def notify(*args: Any) -> None:
                await invoke.func(rebound(inner, on_handoff=as_async(callback)), *args)

            if is_step:
                await self.step(name_of(callback), notify, (context, text), prefix=prefix, arguments=parsed(text))
            else:
                await invoke.func(inner, context, text)
            return target

        self.parsing.register(made, handoff)
        made.on_invoke_handoff, made._agent_ref = hand_over, weakref.ref(target)
        return made

    def tool(self, tool: Any, prefix: str) -> Any:
        if isinstance(tool, _HOSTED_TOOLS):
            return tool
        if not isinstance(tool, FunctionTool):
            self.steps.refuse_feature(type(tool).__name__, "do its work in a function tool")
        self.parsing.register(made := copy.copy(tool), tool)
        made.needs_approval = self.parsing.approval_policy(tool.needs_approval)
        made.tool_input_guardrails = self.guardrails(tool.tool_input_guardrails, f"{prefix}{tool.qualified_name}/")
        made.tool_output_guardrails = self.guardrails(tool.tool_output_guardrails, f"{prefix}{tool.qualified_name}/")
        if tool._use_default_failure_error_function or tool._failure_error_function is default_tool_error_function:
            set_function_tool_failure_error_function(made, _report_bad_arguments)
        if tool._is_agent_tool:
            self.delegate(made)
        elif self.steps.is_in_function(tool.qualified_name):
            self.keep_in_function(made, prefix)
        else:
            self.record(made, prefix)
        return made

    def keep_in_function(self, tool: Any, prefix: str) -> None:
        invoke = invocation(tool)
        if captured(invoke).get("is_sync_function_tool"):
            self.steps.run.refuse(f"the tool {tool.name} runs in the function, which has no threads: make it an async def")

        async def named(context: Any, text: str) -> Any:
            with self.steps.within_call(prefix + tool.qualified_name, parsed(text)):
                return await self.parsing.invoking(invoke)(context, text)

        _set_invocation(tool, named)

    def delegate(self, tool: Any) -> None:
        """The inner agent's loop runs in the function, too, so that each of its tools has its own step and key."""
        cells = captured(invocation(tool))
        for name in "session", "conversation_id", "on_stream", "run_config":
            if cells[name] is not None:
                self.steps.refuse_feature(f"as_tool({name}=...)", "leave that argument out")
        if cells["hooks"]:
            self.steps.require_consent(name_of(cells["hooks"]))
        tool._agent_instance = self.agent(tool._agent_instance)
        _set_invocation(tool, self.parsing.invoking(rebound(invocation(tool), self=tool._agent_instance)))

    def record(self, tool: Any, prefix: str) -> None:
        """The tool's timeout and its handler of errors move into the step."""
        inner, run = copy.copy(tool), self.steps.run
        invoke = invocation(inner)
        if (function := captured(invoke).get("the_func")) and not inspect.iscoroutinefunction(function):
            invoke = rebound(invoke, the_func=as_async(function), is_sync_function_tool=False)
        _set_invocation(inner, self.parsing.invoking(invoke))

        async def call(context: Any, text: str) -> Any:
            return await invoke_function_tool(function_tool=inner, context=context, arguments=text)

        async def recorded(context: Any, text: str) -> Any:
            hint = run.convert(run.rules.result_hint, function or inner.on_invoke_tool)
            # A handled error becomes a message.
            hint = hint if hint is Any else hint | str
            return await self.step(tool.qualified_name, call, (context, text), prefix=prefix, arguments=parsed(text), hint=hint)

        tool.timeout_seconds = None
        set_function_tool_failure_error_function(tool, None)
        _set_invocation(tool, recorded)
