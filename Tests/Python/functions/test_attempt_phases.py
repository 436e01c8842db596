"""Both SDKs have the state machine of attempts.txt, and no path through it runs a body twice or loses an outcome."""

import itertools
import json
import math
import typing
from pathlib import Path

from raftoral._worker import phases

from functions.programs import output
from functions.sites import node_command
from support.reference_data import REPOSITORY

LINES = [line for line in Path(__file__).with_name("attempts.txt").read_text().splitlines() if line and not line.startswith("#")]
ROWS = [[cell.strip() for cell in line.split("|")] for line in LINES]
TABLE = {(phase, event): [following, action or None] for phase, event, following, action in ROWS}
PHASES, EVENTS = [str(phase) for phase in phases.Phase], typing.get_args(phases.Event)
ENDS = "return", "doubt", "throw"


def transition(phase, event):
    (machine := phases.Machine()).phase = phases.Phase(phase)
    action = machine.advance(event)
    return machine.phase, action


def answers(language, name, questions):
    """Calls a function of the SDK's module `phases` with each list of arguments."""
    if language == "python":
        return [{"transition": transition, "patience": phases.patience}[name](*arguments) for arguments in questions]
    script = f"""const ask = require("./SDKs/TypeScript/dist/worker/phases").{name};
        const seconds = (span) => (span === Infinity ? span : span / 1000);
        const write = (answer) => (Array.isArray(answer) ? JSON.stringify([answer[0], answer[1]]) : seconds(answer));
        for (const one of {json.dumps(questions)}) console.log(`${{write(ask(...one))}}`);"""
    return [json.loads(line) for line in output(REPOSITORY, *node_command(), "-e", script).splitlines()]


def test_each_event_in_each_phase_follows_the_table(language):
    pairs = list(itertools.product(PHASES, EVENTS))
    assert set(TABLE) <= set(pairs)
    found = dict(zip(pairs, map(list, answers(language, "transition", pairs)), strict=True))
    assert found == {pair: TABLE.get(pair, [pair[0], None]) for pair in pairs}


def test_a_report_waits_for_a_body_that_a_compensation_could_overtake(language):
    usual = {"cancelled": math.inf, "silent": math.inf, "late": math.inf, "timeout": 0, "lost": 1, "shutdown": 1}
    assert set(usual) == set(typing.get_args(phases.Abortion))
    assert answers(language, "patience", [(reason, False) for reason in usual]) == list(usual.values())
    assert answers(language, "patience", [(reason, True) for reason in usual]) == [math.inf] * len(usual)


def paths(phase="waiting", taken=()):
    """The events and actions of each way to the end. The table has no cycle, or this would not end."""
    choices = [(event, *TABLE[phase, event]) for event in EVENTS if (phase, event) in TABLE]
    assert bool(choices) == (phase != "done")
    for event, following, action in choices:
        yield from paths(following, (*taken, event, action))
    if not choices:
        yield taken


def test_each_path_has_at_most_one_body_and_one_report_under_way():
    for path in paths():
        traffic = [word for word in path if word in ("report outcome", "report abortion", "deliver", "give up")]
        assert traffic and all(word.startswith("report") == (index % 2 == 0) for index, word in enumerate(traffic)), path
        assert len(traffic) % 2 == 0 and path.count("report outcome") <= 1 and path.count("begin body") <= 1, path
        if "begin body" in path:
            assert "confirm" in path and not {"abort", *traffic} & set(path[: path.index("begin body")]), path
        if "give up" not in path:
            assert ("begin body" in path) == any(end in path for end in ENDS), path
            assert "return" not in path or "report outcome" in path, path
