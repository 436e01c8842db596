"""None and bytes as the answers to a paused step of a Python function, from each kind of client."""

import asyncio
import subprocess
import uuid
from typing import Any

import pytest
import raftoral

from functions.sealing import Sealing
from functions.sites import interpreter, needs_raftoral
from support.nodes import PATIENCE

ANSWER = """
const [address, queue, pause, value] = process.argv.slice(1), app = new (require("raftoral").App)("caller");
const answer = () => app.remote("pay", { queue }).handle(queue).completeStep(pause, value === "None" ? undefined : Buffer.from("x"));
app.connect(address).then((connection) => answer().then(connection.close));
"""
CASES = [(None, int, False), (b"x", str, False), (None, int | None, True), (None, None, True), (None, Any, True), (b"x", bytes, True)]


@needs_raftoral
@pytest.mark.parametrize(
    ("caller", "value", "hint", "fits"),
    [*(("python", *case) for case in CASES), *(("typescript", *case) for case in CASES[:3]), ("command", *CASES[0])],
)
def test_an_answer_must_fit_the_type_hint(program, address, caller, value, hint, fits):
    app = raftoral.App(queue := uuid.uuid4().hex, lease=120)

    async def charge() -> hint:
        raise ConnectionError

    @app.function
    async def pay(ctx):
        return await ctx.options(attempts=2, backoff=0.001).step(charge)

    async def answer(run, pause):
        if caller == "python":
            return await run.complete_step(pause, value)
        if caller == "typescript":
            command = [*node, "-e", ANSWER, address, queue, pause, str(value)]
        else:
            command = [program, "step", "complete", queue, "--result", "null", "--address", address]
        await asyncio.to_thread(subprocess.run, command, check=True)

    async def main():
        async with asyncio.timeout(PATIENCE), app.serve(address, codec=Sealing() if caller == "python" else None):
            run = await pay.options(id=queue).start()
            while not (pauses := [step.pause for step in (await run.describe()).steps if step.pause]):
                await asyncio.sleep(0.02)
            for _ in range(2 if caller == "python" else 1):
                await answer(run, pauses[0])
            while (seen := await run.describe()).status == "running" and "does not fit" not in str(seen.wait):
                await asyncio.sleep(0.02)
            assert seen.status == ("completed" if fits else "running")
            assert not fits or await run.result() == value

    node = interpreter(caller)
    asyncio.run(main())
