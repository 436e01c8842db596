"""The places at which OpenAI Agents parses a model's response. Most of them are closures."""

import collections
import copy
import functools
import inspect
import json
import types
from collections.abc import Callable, Collection
from typing import Any

from agents import AgentOutputSchemaBase, FunctionTool, ItemHelpers, ModelBehaviorError, ModelResponse
from agents._function_tool_arguments import PreparedFunctionArguments
from agents._tool_identity import get_tool_call_qualified_name
from agents.tool import _parse_function_tool_json_input, default_tool_error_function
from agents.util._json import validate_json
from pydantic import ValidationError

from . import readings
from .agent_run import AgentRun, parsed
from .readings import OUTPUT, Parser, Values

_ERRORS = (ModelBehaviorError,)
_INPUT = "input"


def captured(function: Any) -> dict[str, Any]:
    """The framework keeps the function of a tool, and the agent of `as_tool`, only in closures."""
    if not isinstance(function, types.FunctionType) or not function.__module__.startswith("agents."):
        return {}
    return {name: cell.cell_contents for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True)}


def rebound(function: Any, **values: Any) -> Any:
    cells = list(function.__closure__)
    for name, value in values.items():
        cells[function.__code__.co_freevars.index(name)] = types.CellType(value)
    made = types.FunctionType(function.__code__, function.__globals__, function.__name__, function.__defaults__, tuple(cells))
    made.__kwdefaults__ = function.__kwdefaults__
    return made


def invocation(tool: Any) -> Any:
    return getattr(tool.on_invoke_tool, "_invoke_tool_impl", tool.on_invoke_tool)


def _calls(response: ModelResponse) -> dict[str, Any]:
    return readings.by_key(one for one in response.output if one.type == "function_call")


def _of_tool(tool: FunctionTool, written: str) -> Parser:
    cells = captured(invocation(tool))
    schema, adapter = cells.get("schema"), cells.get("params_adapter")

    def parse(text: str) -> dict[str, Any]:
        if schema:
            # The framework's own function returns the arguments by position.
            by_name = types.SimpleNamespace(params_pydantic_model=schema.params_pydantic_model, to_call_args=with_names)
            return dict(rebound(cells["_prepare_arguments"], schema=by_name)(text, tool.name).kwargs)
        given = _parse_function_tool_json_input(tool_name=tool.name, input_json=text)
        if not adapter:
            # The tool parses by itself, so only its schema shows what it would drop.
            return {name: one for name, one in given.items() if name in tool.params_json_schema.get("properties", ())}
        try:
            return {_INPUT: adapter.validate_python(given)}
        except ValidationError:
            raise ModelBehaviorError(f"Invalid JSON input for tool {tool.name}") from None

    def with_names(model: Any) -> Any:
        assert schema
        schema.to_call_args(model)
        return [], vars(model)

    def hint(name: str) -> Any:
        return schema.params_pydantic_model.model_fields[name].annotation if schema else adapter._type if adapter else Any

    def as_arguments(values: dict[str, Any]) -> Any:
        """A tool that parses by itself gets the whole text."""
        return values if schema else values[_INPUT] if adapter else parsed(written)

    def rewritten(recorded: Collection[str]) -> str:
        """The framework has ignored the keys that were no parameters."""
        fields = schema.params_pydantic_model.model_fields if schema else {}
        newer = [key for name, field in fields.items() if name not in recorded for key in (name, field.validation_alias)]
        return json.dumps({key: one for key, one in parsed(written).items() if key not in newer})

    parser = Parser(f"the call of {tool.name}", written, parse, hint, tool.params_json_schema, _ERRORS)
    return parser._replace(as_arguments=as_arguments, rewritten=rewritten, needs_approval=tool.needs_approval is True)


def _of_handoff(handoff: Any, written: str) -> Parser | None:
    if not (adapter := captured(handoff.on_invoke_handoff.args[0])["type_adapter"]):
        return None

    def parse(text: str) -> dict[str, Any]:
        return {_INPUT: validate_json(text, adapter, partial=False, strict=True, contains_tool_data=True)}

    return Parser(f"the call of {handoff.tool_name}", written, parse, lambda _: adapter._type, handoff.input_json_schema, _ERRORS)


def _of_output(schema: AgentOutputSchemaBase, written: str) -> Parser:
    hint = getattr(schema, "output_type", Any)

    def parse(text: str) -> dict[str, Any]:
        return {OUTPUT: schema.validate_json(text)}

    return Parser("the output", written, parse, lambda _: hint, schema.json_schema(), _ERRORS, True)


