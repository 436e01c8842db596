"""The tests of one runtime. Each runtime has a file of its own, so that pytest can run them side by side."""

import collections
import itertools
import json
import time
from pathlib import Path

import pytest

from contract import generator, shrinking
from contract.known_failures import KNOWN_FAILURES
from contract.rounds import Round
from support import run_options

STORED = {path.stem: json.loads(path.read_text()) for path in sorted(Path(__file__).with_name("cases").glob("*.json"))}
COUNT = int(run_options.value("programs") or run_options.size(30, full=2_000))
SEED = run_options.seed(usual=0)
ROUND_CASE_COUNT_MAX = 700
SHOWN_FIELDS = (
    "event",
    "name",
    "gate",
    "label",
    "attempt",
    "outcome",
    "worker",
    "version",
    "versions",
    "verdict",
    "message",
    "key",
    "seen",
)


def formatted(case):
    """JSON with one line for each outermost operation and each action."""

    def field(value):
        is_table = isinstance(value, list) and value and isinstance(value[0], dict)
        return "[\n" + ",\n".join(f"    {json.dumps(row)}" for row in value) + "\n  ]" if is_table else json.dumps(value)

    return "{\n" + ",\n".join(f'  "{name}": {field(value)}' for name, value in case.items()) + "\n}\n"


def explained(result):
    """The violation, the case, and its part of the ledger."""
    entries = itertools.dropwhile(lambda entry: entry["event"] != "start", result.evidence.entries)
    lines = [
        " ".join(str(entry[field]) for field in SHOWN_FIELDS if entry.get(field)) for entry in itertools.islice(entries, 100)
    ]
    return "\n".join(
        [f"{result.violation.rule}: {result.violation.message}", formatted(result.case), *lines, str(result.evidence.ending)]
    )


class Player:
    def __init__(self, runtime, program, folder):
        self.runtime, self.program, self.folder, self.numbers = runtime, program, folder, itertools.count()

    def play(self, cases):
        """Only the first round has three voters, which triple the work of the cluster. Every third one has no cache."""
        results = []
        for first in range(0, len(cases), ROUND_CASE_COUNT_MAX):
            number, began = next(self.numbers), time.monotonic()
            folder, batch = self.folder / f"round-{number}", cases[first : first + ROUND_CASE_COUNT_MAX]
            results += Round(self.runtime, self.program, folder, batch, 1 if number else 3, 0 if number % 3 == 2 else 1000).play()
            print(f"{self.runtime}: {len(batch)} cases in {time.monotonic() - began:.0f} s, in {folder}", flush=True)
        return results


class Contract:
    """A subclass names its `runtime`. The selected stored cases and the random ones share their rounds."""

    runtime: str

    def pytest_generate_tests(self, metafunc):
        if "name" in metafunc.fixturenames:
            metafunc.parametrize(
                "name", [name for name, case in STORED.items() if self.runtime in case.get("only", [self.runtime])]
            )

    @pytest.fixture(scope="class")
    @classmethod
    def player(cls, program, tmp_path_factory):
        return Player(cls.runtime, program, tmp_path_factory.mktemp(cls.runtime))

    @pytest.fixture(scope="class")
    @classmethod
    def results(cls, player, request):
        """The results by the name of a stored case, or by the number of a random one."""
        selected = [item for item in request.session.items if item.cls is request.cls]
        cases = {
            name: case for name, case in STORED.items() if any(item.name == f"test_stored_case[{name}]" for item in selected)
        }
        if any(item.name == "test_random_programs" for item in selected):
            cases |= {number: generator.draw(SEED, number, cls.runtime) for number in range(COUNT)}
        return dict(zip(cases, player.play(list(cases.values())), strict=True))

    def test_stored_case(self, results, name):
        result, rule, known = results[name], STORED[name]["rule"], KNOWN_FAILURES[self.runtime]
        broken = result.violation and result.violation.rule
        if broken and (broken != rule or rule not in known):
            pytest.fail(explained(result), pytrace=False)
        assert rule not in known or broken == rule, f"if issue {known[rule]} is fixed, remove {rule} from known_failures.py"

    def test_random_programs(self, results, player):
        known, broken = KNOWN_FAILURES[self.runtime], collections.defaultdict(list)
        for number in range(COUNT):
            if violation := results[number].violation:
                broken[violation.rule].append(number)
        endings = [results[number].evidence.ending for number in range(COUNT)]
        print(f"--seed={SEED}:", dict(collections.Counter(ending.wait or ending.status for ending in endings)))
        for rule, numbers in broken.items():
            note = f" (issue {known[rule]})" if rule in known else ""
            print(f"{rule}{note}: {len(numbers)} of {COUNT} programs, first number {numbers[0] + 1}")
            (player.folder / f"{rule}.txt").write_text("\n\n".join(explained(results[number]) for number in numbers))
        new = {
            rule: min((results[number] for number in numbers), key=lambda result: shrinking.size(result.case))
            for rule, numbers in broken.items()
            if rule not in known
        }
        cases = {rule: result.case for rule, result in new.items()}
        for rule, case in (shrinking.shrink(cases, player.play) if "shrink" in run_options.WITH else cases).items():
            (player.folder / f"{rule}.json").write_text(formatted({"rule": rule, **case}))
        if new:
            head = f"With --seed={SEED}, programs break {', '.join(new)}. {player.folder} has a case for each."
            pytest.fail("\n\n".join([head, *map(explained, new.values())]), pytrace=False)
