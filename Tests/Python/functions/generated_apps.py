"""Random apps for python_deploys.py and deploys.js, their edits, and the judge of their effects.

An app is a tree of lines, which its function follows. Each line has a model of its own, with the fields `label` and `cents`.
An order is known by its cents: those of its map items differ in the last digit, and those of its refunds are negative.
"""

import collections
import copy
import itertools

from functions.generated_programs import Generator
from workflow_features.generated_workflows import paths

KINDS = "step", "repeated", "signal", "timer", "call", "delayed", "child", "map"
KEYS = "ada", "bob"
# For each edit: the kinds of lines that it applies to, and the fields that it sets in one.
SAFE_EDITS = {
    "body": (["step", "repeated"], lambda line: {"inThread": True}),
    "retries and timeout": (["step", "repeated"], lambda line: {"options": {**line["options"], "attempts": 7, "timeout": 300}}),
    "queue": (["step", "repeated"], lambda line: {"isQueued": True}),
    "id": (["step"], lambda line: {"hasId": not line["hasId"]} if line["step"] == line["name"] else {}),
    "arguments": (["step"], lambda line: {"text": "reworded"}),
    "optional parameter": (["app", "call", "delayed", "child", "map"], lambda line: {"parameter": line["parameterForm"]}),
    "unset field": (["app", "state", "entry", *KINDS], lambda line: {"shape": "unset field"}),
    "renamed class": (["app", "state", "entry", *KINDS], lambda line: {"class": "Renamed"}),
    "length of a wait": (["timer", "signal"], lambda line: {"seconds": 3 * line["seconds"]}),
}
SHAPES = "set field", "required field", "renamed field", "other type"
OTHER_EDITS = (
    "added line", "added line", "swapped lines", "renamed line", "passed parameter", "compared arguments", "counting state",
    *(f"model of {kind}" for kind in ("app", "step", "signal", "call", "child", "map", "entry")),
)  # fmt: skip
# A message that has these words names the line which this field of an app stands for.
REMEDIES = {"allow_new_arguments": "allowsNewArguments", "give it a default": "hasDefaults", "__retired_fields__": "retiresNotes"}


def lines(app, *kinds):
    return [path[-1] for path in paths(app) if not kinds or path[-1]["kind"] in kinds]


def value(line, cents):
    """What a client of this version sends for the line."""
    fields = {"renamed field": {"amount": cents}, "other type": {"cents": [cents]}}.get(line["shape"], {"cents": cents})
    return {"label": line["name"], **fields, **({"note": "set"} if line["shape"] in ("set field", "required field") else {})}


