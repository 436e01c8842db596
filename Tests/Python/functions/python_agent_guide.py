"""Checks the Python examples of docs/functions/agents.md. test_agent_guide.py runs this file with a model."""

import os
import sys
import time
from pathlib import Path

from raftoral.testing import serve_blocking

from functions.model_server import call, script

sys.path.append(str(Path(__file__).resolve().parents[3] / "Examples/Functions"))
from guide import agents_openai, agents_pydantic
from guide.services import journal


def approved(run, *decisions):
    deadline = time.monotonic() + 120
    for index, decision in enumerate(decisions):
        while len(mails := [line for line in journal if line.startswith("mailed")]) <= index:
            assert time.monotonic() < deadline
            time.sleep(0.02)
        run.signal(f"approval-{mails[index].split()[-1]}", decision)
    return run.result()


with serve_blocking(agents_pydantic.app, steps={"count": lambda shelf: f"none on {shelf}"}) as client:
    assert client.start(agents_pydantic.assist, script([call("count", shelf="A")])).result() == "none on A"
    # Nobody answers the third question, so it times out.
    answer = approved(client.start(agents_pydantic.assist, os.environ["SCRIPT"]), True, True)
    assert answer.count("receipt for 5") == journal.count("charged 5") == 2 and "denied" in answer
    journal.clear()
    chat = client.start(agents_pydantic.chat, [])
    for question in script([call("reserve", item="pen")]), script([call("reserve", item="ink")]), "":
        chat.signal("question", question)
    assert chat.result() == ["pen", "ink"] and journal == ["reserved pen", "reserved ink"]

with serve_blocking(agents_openai.app) as client:
    assert client.start(agents_openai.assist, script("Hello")).result() == "Hello"
    question = script([call("transfer_to_billing")], [call("charge", cents=7)])
    assert approved(client.start(agents_openai.assist, question), True).endswith("receipt for 7")
