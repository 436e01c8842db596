"""Changed code continues rightly, or stalls: a random edit of a random function is deployed at each event, and rolled back."""

import asyncio
import collections
import contextlib
import itertools
import random
from typing import NamedTuple

import pydantic
import pytest
import raftoral.testing

from functions.memory_history import Decider, History, payloads
from functions.sites import IS_LONG

PROGRAM_COUNT = 40 * (50 if IS_LONG else 1)
MOVE_COUNT = PROGRAM_COUNT // 8
TASK_COUNT_MAX = 200
MODELS = {
    "first": pydantic.create_model("Item", count=(int, 1)),
    "optional field": pydantic.create_model("Item", count=(int, 1), note=(str, "")),
    "required field": pydantic.create_model("Item", count=(int, 1), note=(str, ...)),
    "renamed field": pydantic.create_model("Item", quantity=(int, 1)),
    "other type": pydantic.create_model("Item", count=(list[int], ...)),
}


class Line(NamedTuple):
    label: str
    kind: str
    seconds: int | None


class Program(NamedTuple):
    branches: list[list[Line]]
    model: str = "first"

    @property
    def lines(self):
        return list(itertools.chain(*self.branches))


def new_line(chance, label):
    kind = chance.choice(["step", "item", "item", "sleep", "sleep", "timeout", "uuid", "uuid", "random", "signal a", "signal a", "signal b"])
    has_timer = kind in ("sleep", "timeout") or kind.startswith("signal") and chance.random() < 0.5
    return Line(label, kind, chance.randint(1, 100_000) if has_timer else None)


def edit(chance, program):
    """Returns the new program, and the lines that have come, gone or moved."""
    branches = [list(lines) for lines in program.branches]
    lines = chance.choice(branches)
    index = chance.randrange(len(lines) - 1)
    match chance.choice(["add", "add", "remove", "remove", "swap", "model"]):
        case "add":
            lines.insert(index, new_line(chance, "added"))
            return Program(branches), [lines[index]]
        case "remove":
            return Program(branches), [lines.pop(index)]
        case "swap":
            lines[index], lines[index + 1] = lines[index + 1], lines[index]
            return Program(branches), lines[index : index + 2]
    return Program(branches, chance.choice(list(MODELS))), []


def move_draw(chance, program):
    """Returns two programs that have their only UUID at different points, and its line."""
    drawn, (first, *others) = Line("moved", "uuid", None), ([one for one in lines if one.kind != "uuid"] for lines in program.branches)
    first.append(Line("last", "step", None))
    return *(Program([[*first[:index], drawn, *first[index:]], *others]) for index in chance.sample(range(len(first) + 1), 2)), [drawn]


def release(program, is_strict):
    """Its `seen` has what each line has got, in the order of execution."""
    app, model = raftoral.App("changes", strict=is_strict), MODELS[program.model]

    def fetch() -> model: ...

    async def outcome(ctx, line):
        began = asyncio.get_running_loop().time()
        with contextlib.suppress(TimeoutError):
            match line.kind.split():
                case ["step"]:
                    return next(iter(await ctx.options(name=line.label).step(fetch)))[1]
                case ["item"]:
                    return next(iter(await ctx.options(id=line.label).step(fetch)))[1]
                case ["signal", name]:
                    return next(iter(await ctx.receive(name, model, timeout=line.seconds, shared=True)))[1]
                case ["sleep"]:
                    await ctx.sleep(line.seconds)
                case ["timeout"]:
                    async with asyncio.timeout(line.seconds):
                        await asyncio.Event().wait()
                case _:
                    return getattr(ctx, line.kind)()
        return "waited" if asyncio.get_running_loop().time() - began >= line.seconds else "woke early"

    async def follow(ctx, lines, seen):
        for line in lines:
            try:
                seen[line] = await outcome(ctx, line)
            except Exception:  # noqa: BLE001
                seen[line] = "fell back"

    @app.function
    async def work(ctx):
        app.seen = {}
        await asyncio.gather(*(follow(ctx, lines, app.seen) for lines in program.branches))

    return app


def add_event(chance, history):
    value = MODELS["first"](count=len(history.events))
    match chance.choice(["signal"] + ["step"] * 3 * bool(history.steps) + ["timer"] * 2 * bool(history.timers)):
        case "signal":
            history.signal(chance.choice("aab"), value)
        case "step":
            history.complete(chance.choice(list(history.steps)), payloads(value))
        case "timer":
            history.fire()


