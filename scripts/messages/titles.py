"""Prints the names by which Temporal's texts call the values of some enums, such as `StartToClose`, and who asks for a batch job.

usage: python3 scripts/messages/titles.py FOLDER…

The folders have the Swift code that was generated from proto/temporal.
"""

import re
import sys
from pathlib import Path

from events import switch
from swift import HEADER

ENUMS = ("EventType", "IndexedValueType", "TimeoutType", "WorkflowTaskFailedCause")


def identity_of_batch(code: str) -> list[str]:
    named = re.findall(r"struct (BatchOperation\w+):[^(]*var identity:", code)
    operations = re.findall(r"^ +case (\w+)\((?:Temporal\.)?(BatchOperation\w+)\)$", code, re.MULTILINE)
    cases = [f"case .{case}(let asked): asked.identity" if struct in named else f'case .{case}: ""' for case, struct in operations]
    return extension("StartBatchOperationRequest.Operation", switch("package var identity: String", cases))


def extension(name: str, members: list[str]) -> list[str]:
    return ["", f"extension Temporal.{name} {{", *(f"    {line}" for line in members), "}"]


def main(folders: list[Path]) -> None:
    code = "".join(path.read_text() for folder in folders for path in sorted(folder.glob("*.pb.swift")))
    lines = [HEADER.format(origin="proto/temporal").rstrip(), "import RaftoralTemporalMessages"]
    for enum in ENUMS:
        body = code.partition(f"enum {enum}:")[2].partition("case unrecognized")[0]
        names = re.findall(r"^ +case (\w+)$", body, re.MULTILINE)
        cases = [f'case .{name}: "{name[0].upper()}{name[1:].replace("ID", "Id")}"' for name in names]
        title = switch("package var title: String", [*cases, 'case .unrecognized: "Unspecified"'])
        lines += extension(enum, title)
    sys.stdout.write("\n".join([*lines, *identity_of_batch(code), ""]))


if __name__ == "__main__":
    main([Path(name) for name in sys.argv[1:]])
