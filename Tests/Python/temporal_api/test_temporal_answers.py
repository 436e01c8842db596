"""Each field of an answer or event of Temporal's API is filled, or proto/temporal/answers.toml says why it is not.

The check reads the sources, so it finds a field that no code sets. test_temporal_shapes.py finds one that is missing in some case.
"""

import fnmatch
import functools
import re
import tomllib

from support.public_api import REPOSITORY, RULES, request_table
from temporal_api.declared_fields import FOLDER, TWINS, decoded_fields, short_name

TABLE = tomllib.loads((FOLDER / "answers.toml").read_text())
UNFILLED, INDIRECT = ([pattern for patterns in TABLE[part].values() for pattern in patterns] for part in ("unfilled", "indirect"))
SWIFT = tomllib.loads((FOLDER / "swift.toml").read_text())["temporal"]


def is_in(patterns, name):
    return any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns)


def plain(name):
    """The same for a name in protobuf and in Swift."""
    return name.replace("_", "").lower()


class Source:
    """What a file of Swift sets, in lower case."""

    def __init__(self, text):
        code = re.sub(r'"(?:\\.|[^"\\\n])*"|//.*', "", text).lower()
        self.words = set(re.findall(r"\w+", code))
        aliases = dict(re.findall(r"typealias (\w+) = [\w.]*\.(\w+)", code))
        # Each call with the labels of its arguments.
        self.calls, open_calls = [], []
        for callee, label, end in re.findall(r"(\w*\()|(?<=[( ])(\w+):|(\))", code):
            if callee:
                open_calls.append((aliases.get(callee[:-1], callee[:-1]), set()))
            elif label and open_calls:
                open_calls[-1][1].add(label)
            elif end and open_calls:
                self.calls.append(open_calls.pop())
        targets = re.findall(r"(\([\w.?, ]+\)|[\w.?]+)(?:\[.*?\])?(?: \+?=\s|\.append\()", re.sub(r"\b(let|var) [^=\n]*=", "", code))
        self.assigned = set(re.findall(r"\w+", " ".join(targets)))

    def sets(self, field, holders):
        """`holders` are the names of the fields that have the message as their type."""
        message, name = field.containing_type, plain(field.name)
        kind = plain(SWIFT["names"].get(message.full_name, message.name))
        names = {plain(each.name) for each in (*message.fields, *message.oneofs)}
        if field.containing_oneof and any(callee in (name, name.removesuffix("eventattributes")) for callee, _ in self.calls):
            return True
        if not self.words & {kind, *holders}:
            return False
        makers = (kind, kind.removesuffix("eventattributes"), "init")
        return name in self.assigned or any(name in labels and callee in makers and labels <= names for callee, labels in self.calls)


@functools.cache
def sources():
    folders = ("Engine", "Workflows", "Features", "Router")
    files = [file for folder in folders for file in REPOSITORY.glob(f"Sources/*/{folder}/**/*.swift")]
    # A generated constructor names every field, so only its calls count. A generated setter counts for the event of its line.
    setters = re.findall(r"(\w+)\(var event\):(.*)", (REPOSITORY / "Sources/3-StateMachine/Engine/Generated/EventTypes.swift").read_text())
    texts = [file.read_text() for file in files if file.parent.name != "Generated"] + [case + body for case, body in setters]
    return [Source(text) for text in texts]


def reachable(roots, is_followed):
    waiting, seen = list(roots), set()
    while waiting:
        message = waiting.pop()
        if message not in seen and not message.full_name.startswith("google."):
            seen.add(message)
            waiting += [field.message_type for field in message.fields if field.message_type and is_followed(field)]
    return seen


def unfilled_fields(declarations):
    """Of the messages that a node sends. The fields within an unfilled field are left out."""
    answers = [request_table.message_type(each.full_name.removesuffix("Request") + "Response") for each in RULES.served.values()]
    all_fields = [field for message in reachable(answers, lambda _: True) for field in message.fields]
    from_callers = reachable([*RULES.served.values(), *RULES.bodies], lambda field: not RULES.missing_feature(field))
    decoded = {field.containing_type for field, _ in decoded_fields(declarations)}

    @functools.cache
    def is_filled(field):
        message = field.containing_type
        is_declared = (TWINS.get(message.full_name, message.full_name), field.number) in declarations
        if message.GetOptions().map_entry or field.name in SWIFT["always_sent"].get(message.name, {}).get("fields", "").split():
            return True
        # What a caller has sent is passed on: as bytes, or with all fields that are declared.
        if message in from_callers:
            return not RULES.missing_feature(field) and (is_declared or message not in decoded)
        holders = {plain(each.name).removesuffix("eventattributes") for each in all_fields if each.message_type == message}
        return short_name(field) in INDIRECT or (is_declared and any(source.sets(field, holders) for source in sources()))

    fields = [field for message in reachable(answers, is_filled) for field in message.fields]
    return sorted(short_name(field) for field in fields if not is_filled(field) and not RULES.missing_feature(field))


def test_each_field_is_filled_or_listed(declared):
    missing = [name for name in unfilled_fields(declared) if not is_in(UNFILLED, name)]
    assert not missing, "fill these fields, or list them in proto/temporal/answers.toml:\n" + "\n".join(missing)


def test_each_listed_field_exists_and_is_not_filled(declared):
    unfilled = unfilled_fields(declared)
    stale = [pattern for pattern in UNFILLED if not fnmatch.filter(unfilled, pattern)]
    assert not stale, "remove these from proto/temporal/answers.toml:\n" + "\n".join(stale)


def test_a_field_counts_as_set_only_where_its_message_gets_a_value():
    field = request_table.message_type("temporal.api.taskqueue.v1.PollerInfo").fields_by_name["identity"]
    for code in ("Temporal.PollerInfo(identity: name)", "pollers = [.init(identity: name)]", "pollers[0].identity = name"):
        assert Source(code).sets(field, {"pollers"}), code
    for code in ("Temporal.PollerInfo(ratePerSecond: rate(identity: name))", "other.identity = name", "let identity = pollers[0].identity"):
        assert not Source(code).sets(field, {"pollers"}), code
