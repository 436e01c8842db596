"""Compares the two pages of limits with what the sources say. With --write, it writes them.

Each page has a template, in which `{NAME}` stands for the default of a limit, such as `{wire.messageByteCountMax}`,
and `{SETTABLE}`, `{CONSTANTS}` and `{REQUESTS}` for the tables of all limits.
"""

import argparse
import re
import sys
import tomllib
from collections.abc import Iterable, Iterator
from functools import partial
from itertools import groupby
from pathlib import Path

from swift_limits import Limit, named, quantity, read_flags, read_limits

TEMPLATES = {"docs/reference/limits.md": "scripts/checks/limits.md.in", "docs/internals/constants.md": "scripts/checks/constants.md.in"}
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


def pages(root: Path) -> dict[str, str]:
    limits, flags = read_limits(root), read_flags(root)
    groups = groupby((limit for limit in limits if limit.is_settable), key=lambda limit: limit.owner)
    tables = {
        "SETTABLE": "\n\n".join(f"### {name}\n\n{limits_table(group, flags)}" for name, group in groups),
        "CONSTANTS": limits_table((limit for limit in limits if not limit.is_settable), flags),
        "REQUESTS": table(["field", "at most"], request_rows((root / REQUESTS).read_text())),
    }

    def filled(template: str, match: re.Match[str]) -> str:
        if match[1] in tables:
            return tables[match[1]]
        found = named(match[1], limits)
        if len({limit.default for limit in found}) == 1:
            return found[0].default
        line = match.string.count("\n", 0, match.start()) + 1
        problem = "is one of " + ", ".join(limit.full_name for limit in found) if found else "is no limit"
        raise TemplateError(f"{template}:{line}: {match[0]} {problem}: write the name that the limit has in the sources")

    return {
        page: re.sub(r"\{([\w.]+)\}", partial(filled, template), (root / template).read_text())
        for page, template in TEMPLATES.items()
    }


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else None)
    parser.add_argument("--write", action="store_true", help="write the pages")
    parser.add_argument("root", nargs="?", type=Path, default=Path(), help="the repository (default: this folder)")
    arguments = parser.parse_args()
    try:
        wanted = pages(arguments.root)
    except TemplateError as error:
        print(error, file=sys.stderr)
        return 1
    for page, text in wanted.items():
        path = arguments.root / page
        if arguments.write:
            path.write_text(text)
        elif not path.exists() or path.read_text() != text:
            print(f"{page} differs from the sources and {TEMPLATES[page]}: run scripts/check-docs.sh --write", file=sys.stderr)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