class Apps(Generator):
    def __init__(self, random, has_ids):
        super().__init__(random)
        self.has_ids = has_ids

    def line(self, kind, **fields):
        choice = self.random.choice
        line = self.node(kind, shape="plain", parameterForm=choice(["positional", "keyword"]), **fields)
        match kind:
            case "step" | "repeated":
                has_id = kind == "step" and self.has_ids and choice([True, False])
                name = "mail" if kind == "repeated" else choice([line["name"], "pay"]) if has_id else line["name"]
                line |= {"step": name, "hasId": has_id, "text": "worded", "options": {}}
            case "signal":
                line |= {"form": choice(["endless", "option", "block"]), "seconds": 3600}
            case "timer":
                line |= {"form": choice(["sleep", "option", "block"]), "seconds": choice([0.03, 0.1])}
            case "call" | "delayed":
                line |= {"key": choice(KEYS), "write": choice(["append", "capped", "overwrite", "copy", "new"])}
        return line | {"target": line["name"]}

    def app(self):
        """It has each kind of line. The state and its entries are lines that do nothing."""
        parts = [self.line(kind) for kind in self.random.sample([*KINDS, "step", "repeated", "signal"], len(KINDS) + 3)]
        first = self.random.randrange(len(parts) - 4)
        parts[first : first + 4] = [self.node("saga", parts=parts[first : first + 4], fails=self.random.random() < 0.5)]
        return self.line("app", library=self.random.choice(["dataclass", "pydantic"]), parts=[self.line("state"), self.line("entry"), *parts])

    def deal(self):
        """The edits of some apps: all safe ones, up to three to an app, and half of the others, one to an app."""
        safe = self.random.sample(list(SAFE_EDITS), len(SAFE_EDITS))
        return [safe[first::4] for first in range(4)] + [[edit] for edit in self.random.sample(OTHER_EDITS, len(OTHER_EDITS) // 2)]

    def versions(self, edits):
        """An app before and after the edits, in either order."""
        new = copy.deepcopy(old := self.app())
        for edit in edits:
            if edit in SAFE_EDITS:
                kinds, fields = SAFE_EDITS[edit]
                for line in lines(new, *kinds):
                    line |= fields(line)
            else:
                self.change(new, edit)
        return self.random.sample([old, new], 2)

    def change(self, app, edit):
        """No edit moves a repeated step without an id, which may then get another's result."""
        choice = self.random.choice
        places = [(block["parts"], index) for block in lines(app, "app", "saga") for index, one in enumerate(block["parts"]) if one["kind"] in KINDS]
        match edit:
            case "added line":
                parts, index = choice(places)
                parts.insert(index, self.line(choice([kind for kind in KINDS if kind != "repeated"])))
            case "swapped lines":
                parts, index = choice([(parts, at) for parts, at in places if at and all(one["kind"] != "repeated" for one in parts[at - 1 : at + 1])])
                parts[index - 1], parts[index] = parts[index], parts[index - 1]
            case "renamed line":
                line = choice(lines(app, "step", "call", "delayed", "child", "map"))
                line["step" if line["kind"] == "step" else "target"] = "renamed"
            case "passed parameter":
                line = choice(lines(app, "call", "delayed", "child"))
                line |= {"parameter": line["parameterForm"], "passes": True}
            case "compared arguments":
                for line in lines(app, "step", "repeated"):
                    line["text"] = "reworded"
            case "counting state":
                lines(app, "state")[0]["shape"] = "set field"
            case _:
                choice(lines(app, edit.removeprefix("model of ")))["shape"] = choice(SHAPES)


def course(block, cents):
    """The effects of an order that follows this version, and the values that it sees."""
    effects, seen = [], [(block["name"], cents)] * (block["kind"] == "app")
    for line in block["parts"]:
        amounts = [cents + 1, cents + 2] if line["kind"] == "map" else [cents]
        if line["kind"] == "saga":
            effects, seen = (before + within for before, within in zip((effects, seen), course(line, cents), strict=True))
        if line["kind"] in ("step", "repeated", "call", "delayed", "child", "map"):
            effects += [(line["name"], amount) for amount in amounts]
        if line["kind"] in ("step", "repeated", "call", "signal", "child", "map"):
            seen += [(line["name"], amount) for amount in amounts]
    if block.get("fails"):
        effects += [(line["name"], -cents) for line in reversed(lines(block, "step", "call"))]
    return effects, seen


def check_order(versions, cents, returned, entries, may_lose_note):
    """The order has done what one of the versions says, each effect once, and has never seen a value change.

    `may_lose_note` takes the name of a line, and whether the code that has read its value first has seen no note.
    """
    acts = [entry for entry in entries if "key" in entry]
    done = [(entry["what"], entry["cents"]) for entry in acts]

    def ordered(effects):
        return [name for name, _ in effects if not name.startswith("delayed")]

    assert any(
        sorted(done) == sorted(effects) and ordered(done) == ordered(effects) and [tuple(one[:2]) for one in returned] == seen
        for effects, seen in (course(app, cents) for app in versions)
    ), f"order {cents} has followed neither version: it did {done}, and saw {returned}"
    ignored = {label for entry in entries for label, _, note in entry.get("read", []) if not note}
    unprotected = {label for label, *_ in returned if may_lose_note(label, label in ignored)}
    for entry in acts:
        assert entry["attempt"] == 1, entry
        assert not entry.get("made") or entry["what"] in unprotected or entry["made"] in returned, f"{returned} lacks the result of {entry}"
        for seen, last in zip(entry["seen"], returned, strict=False):
            length = 2 if seen[0] in unprotected else 3
            assert seen[:length] == last[:length], f"{entry} contradicts {returned}"
    # A wait lasts as long as the versions ask that begin it and end it.
    lengths = collections.defaultdict(dict)
    for entry in entries:
        (asked := lengths[entry["what"]]).update({end: entry[end] for end in ("asked", "woke") if end in entry})
        if "waited" in entry:
            assert entry["waited"] > max(asked["asked"], asked["woke"]) - 0.005, f"{entry} has woken early, after {asked}"


def check_states(states, entries):
    """Each call has changed its key once, and no version has lost what another has counted."""
    keys = collections.Counter(entry["key"] for entry in entries if entry.get("key"))
    assert set(keys.values()) == {1}, f"steps share a key: {keys}"
    for key, state in states.items():
        calls = [entry for entry in entries if entry.get("account") == key]
        assert (state or {}).get("cents", 0) == sum(entry["cents"] for entry in calls), f"{state} is not the sum of {calls}"
        counts = [one["count"] for one in [*calls, {"count": 0} | (state or {})] if one["count"] is not None]
        assert all(first <= later for first, later in itertools.pairwise(counts)), f"the count of {key} has fallen: {counts}"