class Parsing:
    """Hands the recorded values of one run to the framework."""

    def __init__(self, steps: AgentRun) -> None:
        self.steps = steps
        # By the address of the copy of a tool, a handoff or an output's schema: that copy, and the original.
        self.originals: dict[int, tuple[object, Any]] = {}
        self.by_call_id: dict[str, Values] = {}
        # Handoffs and outputs are parsed once, and without an id. Concurrent inner agents may write the same text.
        self.by_text: dict[tuple[int, str], list[Values]] = collections.defaultdict(list)

    def register(self, made: object, original: object) -> None:
        self.originals[id(made)] = made, original

    def parser(self, made: object, written: str) -> Parser | None:
        if id(made) not in self.originals:
            return None
        original = self.originals[id(made)][1]
        if isinstance(original, AgentOutputSchemaBase):
            return _of_output(original, written)
        return _of_tool(original, written) if isinstance(original, FunctionTool) else _of_handoff(original, written)

    def written(self, response: ModelResponse, targets: dict[str, list[Any]], output_schema: object) -> dict[str, tuple[object, str]]:
        """By the keys of readings: what parses, and the text."""
        calls = _calls(response)
        if not calls and (messages := [one for one in response.output if one.type == "message"]):
            return {OUTPUT: (output_schema, text)} if (text := ItemHelpers.extract_text(messages[-1])) else {}
        found = {key: (targets.get(get_tool_call_qualified_name(call) or ""), call.arguments) for key, call in calls.items()}
        return {key: (made[0], text) for key, (made, text) in found.items() if made}

    def parsers(self, written: dict[str, tuple[object, str]]) -> dict[str, Parser]:
        return {key: parser for key, one in written.items() if (parser := self.parser(*one))}

    def follow(self, stored: dict[str, Any], response: ModelResponse, written: dict[str, tuple[object, str]]) -> None:
        calls = _calls(response)
        for key, values in readings.follow(self.steps, stored, self.parsers(written)).items():
            made, text = written[key]
            if isinstance(made, FunctionTool):
                self.follow_call(made, calls[key].call_id, values)
            else:
                self.by_text[id(made), text].append(values)

    def follow_call(self, made: FunctionTool, call_id: str, values: Values) -> None:
        self.by_call_id[call_id] = values
        if values.needs_approval:
            self.steps.marked_ids.add(call_id)
        # Not every tool gets a policy, because the framework then wants approval for a call with empty arguments.
        if made.needs_approval is False and self.steps.needs_approval(call_id):
            made.needs_approval = self.recorded_policy

    async def recorded_policy(self, _context: object, _written: object, call_id: str) -> bool:
        return self.steps.needs_approval(call_id)

    def take(self, made: object, text: str) -> Values | None:
        if waiting := self.by_text.get((id(made), text)):
            return waiting.pop(0)
        return readings.settle(self.steps, parser) if (parser := self.parser(made, text)) else None

    def output_schema(self, schema: Any) -> Any:
        self.register(made := copy.copy(schema), schema)
        vars(made)["validate_json"] = lambda text: values()[OUTPUT] if (values := self.take(made, text)) else None
        return made

    def handing_over(self, made: object, invoke: Any, text: str) -> Any:
        """The framework's invocation of a handoff, with the recorded input."""
        if not (values := self.take(made, text)):
            return invoke
        return rebound(invoke, type_adapter=types.SimpleNamespace(validate_json=lambda *_, **__: values()[_INPUT]))

    def arguments(self, call_id: str) -> dict[str, Any] | None:
        shown: dict[str, Any] | None = self.steps.run.convert(self.by_call_id[call_id].arguments)
        return shown

    def approval_policy(self, policy: Any) -> Any:
        """The framework asks its policy only about arguments that parsing leaves unchanged. It would judge that by today's code."""
        if not callable(policy):
            return policy

        async def decide(context: Any, written: dict[str, Any], call_id: str) -> bool:
            # A replay asks the policy, too, because it may draw values.
            verdict = self.arguments(call_id) != written or policy(context, written, call_id)
            if await verdict if inspect.isawaitable(verdict) else verdict:
                self.steps.pin_approval(call_id)
            return self.steps.needs_approval(call_id)

        return decide

    def invoking(self, invoke: Any) -> Callable[[Any, str], Any]:
        """The framework's invocation of a tool, with the recorded arguments."""
        cells = captured(invoke)

        def prepared(values: Values, text: str, _: str) -> PreparedFunctionArguments:
            return PreparedFunctionArguments(None, text, *cells["schema"].to_call_args(types.SimpleNamespace(**values())))

        async def with_values(context: Any, text: str) -> Any:
            if not (values := self.by_call_id.get(context.tool_call_id)):
                return await invoke(context, text)
            if "params_adapter" in cells:
                adapter = types.SimpleNamespace(validate_python=lambda _: values()[_INPUT])
                return await rebound(invoke, params_adapter=adapter)(context, text)
            if "schema" in cells:
                return await rebound(invoke, _prepare_arguments=functools.partial(prepared, values))(context, text)
            try:
                values()
            except ModelBehaviorError as error:
                # A tool that parses by itself has no handler of errors.
                return default_tool_error_function(context, error)
            return await invoke(context, text)

        return with_values
