"""Prints the switches by which `ExecutionCommand` passes each member of `EngineCommand` on to its cases, and their constructors.

usage: python3 scripts/messages/commands.py FOLDER

FOLDER has the Swift code that was generated from proto/temporal/engine.proto.
"""

from __future__ import annotations

import re
import sys
from pathlib import Path

from events import constructor
from swift import HEADER

# The declaration of each member, and what a case of its switch returns.
MEMBERS = {
    "var requiredLevel: UInt32": "type(of: command).requiredLevel",
    "var runTarget: Target": "command.runTarget",
    "var needsNamespace: Bool": "command.needsNamespace",
    "func receivers(from run: Execution) -> [RunName]": "command.receivers(from: run)",
    "func collectNeeds(in namespace: Namespace, of engine: ExecutionMachine, at time: Int64, _ needs: inout Needs)": (
        "command.collectNeeds(in: namespace, of: engine, at: time, &needs)"
    ),
    "package var expectedTasks: ExpectedTasks": "command.expectedTasks",
    "package var traits: CommandTraits": "command.traits",
    "func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult": (
        "try command.apply(in: engine, &change)"
    ),
}


def main(folder: Path) -> None:
    code = "".join(path.read_text() for path in sorted(folder.glob("*.pb.swift")))
    cases = dict(re.findall(r"^    case (\w+)\(ExecutionCommand\.(\w+)\)$", code, re.MULTILINE))
    lines = [HEADER.format(origin="proto/temporal/engine.proto").rstrip()]
    lines += ["import RaftoralBase", "import RaftoralEngineMessages", "import RaftoralTemporalMessages", "", "extension ExecutionCommand {"]
    for declaration, value in MEMBERS.items():
        lines += [f"    {declaration} {{", "        switch self {"]
        lines += [f"        case .{case}(let command): {value}" for case in cases]
        lines += ["        }", "    }"]
    bodies = dict(re.findall(r"^    public struct (\w+):(.*?)^    \}", code, re.MULTILINE | re.DOTALL))
    for case, struct in cases.items():
        parameters = re.findall(r"^        public init\((.*?)\) \{", bodies[struct], re.MULTILINE | re.DOTALL)[0]
        for nested in re.findall(rf"extension ExecutionCommand\.{struct} \{{\s+public enum (\w+)", code):
            parameters = re.sub(rf"(?<!\.)\b{nested}\b", f"{struct}.{nested}", parameters)
        lines += [f"    {line}" for line in constructor(case, case, " ".join(parameters.split()))]
    sys.stdout.write("\n".join([*lines, "}", ""]))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
