"""`make bench NAME=instructions` makes the calls that the Python SDK makes, and notices a rise."""

import asyncio
import contextlib
import importlib

import pytest
import raftoral
from google.protobuf.message import Message
from raftoral._wire import channel
from raftoral._wire import schema as pb

from support.reference_data import REPOSITORY

STEP_COUNT = 3
COUNTED = {method.path: method for method in (pb.StartWorkflowExecution, pb.RespondWorkflowTaskCompleted, pb.FinishStep)}


@pytest.fixture
def benchmark(monkeypatch):
    monkeypatch.syspath_prepend(REPOSITORY / "Benchmarks")
    return lambda name: importlib.import_module(f"instructions.{name}")


def shape(message):
    """The fields that are set, with their numbers and the keys of their maps. Texts and bytes differ from run to run."""
    if not isinstance(message, Message):
        return type(message) if isinstance(message, str | bytes) else message
    fields = {}
    for field, content in message.ListFields():
        if field.name == "decisions":
            fields[field.name] = shape(pb.RespondWorkflowTaskCompletedRequest.FromString(content))
        elif hasattr(content, "keys"):
            fields[field.name] = {key: shape(content[key]) for key in content}
        else:
            fields[field.name] = [shape(item) for item in content] if hasattr(content, "append") else shape(content)
    return fields


def shapes(calls):
    return [(path, shape(COUNTED[path].request.FromString(data))) for path, data in calls]


async def increment(number: int) -> int:
    return number + 1


async def run_on_sdk(sent):
    """Leaves the calls of a second run in `sent`. In the first, the worker learns that it may decide ahead of a response."""
    app = raftoral.App("of-the-sdk")

    @app.function
    async def sequence(ctx: raftoral.Context, count: int) -> int:
        number = 0
        for _ in range(count):
            number = await ctx.step(increment, number)
        return number

    async with app.serve():
        for _ in range(2):
            sent.clear()
            assert await (await sequence.start(STEP_COUNT)).result() == STEP_COUNT


def test_the_counted_function_makes_the_calls_of_the_sdk(processes, benchmark, monkeypatch):
    address = processes.node("--bootstrap").wait_until_running().address
    workloads, lockstep = benchmark("workloads"), benchmark("lockstep")
    counted, sent = [], []

    class Recorder(lockstep.Lockstep):
        def begin(self, path, request):
            counted.append((path, request))
            return super().begin(path, request)

    class RecordedCall(channel.Call):
        def __init__(self, owner, method, data, *rest):
            if method.path in COUNTED:
                sent.append((method.path, data))
            super().__init__(owner, method, data, *rest)

    monkeypatch.setattr(workloads, "AT_ONCE", 1)
    with contextlib.closing(Recorder(address)) as link:
        workloads.function(link, STEP_COUNT)
    monkeypatch.setattr(channel, "Call", RecordedCall)
    monkeypatch.setenv("RAFTORAL_ADDRESS", address)
    asyncio.run(run_on_sdk(sent))
    assert shapes(counted) == shapes(sent)


def test_a_count_fails_from_two_percent_above_the_stored_one(benchmark):
    counts = {"lower": 900, "near": 1_019, "risen": 1_020, "new": 1}
    assert benchmark("count").risen(counts, dict.fromkeys(["lower", "near", "risen"], 1_000)) == ["risen", "new"]
