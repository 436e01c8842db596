"""Runs an agent of OpenAI Agents within a durable function. Install `raftoral[openai-agents]`, and see docs/functions/agents.md.

    @app.function
    async def answer(ctx: raftoral.Context, question: str) -> str:
        return (await durable(ctx, agent).run(question)).final_output
"""

import contextvars
import dataclasses
from typing import Any, Unpack

from agents import Agent, AgentsException, RunConfig, Runner, RunResult, TResponseInputItem, UserError
from agents.run_internal.agent_tool_configuration import _current_run

from ._agents.agent_run import AgentRun, make_failure, name_of
from ._agents.openai_copies import Copies, original
from ._agents.openai_parsers import Parsing
from ._agents.options import AgentOptions, ToolCall
from ._errors import business_failure
from ._replay.context import Context

__all__ = ["ToolCall", "durable"]


def _prepared(steps: AgentRun, parsing: Parsing, agent: Agent[Any], arguments: dict[str, Any]) -> Agent[Any]:
    config = arguments.get("run_config") or {}
    config = RunConfig(**config) if isinstance(config, dict) else config
    for name in "session", "conversation_id":
        if arguments.get(name) is not None:
            steps.refuse_feature(f"the argument {name}", "pass the former result's to_input_list() as the input")
    for name in "sandbox", "input_queue":
        if getattr(config, name) is not None:
            steps.refuse_feature(f"RunConfig.{name}", "leave it out")
    for hooks in filter(None, [arguments.get("hooks"), *(arguments.get("error_handlers") or {}).values()]):
        steps.require_consent(name_of(hooks))
    copies = Copies(steps, agent, config, parsing)
    # Each replay would export its trace again.
    arguments["run_config"] = dataclasses.replace(
        config, model=None, tracing_disabled=True,
        input_guardrails=copies.guardrails(config.input_guardrails, ""),
        output_guardrails=copies.guardrails(config.output_guardrails, ""),
    )  # fmt: skip
    made = copies.agent(agent)
    steps.check_known(())
    return made


class _DurableAgent:
    def __init__(self, ctx: Context, agent: Agent[Any], options: AgentOptions) -> None:
        self._ctx, self._agent, self._options = ctx, agent, options

    async def run(self, input: str | list[TResponseInputItem], **arguments: Any) -> RunResult:
        """Like `Runner.run`. Raises `StepFailed`, or an `AgentsException` that is also a `Failed`."""
        steps, around = AgentRun(self._ctx, self._options), _current_run.get()
        steps.variables, steps.is_nested = contextvars.copy_context(), lambda: _current_run.get() is not around
        if not isinstance(input, str | list):
            steps.refuse_feature(f"a {type(input).__name__} as its input", "pass text or items, and use the option approve")
        parsing = Parsing(steps)
        agent = _prepared(steps, parsing, self._agent, arguments)

        async def loop() -> RunResult:
            result = await Runner.run(agent, input, **arguments)
            kept = {name: value for name, value in arguments.items() if name in ("run_config", "hooks", "error_handlers", "max_turns")}
            while calls := result.interruptions:
                state = result.to_state()
                named = [(call.call_id or "", call.qualified_name or "") for call in calls]
                decisions = await steps.approvals([(call_id, name, parsing.arguments(call_id)) for call_id, name in named])
                for call, is_approved in zip(calls, decisions, strict=True):
                    state.approve(call) if is_approved else state.reject(call)
                result = await Runner.run(agent, state, **kept)
            result._last_agent = original(result.last_agent)
            return result

        try:
            return await steps.perform(loop)
        except UserError as error:
            # The framework wraps whatever a tool raises.
            if error.__cause__ and business_failure(error.__cause__):
                raise error.__cause__ from None
            steps.run.stall(error)
        except AgentsException as error:
            make_failure(error)
            raise


def durable(ctx: Context, agent: Agent[Any], **options: Unpack[AgentOptions]) -> _DurableAgent:
    """Returns an object whose `run` is like that of `Runner`, but makes each call of a model or of a tool a step.

    `approve` decides on a `ToolCall` that needs approval. `model_options` and `tool_options` are options of steps, the latter
    by the tool's name. `in_function` names the tools and hooks that are no steps. `name` sets concurrent runs apart.
    With `stream=False`, the model's steps emit no text.
    """
    return _DurableAgent(ctx, agent, options)
