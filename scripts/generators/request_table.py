"""Writes the table by which a node checks the requests of Temporal's API, as C, to standard output.

Its sources are the public descriptors in the package `temporalio`, the served calls in proto/temporal, and
proto/temporal/requests.toml. See docs/internals/testing.md.
"""

import ast
import importlib
import json
import re
import sys
import tomllib
from collections.abc import Iterable, Iterator
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from google.protobuf import descriptor_pb2, descriptor_pool
from google.protobuf.descriptor import FieldDescriptor as Field

FOLDER = Path(__file__).resolve().parents[2] / "proto/temporal"
SCALAR_FORMS = {
    **dict.fromkeys([Field.TYPE_BOOL, Field.TYPE_ENUM, Field.TYPE_INT32, Field.TYPE_INT64], "VARINT"),
    **dict.fromkeys([Field.TYPE_UINT32, Field.TYPE_UINT64], "VARINT"),
    Field.TYPE_DOUBLE: "FIXED64",
    Field.TYPE_FLOAT: "FIXED32",
    Field.TYPE_STRING: "TEXT",
    Field.TYPE_BYTES: "BYTES",
}
MESSAGE_FORMS = {"google.protobuf.Duration": "DURATION", "google.protobuf.Timestamp": "TIMESTAMP", "google.protobuf.Any": "ANY"}
# protobuf has several classes for each kind of descriptor, one for each of its implementations.
Descriptor = Any


def short_name(descriptor: Descriptor) -> str:
    return str(descriptor.full_name).removeprefix("temporal.api.").replace(".v1.", ".")


def service_files() -> Iterator[descriptor_pb2.FileDescriptorProto]:
    for package in ("workflowservice", "operatorservice"):
        messages = importlib.import_module(f"temporalio.api.{package}.v1.request_response_pb2")
        # The module of the service imports annotations that the package does not bring, so its descriptor is read as text.
        source = ast.parse(Path(str(messages.__file__)).with_name("service_pb2.py").read_text())
        constants = (node.value for node in ast.walk(source) if isinstance(node, ast.Constant))
        yield descriptor_pb2.FileDescriptorProto.FromString(max((one for one in constants if isinstance(one, bytes)), key=len))


def public_calls() -> Iterator[tuple[str, Descriptor]]:
    """The path and the request of each call."""
    for file in service_files():
        for service in file.service:
            for method in service.method:
                yield f"/{file.package}.{service.name}/{method.name}", message_type(method.input_type[1:])


def message_type(full_name: str) -> Descriptor:
    pool: Any = descriptor_pool.Default()
    return pool.FindMessageTypeByName(full_name)


class Rules:
    """proto/temporal/requests.toml, applied to the public API."""

    def __init__(self) -> None:
        self.table = tomllib.loads((FOLDER / "requests.toml").read_text())
        self.matched: set[str] = set()
        names = {name for file in FOLDER.glob("*.proto") for name in re.findall(r"\brpc (\w+)\(", file.read_text())}
        self.calls = dict(public_calls())
        self.served = {path: request for path, request in self.calls.items() if path.rpartition("/")[2] in names}
        self.bodies = [message_type("temporal.api." + name.replace(".", ".v1.", 1)) for name in self.table["protocol_bodies"]]

    def first_match(self, name: str, patterns: Iterable[str]) -> str | None:
        pattern = next((pattern for pattern in patterns if fnmatchcase(name, pattern)), None)
        if pattern:
            self.matched.add(pattern)
        return pattern

    def heading(self, section: str, name: str) -> str | None:
        """The key of the first list in the section that has the name."""
        return next((key for key, patterns in self.table[section].items() if self.first_match(name, patterns)), None)

    def value(self, values: dict[str, Any], field: Descriptor, default: int | str) -> Any:
        return values.get(self.first_match(short_name(field), values) or "", default)

    def missing_feature(self, field: Descriptor) -> str | None:
        return self.heading("refused", short_name(field))

    def accepted_up_to(self, field: Descriptor) -> int:
        return int(self.value(self.table["accepted_up_to"], field, 0))

    def byte_count_max(self, field: Descriptor) -> int | None:
        limits = self.table["byte_count_max"]
        limit = self.value(limits["fields"], field, limits["text"] if field.type == Field.TYPE_STRING else "none")
        return None if limit == "none" else int(limit)

    def count_max(self, field: Descriptor) -> int:
        return int(self.value(self.table["count_max"], field, 0)) if field.is_repeated else 0

    def form(self, field: Descriptor) -> str:
        if self.missing_feature(field) and (field.is_repeated or field.containing_oneof):
            return "REFUSED"
        if not field.message_type:
            form = SCALAR_FORMS[field.type]
            return {"VARINT": "VARINTS", "TEXT": "TEXT", "BYTES": "BYTES"}[form] if field.is_repeated else form
        form = MESSAGE_FORMS.get(field.message_type.full_name, "MESSAGE")
        if form == "DURATION" and self.first_match(short_name(field), self.table["shortened"]):
            return "LONG_DURATION"
        # Of a refused submessage only the length counts.
        return "BYTES" if self.missing_feature(field) else form

    def checked_types(self) -> list[Descriptor]:
        found: dict[str, Descriptor] = {}
        waiting = [*self.served.values(), *self.bodies]
        while waiting:
            message = waiting.pop()
            if message.full_name not in found:
                found[message.full_name] = message
                waiting += [field.message_type for field in message.fields if self.form(field) == "MESSAGE"]
        return [found[name] for name in sorted(found)]

    def unmatched(self) -> set[str]:
        """The patterns that have had no effect so far."""
        table = self.table
        lists = [table["shortened"], table["accepted_up_to"], table["byte_count_max"]["fields"], table["count_max"]]
        lists += [*table["refused"].values(), *table["missing_calls"].values()]
        return {pattern for patterns in lists for pattern in patterns} - self.matched


