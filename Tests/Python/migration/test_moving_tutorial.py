"""The tutorial of docs/temporal/moving.md, with its commands as they stand, but for ports and paths."""

import pathlib
import re
import signal
import sys

from manual.documents import lines_of_blocks
from migration.moves import Move
from support.nodes import Program, free_port, wait_for
from support.reference_data import REPOSITORY
from support.temporal_program import output

PAGE = REPOSITORY / "docs/temporal/moving.md"


def test_the_order_of_the_tutorial_moves(processes, program):
    ports = {"7233": free_port(), "5001": free_port()}

    def local(text):
        text = re.sub("|".join(ports), lambda port: str(ports[port[0]]), text)
        return text.replace(" Examples/", f" {REPOSITORY}/Examples/")

    lines = [local(line) for block in lines_of_blocks(PAGE) for line in block if "temporal:7233" not in line]
    page = local(PAGE.read_text())
    path = f"{program.parent}:{pathlib.Path(sys.executable).parent}"
    settings = f"HOME={processes.directory} PATH={path} TEMPORAL_VERSION_CHECK_DISABLED=1"

    def enter(until=""):
        command = Program(["sh", "-c", f"exec env -i {settings} {lines.pop(0)}"], processes.directory)
        processes.started.append(command)
        wait_for(until, lambda: until in command.out.text + command.err.text or not command.is_running)
        assert not until or command.is_running, command.out.text + command.err.text
        return command

    for port in ports.values():
        enter(until=f":{port}")
    worker = enter(until="waiting for tasks")
    output(enter())
    move = Move(processes, *(f"127.0.0.1:{port}" for port in ports.values()), "shop")
    before = list(move.there("order-1").history(having="timer_started").history.events)
    move.until_listed(1)
    assert "Expected pause" in output(enter())

    command, waiting = enter(), re.search("then says `(.*?)`", page)[1]
    wait_for(waiting, lambda: waiting in command.err.text or not command.is_running)
    worker.send(signal.SIGTERM)
    enter(until="waiting for tasks")
    assert re.search("```text\n(.*?)```", page, re.DOTALL)[1] in output(command)

    output(enter())
    assert re.search("The result is `(.*?)`", page)[1] in output(enter())
    assert not lines
    assert move.here("order-1").history().history.events[: len(before)] == before
    move.there("order-1").history(having="workflow_execution_terminated")
    move.close()
