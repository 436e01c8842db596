"""Turns the column `shard` of proto/methods.toml into calls of `Shards`."""

from __future__ import annotations

import audit_targets
from descriptors import Message
from names import lower_camel
from swift import HEADER

# The function of `Shards` for each value. The router takes the calls without one to the home.
FUNCTIONS = {
    "home": "",
    "task": "locateTask",
    "sender": "",
    "lobby": "waitInLobby",
    "key": "locate",
    "merge": "merge",
    "list": "list",
    "divide": "divide",
    "custom": "spread",
}


def statement(value: str, request: Message, messages: dict[str, Message]) -> str:
    """Raises a ValueError whose text continues the method's name."""
    name = ("Temporal." if request.package.startswith("temporal.") else "") + request.full_name.rpartition(".")[2]
    if value in FUNCTIONS:
        return FUNCTIONS[value] and f"{FUNCTIONS[value]}({name}.self)"
    if not value.startswith("by "):
        raise ValueError(f"does not say which shard answers it: set `shard` in its row to `by FIELD`, or one of {', '.join(FUNCTIONS)}")
    ids = []
    for path in value.removeprefix("by ").split(" or "):
        if not audit_targets.numbers(request, path.split("."), messages):
            raise ValueError(f"has no id '{path}' in its request: correct `shard` in its row")
        ids.append("$0." + "?.".join(map(lower_camel, path.split("."))))
    return f"locate({name}.self) {{ {''.join(f'!{one}.isEmpty ? {one} : ' for one in ids[:-1])}{ids[-1]} }}"


def source(statements: list[str], origin: str) -> str:
    imports = [f"import Raftoral{module}Messages" for module in ("", "Operator", "Temporal")]
    body = [f"        {line}" for line in statements if line]
    return "\n".join([HEADER.format(origin=origin), *imports, "", "extension Shards {", "    func declareRoutes() {", *body, "    }", "}", ""])