def symbol(message: Descriptor) -> str:
    return short_name(message).replace(".", "_")


def rule(field: Descriptor, rules: Rules) -> str:
    form, feature = rules.form(field), rules.missing_feature(field)
    limit = rules.accepted_up_to(field) if feature else rules.byte_count_max(field)
    parts = [f'.name = "{field.name}"', f".form = RAFTORAL_FORM_{form}", f".limit = {'UINT32_MAX' if limit is None else limit}"]
    if form == "MESSAGE":
        parts.append(f".type = &{symbol(field.message_type)}")
    if field.is_repeated:
        parts.append(".is_repeated = true")
    if count_max := rules.count_max(field):
        parts.append(f".count_max = {count_max}")
    if feature:
        parts.append(f".missing_feature = {json.dumps(feature)}")
    return f"    [{field.number}] = {{{', '.join(parts)}}},"


def definition(message: Descriptor, rules: Rules) -> Iterator[str]:
    fields = sorted(message.fields, key=lambda field: int(field.number))
    bits = [field.number % 64 for field in fields if field.message_type]
    if len(set(bits)) < len(bits) or sum(rules.count_max(field) > 0 for field in fields) > 1:
        sys.exit(f"{message.full_name} needs more bits or counters than check_message in request_check.c has")
    name, count = symbol(message), max((field.number for field in fields), default=0) + 1
    yield f"static const raftoral_field_rule {name}_fields[{count}] = {{"
    yield from [rule(field, rules) for field in fields] or ["    {0},"]
    yield "};"
    yield f'static const raftoral_message_type {name} = {{"{message.full_name}", {name}_fields, {count}}};'
    yield ""


def call(path: str, rules: Rules) -> str:
    if path in rules.served:
        return f'    {{"{path}", &{symbol(rules.served[path])}, NULL}},'
    feature = rules.heading("missing_calls", path.rpartition("/")[2])
    if not feature:
        sys.exit(f"{path} is not served: name its feature under [missing_calls] in {FOLDER}/requests.toml")
    return f'    {{"{path}", NULL, {json.dumps(feature)}}},'


def lines(rules: Rules) -> Iterator[str]:
    types = rules.checked_types()
    yield "// Generated by scripts/generate-proto.sh from proto/temporal/requests.toml and Temporal's public API. Do not edit."
    yield from ['#include "request_check.h"', ""]
    yield from (f"static const raftoral_message_type {symbol(message)};" for message in types)
    yield ""
    for message in types:
        yield from definition(message, rules)
    yield "const raftoral_message_type *const raftoral_protocol_bodies[] = {"
    yield from (f"    &{symbol(body)}," for body in rules.bodies)
    yield from ["    NULL,", "};", "", "static const raftoral_public_call calls[] = {"]
    yield from (call(path, rules) for path in sorted(rules.calls))
    yield from ["};", "", "const raftoral_public_call *raftoral_public_calls(size_t *count) {"]
    yield from ["    *count = sizeof calls / sizeof *calls;", "    return calls;", "}"]


def main() -> None:
    rules = Rules()
    text = "\n".join(lines(rules))
    if unmatched := rules.unmatched():
        sys.exit(f"{FOLDER}/requests.toml: nothing matches {', '.join(sorted(unmatched))}: correct or delete it")
    print(text)


if __name__ == "__main__":
    main()
