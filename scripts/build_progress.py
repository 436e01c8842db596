"""Says how far a `swift build` is, until it ends: when a module begins or ends, and otherwise every 15 s.

Usage: build_progress.py PID ARGUMENT…    the process and the arguments of `swift build`

SwiftPM is silent while it compiles a module, and the total of its own steps grows during the build.
"""

import json
import re
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

POLL_SECONDS = 0.5
SILENCE_SECONDS_MAX = 15
COMPILER = re.compile(r" -emit-module-path (.+?)/Modules/(\w+)\.swiftmodule\b")


def is_outdated(command: dict[str, Any]) -> bool:
    """Whether the module was never compiled, or an input has changed since."""
    try:
        compiled = max(Path(output["name"]).stat().st_mtime for output in command["outputs"])
        return any(Path(source["name"]).stat().st_mtime > compiled for source in command["inputs"])
    except OSError:
        return True


@dataclass
class Plan:
    """The Swift modules that a build needs, all that each depends on, and those that were outdated at its start."""

    modules: set[str]
    below: dict[str, list[str]]
    outdated: set[str]

    @staticmethod
    def read(folder: Path, arguments: list[str]) -> "Plan | None":
        """None if this version of SwiftPM describes its build in another way."""
        try:
            description = json.loads((folder / "description.json").read_text())
            commands = description["swiftCommands"].values()
            modules = {command["moduleName"] for command in commands}
            outdated = {command["moduleName"] for command in commands if is_outdated(command)}
            below = {module: description["targetDependencyMap"][module] for module in modules}
        except (OSError, ValueError, KeyError):
            return None
        goal = re.search(r"--(?:product|target)[ =](\S+)", " ".join(arguments))
        if goal and (root := goal[1].replace("-", "_")) in modules:
            modules &= {root, *below[root]}
        elif "--build-tests" not in arguments:
            modules = {module for module in modules if not module.endswith("Tests")}
        return Plan(modules, below, outdated)

    def done(self, begun: set[str], running: set[str]) -> set[str]:
        """Includes the modules that need no compiling: those that no change reaches, and those below one that has begun."""
        changed = self.outdated | begun
        unaffected = {module for module in self.modules if changed.isdisjoint([module, *self.below[module]])}
        passed = begun.union(*(self.below.get(module, []) for module in begun))
        return (self.modules & (unaffected | passed)) - running


def running_compilers(build: int) -> dict[str, Path] | None:
    """The build folder of each module that a descendant of this process compiles. None when the process has ended."""
    listed = subprocess.run(["ps", "-e", "-ww", "-o", "pid=,ppid=,stat=,args="], capture_output=True, check=True).stdout
    rows = [line.split(maxsplit=3) for line in listed.decode(errors="replace").splitlines()]
    if not any(int(row[0]) == build and not row[2].startswith("Z") for row in rows):
        return None
    family = {build}
    while children := {int(row[0]) for row in rows if int(row[1]) in family} - family:
        family |= children
    found = (COMPILER.search(row[-1]) for row in rows if int(row[0]) in family)
    return {compiler[2]: Path(compiler[1]) for compiler in found if compiler}


def main(build: int, arguments: list[str]) -> None:
    began = said_at = time.monotonic()
    begun: set[str] = set()
    plan, said = None, ""
    while (running := running_compilers(build)) is not None:
        if running and not begun:
            plan = Plan.read(next(iter(running.values())), arguments)
        begun.update(running)
        state = f", {len(plan.done(begun, set(running)))} of {len(plan.modules)} modules done" if plan else ""
        state += f", compiling {' '.join(sorted(running))}" if running else ""
        now = time.monotonic()
        if state != said or now - said_at >= SILENCE_SECONDS_MAX:
            print(f"build: {now - began:.0f} s{state}", flush=True)
            said, said_at = state, now
        time.sleep(POLL_SECONDS)


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2:])
