"""Checks the structure of the Swift sources, and prints one line for each mistake.

- The fields that a `RunPart` lists after `State:` are named only in the two folders of its feature, and in their namesakes in `Shards`.
- `Execution.visitParts` has every `RunPart`.
- In the engine and the services, only the folders `Shards` ask whether a namespace is spread.

Relies on the indentation of swift-format. Usage: check_structure.py [REPOSITORY]
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

from check_docs import line_of

BLOCK = re.compile(r"^(?:[@\w()]+ )*?(?:class|struct|enum|actor|extension) ([\w.]+)[^\n]*(?<!})\n.*?^}", re.MULTILINE | re.DOTALL)
PART = re.compile(r"^(?:/// - State: (.*)\n)?(?:\w+ )?struct (\w+): RunPart\b", re.MULTILINE)
SHARD_BRANCH = re.compile(r"\b(?:isSpread|whenSpread|isAmongGroups)\b")
# Other modules do not know the state of a run, except the simulator, which checks it.
MODULES = ("Engine", "Workflows", "Features", "Migrations", "Node")

Sources = dict[Path, str]


def uses(fields: list[str], text: str) -> Iterator[tuple[int, str]]:
    """Yields the line and the name of each use. Without the compiler, it knows a run's state by its name or its declared type."""
    code, names = re.sub(r"//.*", "", text), "|".join(fields)
    states = "|".join([r"\w*[sS]tate", "restored", *re.findall(r"(\w+)(?:: (?:inout )?| = (?:try\?? )?)ExecutionState\b", code)])
    found = list(re.finditer(rf"(?:\b(?:{states})\??\.|(?<!var )\b(?=\w+Memory\b))({names})\b", code))
    for block in BLOCK.finditer(code):
        if block[1] == "ExecutionState":
            found += re.compile(rf"(?<![.\w])(?:self\.)?({names})\b(?!:)").finditer(code, block.start(), block.end())
    for use in found:
        yield line_of(code, use.start()), use[1]


def part_mistakes(sources: Sources) -> Iterator[str]:
    visited = set(re.findall(r"visitor\.visit\((\w+), ", "".join(sources.values())))
    for home, declaration in sources.items():
        for listed, part in PART.findall(declaration):
            feature, fields = home.parts[3], re.findall(r"`(\w+)`", listed)
            if visited.isdisjoint(re.findall(rf"var (\w+): {part}\b", declaration)):
                yield f"{home}: no run has {part}: add it to Execution.visitParts"
            if not fields:
                yield f"{home}: {part} names no fields: end its comment with a line '- State: `field`.'"
                continue
            for path, text in sources.items():
                place = tuple(name for name in path.parts[2:] if name != "Shards")[:2]
                is_foreign = place[0] in MODULES and place not in (("Engine", feature), ("Features", feature))
                if is_foreign and any(field in text for field in fields):
                    for line, field in uses(fields, text):
                        yield f"{path}:{line}: '{field}' is the state of {part}: use a member of that part"


def shard_mistakes(sources: Sources) -> Iterator[str]:
    for path, text in sources.items():
        if path.parts[2] in MODULES and "Shards" not in path.parts and (found := SHARD_BRANCH.search(text)):
            yield f"{path}:{line_of(text, found.start())}: '{found[0]}' branches on sharding: move that rule to the folder Shards"


def main(root: Path) -> int:
    paths = [path.relative_to(root) for path in (root / "Sources").rglob("*.swift")]
    sources = {path: (root / path).read_text() for path in paths if "Generated" not in path.parts}
    mistakes = sorted({*part_mistakes(sources), *shard_mistakes(sources)})
    sys.stderr.writelines(f"{mistake}\n" for mistake in mistakes)
    return 1 if mistakes else 0


if __name__ == "__main__":
    sys.exit(main(Path(*sys.argv[1:2])))
