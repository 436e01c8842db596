"""A durable agent gives what its framework's own `run` gives: answer, usage, errors, effects, and the requests that the model gets.

Each drawn agent runs both ways against one scripted model. Only the durable run meets outages, cut responses and replays.
`--seed=N -k CLIENT` begins with the agent of a failure.
"""

import asyncio
import contextlib
import difflib
import gc
import importlib
import json
import pprint
import re

import pytest
import raftoral
from raftoral import testing

from functions.generated_agents import STATED_DELAY, STATED_DELAY_SECONDS, draw
from functions.model_server import ModelServer
from functions.scripted_mcp import ScriptedMcp
from functions.sites import needs_raftoral
from support import run_options

pytestmark = needs_raftoral
FURTHER_CLIENTS = ["pydantic-chat", "pydantic-anthropic", "pydantic-google", "pydantic-groq", "openai-chat"]
CLIENTS = ["pydantic-responses", "openai-responses", *(pytest.param(name, marks=pytest.mark.variant) for name in FURTHER_CLIENTS)]
AGENT_COUNT = run_options.size(6, 300)
# A second, replayed agent continues a stored response, after a merged request and a dynamic system prompt.
KEPT_SEEDS = {"pydantic-responses": [815635348]}
PATIENCE_SECONDS = 120
INNER_TEXT = re.compile("fine|paid|refunded|Tool execution was not")
# What the model and the frameworks draw, and the suffix that a durable run gives to the id of a call.
DRAWN, SUFFIX = re.compile(r"[0-9a-f]{32}"), re.compile(r"--[0-9a-f]{6}[0-9]+")


@pytest.fixture(scope="module")
def model(program):
    with ModelServer() as server, pytest.MonkeyPatch.context() as patch:
        for name, value in server.variables.items():
            patch.setenv(name, value)
        patch.setenv("PATH", str(program.parent), prepend=":")
        yield server


def imported(name):
    """As conftest.py does for what tests import at once: the garbage collector need not search a framework."""
    gc.disable()
    try:
        return importlib.import_module(name)
    finally:
        gc.freeze()
        gc.enable()


def public_class(error):
    return next(kind for kind in type(error).__mro__ if not kind.__name__.startswith("_"))


def described(error, expected=None):
    """An error counts as the expected class if `except` would catch it by that."""
    kind = expected if expected and isinstance(error, expected) else public_class(error)
    # A step's failure begins with the step's name, and a quoted response has times.
    message = str(error).rpartition("Declined: ")[2].partition(", body:\n")[0]
    # OpenAI Agents names the kind of its request.
    message = message.replace("stream terminated", "response terminated")
    shown = {"class": kind.__name__, "message": message, "status": getattr(error, "status_code", None)}
    return shown | {"members": [described(one) for one in getattr(error, "exceptions", ())]}


