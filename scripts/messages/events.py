"""Prints the switch that gives the type of an event by its attributes. Their names differ only in a suffix.

usage: python3 scripts/messages/events.py FILE

FILE has the Swift code that was generated from proto/temporal/history.proto.
"""

import re
import sys
from pathlib import Path

from swift import HEADER


def main(path: Path) -> None:
    names = re.findall(r"^ +case (\w+)EventAttributes\(", path.read_text(), re.MULTILINE)
    lines = [HEADER.format(origin="proto/temporal/history.proto").rstrip(), "import RaftoralTemporalMessages", ""]
    lines += ["extension Temporal.HistoryEvent.Attributes {", "    var eventType: Temporal.EventType {", "        switch self {"]
    lines += [f"        case .{name}EventAttributes: .{name}" for name in names]
    sys.stdout.write("\n".join([*lines, "        }", "    }", "}", ""]))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
