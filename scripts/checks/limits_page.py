"""Compares the page of limits with what the sources say. With --write, it writes the page. With --list, it prints all limits by name.

In the template, `{NAME}` stands for the default of a limit, such as `{wire.messageByteCountMax}`, and `{REQUESTS}` for the table of the
fields of Temporal's requests.
"""

import argparse
import re
import sys
import tomllib
from collections.abc import Iterable, Iterator
from itertools import groupby
from pathlib import Path

from swift_limits import Limit, named, quantity, read_flags, read_limits

PAGE = "docs/reference/limits.md"
TEMPLATE = "scripts/checks/limits.md.in"
REQUESTS = "proto/temporal/requests.toml"


class TemplateError(Exception):
    """The template names a limit that the sources do not have, or not only once."""


def table(heads: list[str], rows: Iterable[list[str]]) -> str:
    lines = ["| " + " | ".join(cell.replace("|", r"\|") for cell in row) + " |" for row in [heads, *rows]]
    return "\n".join([lines[0], "|---" * len(heads) + "|", *lines[1:]])


def limits_table(limits: Iterable[Limit], flags: dict[str, str]) -> str:
    def row(limit: Limit) -> list[str]:
        flag = flags.get(limit.full_name)
        meaning = f"{limit.comment} Commands set it by `{flag}`." if flag else limit.comment
        return [f"`{limit.full_name}`", limit.default, meaning.strip()]

    return table(["name", "default", "meaning"], map(row, limits))


def request_rows(text: str) -> Iterator[list[str]]:
    rules = tomllib.loads(text)
    sizes = rules["byte_count_max"]
    for field, size in sizes["fields"].items():
        yield [f"`{field}`", "no limit of its own" if size == "none" else quantity(size, "bytes")]
    yield ["any other text", quantity(sizes["text"], "bytes")]
    for field, count in rules["count_max"].items():
        yield [f"`{field}`", quantity(count, "elements")]


def listing(root: Path) -> str:
    limits, flags = read_limits(root), read_flags(root)
    groups = groupby((limit for limit in limits if limit.is_settable), key=lambda limit: limit.owner)
    tables = [f"## Limits.{name}\n\n{limits_table(group, flags)}" for name, group in groups]
    constants = limits_table((limit for limit in limits if not limit.is_settable), flags)
    return "\n\n".join([*tables, f"## Constants\n\n{constants}"])


def page(root: Path) -> str:
    limits = read_limits(root)

    def filled(match: re.Match[str]) -> str:
        if match[1] == "REQUESTS":
            return table(["field", "at most"], request_rows((root / REQUESTS).read_text()))
        found = named(match[1], limits)
        if len({limit.default for limit in found}) == 1:
            return found[0].default
        line = match.string.count("\n", 0, match.start()) + 1
        problem = "is one of " + ", ".join(limit.full_name for limit in found) if found else "is no limit"
        raise TemplateError(f"{TEMPLATE}:{line}: {match[0]} {problem}: write the name that the limit has in the sources")

    return re.sub(r"\{([\w.]+)\}", filled, (root / TEMPLATE).read_text())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else None)
    parser.add_argument("--write", action="store_true", help="write the page")
    parser.add_argument("--list", action="store_true", help="print each limit with its default and its doc comment")
    parser.add_argument("root", nargs="?", type=Path, default=Path(), help="the repository (default: this folder)")
    arguments = parser.parse_args()
    if arguments.list:
        print(listing(arguments.root))
        return 0
    try:
        wanted = page(arguments.root)
    except TemplateError as error:
        print(error, file=sys.stderr)
        return 1
    path = arguments.root / PAGE
    if arguments.write:
        path.write_text(wanted)
    elif not path.exists() or path.read_text() != wanted:
        print(f"{PAGE} differs from the sources and {TEMPLATE}: run scripts/check-docs.sh --write", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