def judge(before, after):
    """The lines that have got something wrong."""
    return {
        line: (before.get(line), value)
        for line, value in after.items()
        if before.get(line, value) != value or line not in before and value in ("fell back", "woke early")
    }


def is_pure(before, after):
    """Whether the same calls have had the same outcomes, and only go to other variables. No SDK can see that.

    An ended wait may have another length. A draw that only one side has reached counts as removed or added, which is harmless.
    """

    def calls(seen, skipped=()):
        return [(line.kind, "waited" if value == "woke early" else value) for line, value in seen.items() if line not in skipped]

    single = [line for line in before.keys() ^ after.keys() if line.kind in ("uuid", "random")]
    return any(calls(before, skipped) == calls(after, skipped) for skipped in ((), single))


def advance(chance, history, app, seen, task_count):
    """Returns what the last completed task has seen, and the error of the task that has stalled."""
    with Decider(app) as decider:
        for _ in range(task_count):
            if history.is_closed:
                break
            add_event(chance, history)
            if error := history.decide(decider):
                return seen, error
            assert not judge(seen, app.seen)
            seen = dict(app.seen)
    return seen, None


def verdict(app, history, folder):
    try:
        raftoral.testing.replay(app, history.export(folder / "runs.jsonl"))
    except (raftoral.UsageError, ValueError) as error:
        return error
    return None


def deploy(chance, history, seen, old, new, folder):
    """Returns whether the new code has stalled."""
    with Decider(new) as decider:
        error = history.decide(decider)
    replayed = dict(new.seen)
    if chance.random() < 0.1:
        assert type(verdict(new, history, folder)) is type(error)
    if error:
        assert isinstance(error, raftoral.UsageError), error
        assert advance(chance, history, old, seen, TASK_COUNT_MAX)[1] is None and history.is_closed, "a rollback ends a stall"
        return True
    assert not judge(seen, replayed) or is_pure(seen, replayed)
    seen, error = advance(chance, history, new, replayed, chance.randint(1, 4))
    is_unfit = isinstance(error, ValueError) or "raftoral workflow discard" in str(error)
    assert error is None or is_unfit, "code that has fitted once can only meet an unfit result or signal"
    if not history.is_closed:
        with Decider(old) as decider:
            error = history.decide(decider)
        assert error or not judge(seen, old.seen) or is_pure(seen, old.seen)
    return False


@pytest.mark.parametrize("is_strict", [True, False], ids=["strict", "lenient"])
def test_changed_code_sees_what_the_run_has_seen_or_stalls_until_a_rollback(is_strict, tmp_path):
    stalls = collections.Counter()
    for seed in range(PROGRAM_COUNT + MOVE_COUNT):
        chance = random.Random(f"{seed} {is_strict}")
        sizes = chance.choice([[4], [6], [3, 3]])
        program = Program([[new_line(chance, f"{branch}.{index}") for index in range(size)] for branch, size in enumerate(sizes)])
        changed, touched = edit(chance, program)
        if seed >= PROGRAM_COUNT:
            program, changed, touched = move_draw(chance, program)
        has_twin = any(one != other and one.kind == other.kind not in ("step", "item") for one in touched for other in program.lines)
        is_harmless = changed.model in ("first", "optional field") and not has_twin and [one.kind for one in touched] in ([], ["uuid"], ["random"])
        is_harmless &= seed < PROGRAM_COUNT
        running, old, new = (release(one, is_strict) for one in (program, program, changed))
        history = History("work", "changes")
        with Decider(running) as decider:
            for _ in range(TASK_COUNT_MAX):
                assert history.decide(decider) is None
                if history.is_closed:
                    break
                try:
                    has_stalled = deploy(chance, history.copy(), running.seen, old, new, tmp_path)
                    assert not (has_stalled and is_harmless)
                except AssertionError as error:
                    error.add_note(f"seed {seed}, after event {len(history.events)}:\n{program}\n{changed}")
                    raise
                stalls[has_stalled] += 1
                add_event(chance, history)
    print(f"{stalls[False]} deploys have continued, and {stalls[True]} have stalled")
    assert min(stalls[False], stalls[True]) > PROGRAM_COUNT / 4
