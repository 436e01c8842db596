"""Guarantee 14 for random types and values: each comes back as it was stored, within a language and through the other one."""

import collections
import contextlib
import dataclasses
import itertools
import json
import random
import subprocess
import tempfile
import uuid
from typing import Any
from unittest import mock

import hypothesis
import pydantic
import pytest
from hypothesis import strategies as st
from raftoral._errors import Unfit, Unstorable
from raftoral._values.rules import FORMAT_1, FORMAT_2, LENIENT, STRICT, UNKNOWN
from raftoral._values.stored import columns, notes
from raftoral._values.stored.hints import hint_of
from raftoral._values.stored.records import MISSING
from raftoral._values.stored.shapes import Problem
from raftoral._wire import schema as pb
from raftoral._wire.names import NOTES_KEY

from functions.generated_values import TEXTS, History, portrait, typed
from functions.sites import IS_LONG, node_command
from functions.validated_values import CENTS, LATER, PARTS, STRIPPED, TIMES, record_with, visible
from support.nodes import PATIENCE
from support.reference_data import REPOSITORY

SCALE = 50 if IS_LONG else 1
# Otherwise its caches land in the repository.
hypothesis.configuration.set_hypothesis_home_dir(f"{tempfile.gettempdir()}/raftoral-hypothesis")


def for_all(strategy, count, check):
    options = {"database": None, "deadline": None, "suppress_health_check": list(hypothesis.HealthCheck), "report_multiple_bugs": False}
    settings = hypothesis.settings(max_examples=count * SCALE, phases=[hypothesis.Phase.generate], **options)
    hypothesis.seed(14)(settings(hypothesis.given(strategy)(lambda drawn: check(drawn))))()


def check_round_trips(*each_rules):
    def check(data):
        hint, values = data.draw(typed())
        for value in [data.draw(values) for _ in range(3)]:
            for rules in each_rules:
                # The sender of a signal does not know the hint.
                for known in hint, UNKNOWN:
                    packed = rules.pack(value, known, "it")
                    if known is hint or len(packed.payloads[0].metadata) > 1:
                        assert portrait(rules.step_result("it", packed, hint)) == portrait(value), "wrong result"

    for_all(st.data(), 150, check)


def test_a_python_value_comes_back_as_it_was_stored(caplog):
    check_round_trips(LENIENT, STRICT)
    assert not caplog.records


def test_the_short_way_accepts_only_what_the_long_way_gives_alike():
    counts = collections.Counter()

    def check(data):
        (hint, values), (other, others) = data.draw(typed()), data.draw(typed(1))
        rows = [data.draw(values) for _ in range(3)]
        mixed = [*rows, data.draw(others)]
        cases = [(rows[0], hint), (rows[0], other), (rows, list[hint]), (mixed, list[hint]), (mixed, list[hint | other]), (rows, Any), (rows, None)]
        # Nothing has validated these fields.
        box = pydantic.create_model("Box", __config__={"arbitrary_types_allowed": True}, a=hint, b=(float, 0))
        cases += [([box.model_construct(a=one) for one in items], list[box]) for items in (rows, mixed)]
        for (value, source), rules in itertools.product(cases, [STRICT, LENIENT]):
            declared, is_strict = source and hint_of(source), rules is STRICT
            short = notes.write_short(value, declared, is_strict)
            try:
                stored = notes.write(value, declared, is_strict)
            except Problem:
                assert not short
                continue
            if short:
                assert short == stored
            counts["written", bool(short)] += 1
            for reader in source or list[hint], list[other], other:
                if (stored.notes or hint_of(reader).is_json) and (read := columns.read(stored.data, stored.notes, hint_of(reader), is_strict)) is not MISSING:
                    payload = pb.Payload(data=stored.data, metadata={"encoding": b"json/plain", NOTES_KEY: stored.notes})
                    with mock.patch.object(columns, "read", return_value=MISSING):
                        assert portrait(rules.take(payload, reader, "it", history := History(), "it", True, True)) == portrait(read)
                    assert not history.markers
                    counts["read", True] += 1

    for_all(st.data(), 100, check)
    assert len(counts) == 3 and min(counts.values()) > 100, counts


def test_the_short_way_spells_numbers_as_json_does_and_leaves_texts_alone():
    numbers = [1e-5, -1e-5, 1.2e-5, 1e-7, 1e-70, 1.1e-7, 1e16, 1.1e16, 9e15, 1e-4, 0.0]
    parts = [*numbers, "0.00001", "[1e-7]", "1e+16"]
    for value in [*map(list, itertools.product(parts, repeat=3)), [number / 1e7 for number in range(100)]]:
        assert notes.write_short(value, None, True).data == json.dumps(value, separators=(",", ":")).encode()
    for shift in range(16):
        assert not notes.write_short(["x" * shift, 10**5_000], None, True)


def test_the_judge_finds_the_wrong_results_of_format_1():
    def check(data):
        hint, values = data.draw(typed(1))
        value = data.draw(values)
        with contextlib.suppress(RuntimeError, ValueError, TypeError):
            assert portrait(FORMAT_1.unpack(FORMAT_1.pack(value, hint, "it"), hint, "it")) == portrait(value), "wrong result"

    with pytest.raises(AssertionError, match="wrong result"):
        for_all(st.data(), 150, check)


