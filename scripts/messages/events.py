"""Prints what is the same for all kinds of events: their types, their constructors, and access to fields that many have.

usage: python3 scripts/messages/events.py FILE

FILE has the Swift code that was generated from proto/temporal/history.proto.
"""

import re
import sys
from pathlib import Path

from swift import HEADER

PROTO = Path(__file__).resolve().parents[2] / "proto/temporal/history.proto"
# The parameters of each event's initializer, by the name of its type of event.
Events = dict[str, str]


def read(code: str) -> Events:
    parameters = dict(re.findall(r"struct (\w+EventAttributes):.*?public init\((.*?)\) \{", code, re.DOTALL))
    cases = re.findall(r"^ +case (\w+)EventAttributes\((?:Temporal\.)?(\w+)\)$", code, re.MULTILINE)
    return {name: " ".join(parameters[struct].split()) for name, struct in cases}


def fields(parameters: str) -> list[str]:
    return re.findall(r"(?:^|, )(\w+): ", parameters)


def switch(declaration: str, cases: list[str]) -> list[str]:
    return [f"{declaration} {{", "    switch self {", *(f"    {case}" for case in cases), "    }", "}"]


def accessors(events: Events) -> list[str]:
    def cases(field: str, rest: str, prefixes: tuple[str, ...] = ("",)) -> list[str]:
        names = [f".{name}EventAttributes" for name in events if name.startswith(prefixes) and field in fields(events[name])]
        return [f"case {name}{rest.format(case=name, field=f'event.{field}')}" for name in names]

    return [
        *switch("var eventType: Temporal.EventType", [f"case .{name}EventAttributes: .{name}" for name in events]),
        "/// The run that follows the one that this event ends.",
        *switch(
            "var nextRunID: String?",
            [*cases("newExecutionRunID", "(let event): {field}.isEmpty ? nil : {field}"), "default: nil"],
        ),
        *switch(
            "mutating func setStartedEventID(_ id: Int64)",
            [*cases("startedEventID", "(var event): {field} = id; self = {case}(event)", ("activity", "child")), "default: break"],
        ),
        "/// Returns the event with the id of the namespace, if it is about another workflow.",
        *switch(
            "func naming(_ namespace: @autoclosure () -> String) -> Self",
            [*cases("namespaceID", "(var event): {field} = namespace(); return {case}(event)"), "default: return self"],
        ),
    ]


def writer(events: Events) -> list[str]:
    numbers = dict(re.findall(r"(\w+)EventAttributes \w+ = (\d+);", PROTO.read_text()))
    cases = [
        f"case .{name}EventAttributes(let event): writer.field({numbers[name[0].upper() + name[1:]]}) {{ event.write(to: &$0) }}"
        for name in events
    ]
    return ["/// Writes the attributes as a field of their event.", *switch("func writeField(to writer: inout FieldWriter)", cases)]


def constructor(name: str, case: str, parameters: str) -> list[str]:
    """Makes a case of the fields of its message, so that a caller need not name both."""
    arguments = ", ".join(f"{field}: {field}" for field in fields(parameters))
    return [f"@inlinable package static func {name}({parameters}) -> Self {{", f"    .{case}(.init({arguments}))", "}"]


def main(path: Path) -> None:
    events = read(path.read_text())
    members = accessors(events) + writer(events)
    for name, parameters in events.items():
        members += constructor(name, f"{name}EventAttributes", parameters)
    lines = [HEADER.format(origin="proto/temporal/history.proto").rstrip(), "import RaftoralProtobuf", "import RaftoralTemporalMessages", ""]
    lines += ["extension Temporal.HistoryEvent.Attributes {", *(f"    {line}" for line in members), "}", ""]
    sys.stdout.write("\n".join(lines))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
