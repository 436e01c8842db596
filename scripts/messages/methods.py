"""Prints the table of methods as Swift.

usage: python3 scripts/messages/methods.py DESCRIPTORS TABLE ROUTES

DESCRIPTORS has all services of a node, and TABLE is proto/methods.toml. Fails unless each rpc has a row with `role` and `audit`,
and with `shard` if a namespace answers it. shard_routes.py writes that column to the file ROUTES.
"""

from __future__ import annotations

import sys
import tomllib
from pathlib import Path

import audit_targets
import descriptors
import shard_routes
from names import lower_camel
from swift import HEADER

Row = dict[str, str | bool]

# The columns of a row, and their labels in Swift's `Method`.
COLUMNS = {
    "role": "role",
    "audit": "audit",
    "namespace": "namespace",
    "below_floor": "isServedBelowFloor",
    "group": "group",
    "node": "node",
    "unready": "whenUnready",
    "exempt": "isExempt",
    "size": "size",
}
AUDITS = ("admin", "change", "access", "work", "none")


class TableError(Exception):
    pass


def literal(value: str | bool) -> str:
    if isinstance(value, str):
        return ".operator_" if value == "operator" else "." + lower_camel(value.replace(" ", "_"))
    return str(value).lower()


def shard_route(method: descriptors.Method, row: Row, messages: dict[str, descriptors.Message]) -> str:
    if row.get("group", "namespace" if row.get("namespace") == "existing" else "own") != "namespace":
        if "shard" in row:
            raise TableError(f"{method.path} is not answered by the group of a namespace: remove `shard` from its row")
        return ""
    try:
        return shard_routes.statement(str(row.get("shard")), messages[method.request], messages)
    except ValueError as error:
        raise TableError(f"{method.path} {error}") from None


def rows(service: descriptors.Service, table: dict[str, Row], messages: dict[str, descriptors.Message]) -> list[tuple[str, str]]:
    """Returns each method's line of the table, and its route to a shard."""
    defaults = table.pop("all", {})
    if "role" in defaults:
        raise TableError(f"{service.full_name}.all has a role: give each method its own")
    if shared := defaults.keys() & {"audit", "shard"}:
        raise TableError(f"{service.full_name}.all has the column '{min(shared)}': give each method its own")
    lines = []
    for method in service.methods:
        row = defaults | table.pop(method.name, {})
        if "role" not in row:
            raise TableError(f'{method.path} has no role: add `{method.name} = {{ role = "…" }}` to ["{service.full_name}"]')
        if unknown := row.keys() - {*COLUMNS, "shard"}:
            raise TableError(f"{method.path} has the unknown column '{min(unknown)}': use {', '.join(COLUMNS)}, shard")
        if row.get("audit") not in AUDITS:
            raise TableError(f"{method.path} does not say how it is audited: set `audit` in its row to one of {', '.join(AUDITS)}")
        columns = ", ".join(f"{label}: {literal(row[name])}" for name, label in COLUMNS.items() if name in row)
        if row["role"] != "anyone" and (target := audit_targets.targets(method.request, audit_targets.REQUEST, messages)):
            columns += f', target: "{target}"'
        if row["audit"] in ("admin", "change") and (target := audit_targets.targets(method.response, audit_targets.ANSWER, messages)):
            columns += f', answeredTarget: "{target}"'
        lines.append((f'        Method("{method.path}", {columns}),', shard_route(method, row, messages)))
    if table:
        raise TableError(f"{service.full_name} has no rpc {min(table)}: remove its row")
    return lines


def main(arguments: list[str]) -> int:
    if len(arguments) != 3:
        print(__doc__, file=sys.stderr)
        return 2
    source, path, routes = map(Path, arguments)
    table = tomllib.loads(path.read_text())
    files = descriptors.read(source.read_bytes())
    messages = {message.full_name: message for file in files for message in file.messages}
    services = [service for file in files for service in file.services]
    try:
        lines = [line for service in services for line in rows(service, table.get(service.full_name, {}), messages)]
    except TableError as error:
        print(f"{path}: {error}", file=sys.stderr)
        return 1
    head = [HEADER.format(origin=path.name), "import RaftoralBase", "", "extension Method {", "    package static let all: [Method] = ["]
    print("\n".join([*head, *(line for line, _ in lines), "    ]", "}"]))
    routes.write_text(shard_routes.source([route for _, route in lines], path.name))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