@pytest.mark.filterwarnings("ignore:Pydantic serializer warnings")
@pytest.mark.parametrize("style", ["model", "annotated model", "whole model", "annotated dataclass", "whole dataclass"])
def test_each_part_is_as_written_or_as_format_1_reads_it(style):
    for seed in range(15 * SCALE):
        drawn = random.Random(f"{style} {seed}")
        parts = dict(zip("abc", drawn.sample(PARTS, 3), strict=True))
        items = {name: drawn.choice(part.values) for name, part in parts.items()}
        value = record_with(style, parts, items)
        # Format 1 refuses the whole record for one unfit field, so it reads the others.
        fitting = {name: part for name, part in parts.items() if part.outcome != "unfit"}
        former = record_with(style, fitting, {name: items[name] for name in fitting})
        former = FORMAT_1.unpack(FORMAT_1.pack(former, type(former), "it"), type(former), "it")
        if is_nested := drawn.random() < 0.5:
            value = pydantic.create_model("Box", orders=list[type(value)]).model_construct(orders=[value])
        # A validator of the whole record counts as one: it is idempotent for all fields, or not at all.
        is_idempotent = not style.startswith("whole") or not any(part in (LATER, CENTS) for part in parts.values())
        for rules in FORMAT_2, LENIENT, STRICT:
            try:
                packed, history = rules.pack(value, type(value), "it"), History()
            except Unstorable:
                assert rules is STRICT and any(part.check or part.values[0] is TIMES[1] or part is STRIPPED for part in parts.values()), seed
                continue
            for history.is_replaying in False, True:
                read = rules.step_result("it", packed, type(value), history)
                for name, part in parts.items():
                    written, validated = visible(items[name]), visible(getattr(former, name, None))
                    allowed = {"validated": [validated], "either": [written, validated]}.get(part.outcome, [written])
                    if (rules is not FORMAT_2 or not is_idempotent) and (part.check or part is STRIPPED):
                        allowed.append(written)
                    assert visible(getattr(read.orders[0] if is_nested else read, name)) in allowed, (seed, name, rules.flags, items)


def model_of(fields, is_dataclass):
    """`fields` maps a name to None if it is required, to a default, or to "drawn"."""
    make = dataclasses.field if is_dataclass else pydantic.Field
    options = {None: {}, "drawn": {"default_factory": lambda: uuid.uuid4().int}}
    made = {name: (int, make(**options.get(default, {"default": default}))) for name, default in fields.items()}
    if is_dataclass:
        return dataclasses.make_dataclass("Order", [(name, *field) for name, field in made.items()], kw_only=True)
    return pydantic.create_model("Order", **made)


def test_a_replay_with_a_changed_model_sees_what_the_run_saw_or_stalls():
    for seed in range(80 * SCALE):
        drawn = random.Random(seed)
        rules, is_dataclass, history = drawn.choice([LENIENT, STRICT]), drawn.random() < 0.5, History()
        fields = {name: drawn.choice([None, 1, "drawn"]) for name in "abc"}
        old = model_of(fields, is_dataclass)
        rows = [{name: drawn.randrange(5, 99) for name in fields if not fields[name] or drawn.random() < 0.5} for _ in range(2)]
        if drawn.random() < 0.5:
            packed = rules.pack([old(**row) for row in rows], list[old], "it")
        else:
            packed = rules.pack_all([[row | drawn.choice([{}, {"unknown": 3}]) for row in rows]], "it")
        seen = rules.step_result("it", packed, list[old], history)
        history.is_replaying = True

        edit = drawn.choice(["none", "add", "add drawn", "remove", "rename", "default"])
        moved = fields.pop("a") if edit in ("remove", "rename") else None
        fields |= {"add": {"new": 2}, "add drawn": {"new": "drawn"}, "rename": {"z": moved}, "default": {"a": 2}}.get(edit, {})
        new = model_of(fields, is_dataclass)
        is_set = any(row.get("a", 1) != 1 for row in json.loads(packed.payloads[0].data))
        drops_stored = rules is STRICT and edit == "remove" and is_set
        try:
            replays = [rules.step_result("it", packed, list[new], history) for _ in range(2)]
        except Unfit:
            assert edit in ("add drawn", "rename") or drops_stored, seed
        else:
            assert not drops_stored, seed
            assert replays[0] == replays[1], seed
            for before, after in zip(seen, replays[0], strict=True):
                assert all(getattr(after, name) == getattr(before, name.replace("z", "a")) for name in fields.keys() - {"new"}), seed
        assert rules.step_result("it", packed, list[old], history) == seen, seed


def node(*arguments, lines=()):
    command = [*node_command(), REPOSITORY / "Tests/TypeScript/generated_values.js", *map(str, arguments)]
    done = subprocess.run(command, input="\n".join(lines), capture_output=True, text=True, timeout=PATIENCE * SCALE, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.split()


def test_a_javascript_value_comes_back_as_its_type_says_or_is_refused():
    node("check", 3_000 * SCALE)


def test_a_value_passes_from_python_through_typescript():
    # JavaScript has one type for 1 and 1.0, and bytes that are text are a string for it.
    floats = st.floats().filter(lambda number: not number.is_integer())
    leaves = st.none() | st.booleans() | st.integers() | st.integers(2**53 - 2, 2**64) | floats | TEXTS | st.binary().map(b"\xff".__add__)
    sent = []
    for_all(st.recursive(leaves, lambda inner: st.lists(inner) | st.dictionaries(TEXTS, inner), max_leaves=6), 60, sent.append)
    lines = node("echo", lines=[STRICT.pack_all([value], "it").SerializeToString().hex() for value in sent])
    for value, line in zip(sent, lines, strict=True):
        returned = LENIENT.unpack(pb.Payloads.FromString(bytes.fromhex(line)), Any, "it")
        assert json.dumps(returned, sort_keys=True, default=repr) == json.dumps(value, sort_keys=True, default=repr)


def test_a_value_passes_from_typescript_through_python():
    received = [STRICT.unpack(pb.Payloads.FromString(bytes.fromhex(line)), Any, "it") for line in node("send", 300 * SCALE)]
    node("receive", 300 * SCALE, lines=[STRICT.pack(value, Any, "it").SerializeToString().hex() for value in received])