class Comparison:
    """Runs the agents of one client. One worker keeps its runs in its cache, and the other replays them for each workflow task."""

    def __init__(self, client, model):
        name, self.client = client.split("-")
        self.framework, self.model = imported(f"functions.generated_agents_of_{name}"), model
        self.models = self.framework.models(self.client, model.url)
        self.stack, self.functions = contextlib.AsyncExitStack(), {}
        self.mcp = self.stack.enter_context(ScriptedMcp(lambda text: self.built.note(text)))

    async def function(self, is_replayed):
        async def converse(ctx: raftoral.Context) -> None:
            await self.converse_durably(ctx)

        if is_replayed not in self.functions:
            app = raftoral.App("agents")
            self.functions[is_replayed] = app.function(converse, name="converse")
            await self.stack.enter_async_context(testing.serve(app, cache=0 if is_replayed else 10))
        return self.functions[is_replayed]

    async def aclose(self):
        await self.stack.aclose()

    async def converse(self, *ctx, **options):
        seen = {"results": [], "texts": [], "usage": None, "error": None}
        try:
            await self.built.converse(seen, *ctx, **options)
        except Exception as error:  # noqa: BLE001
            seen["error"] = error
        return seen

    async def converse_durably(self, ctx):
        async def approve(call):
            return await ctx.options(id=call.id).step(self.built.approves, call.name, call.arguments)

        began, options = await ctx.now(), {"stream": True} if "stream" in self.case.features else {}
        # A step that is retried in vain must not pause, because the test would wait for it.
        seen = await self.converse(ctx, approve=approve, model_options={"attempts": 4, "on_max_attempts": "fail"}, **options)
        # Without the cache, the outcome is then that of a replay of the whole agent.
        await ctx.sleep(1)
        self.seen, self.seconds = seen, (await ctx.now() - began).total_seconds()
        if seen["error"]:
            raise seen["error"]

    def observed(self, seen, expected_class=None):
        requests, self.model.answered, self.model.requests = self.model.answered, [], []
        effects, self.built.effects = sorted(self.built.effects), []
        if "stream" in self.case.features:
            requests = [(prompt, {name: one for name, one in request.items() if not name.startswith("stream")}) for prompt, request in requests]
        shown = seen | {
            "error": seen["error"] and described(seen["error"], expected_class),
            "requests": [request for prompt, request in requests if prompt in self.case.prompts],
            "inner requests": sorted(numbered(json.dumps(request)) for prompt, request in requests if prompt not in self.case.prompts),
            "effects": effects,
        }
        if seen["error"] and self.case.has_parallel_calls:
            # An error aborts the other calls of its turn, wherever they are.
            shown |= {"usage": None, "inner requests": None, "effects": None}
        return shown | {"results": json.loads(SUFFIX.sub("", json.dumps(seen["results"], default=str)))}

    async def differences(self, seed):
        self.case = case = draw(self.framework, self.client, seed)
        self.built = self.framework.Built(case, self.models, self.mcp.url)
        plain = await self.converse()
        expected = self.observed(plain) | {"has failed": bool(plain["error"]), "has waited as told": True, "retries of the client": 0}

        self.model.client_retry_count, self.seen = 0, None
        self.built.is_durable, self.model.faults = True, {case.prompts[0]: (unmet := list(case.faults))}
        run = await (await self.function("replay" in case.features)).start()
        try:
            await asyncio.wait_for(run.result(), PATIENCE_SECONDS)
            has_failed = False
        except raftoral.RunFailed:
            if not self.seen:
                raise
            has_failed = True
        found = self.observed(self.seen, plain["error"] and public_class(plain["error"]))
        delay = STATED_DELAY_SECONDS * (case.faults.count(STATED_DELAY) - unmet.count(STATED_DELAY))
        found |= {"has failed": has_failed, "has waited as told": self.seconds >= delay, "retries of the client": self.model.client_retry_count}
        if not plain["error"]:
            texts = plain["texts"] if "stream" in case.features else []
            # Inner agents may add theirs.
            expected["streamed"], found["streamed"] = texts, [one for one in await streamed(run) if one in texts or not INNER_TEXT.match(one)]
        return [line for name in expected for line in compared(name, expected[name], found[name])]


async def streamed(run):
    """The text of each step, as a reader that follows the manual keeps it."""
    texts = {}
    async for chunk in run.stream():
        texts[chunk.step] = texts.get(chunk.step, "") + chunk.value if chunk.kind == "value" else ""
    return [text for text in texts.values() if text]


def numbered(text):
    """Replaces each drawn id by its place among the text's ids."""
    numbers = {}
    return DRAWN.sub(lambda found: f"<{numbers.setdefault(found[0], len(numbers))}>", text)


def compared(name, expected, found):
    def lines(value):
        text = numbered(json.dumps(value, indent=1, sort_keys=True, default=str, ensure_ascii=False))
        return [line[:300] for line in re.sub(r"\.0\b(?=,?\n)", "", text).splitlines()]

    return list(difflib.unified_diff(lines(expected), lines(found), f"{name} of the plain run", f"{name} of the durable run", lineterm=""))[:40]


@pytest.mark.parametrize("client", CLIENTS)
def test_a_durable_agent_gives_what_the_plain_run_gives(model, client):
    async def compare():
        async with contextlib.aclosing(Comparison(client, model)) as comparison:
            for seed in [*range(first := run_options.seed(1), first + AGENT_COUNT), *KEPT_SEEDS.get(client, ())]:
                try:
                    if differences := await comparison.differences(seed):
                        pytest.fail("\n".join(differences), pytrace=False)
                except BaseException:
                    print(f"Repeat with --seed={seed} -k {client}\n{pprint.pformat(comparison.case, width=150, sort_dicts=False)}")
                    raise
            print(f"{client}: {AGENT_COUNT} agents from seed {first} on")

    asyncio.run(compare())
