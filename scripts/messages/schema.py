"""What each message is called in Swift: the rules, and the exceptions that proto/swift.toml names."""

from __future__ import annotations

import tomllib
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

import descriptors as proto
from names import lower_camel, type_name, upper_camel


class SchemaError(Exception):
    """Something in the .proto files that has no form in Swift."""


@dataclass
class Module:
    """A Swift module of generated messages."""

    # Where its files are written, below the output folder.
    folder: str
    imports: list[str]
    # The name of the enum that lists its messages.
    list_name: str
    # The full names of its messages, enums and services.
    members: set[str]
    # The module whose names it offers as its own.
    exported: str = ""


@dataclass
class Section:
    """What proto/swift.toml says of one package."""

    # An enum that all types are nested in, for contracts whose names others have too.
    namespace: str = ""
    names: dict[str, str] = field(default_factory=dict)
    types: dict[str, str] = field(default_factory=dict)
    declared: list[str] = field(default_factory=list)
    commands: list[str] = field(default_factory=list)
    required: list[str] = field(default_factory=list)
    defaults: dict[str, str] = field(default_factory=dict)
    joined: list[dict[str, str]] = field(default_factory=list)
    # By message: the `fields` that are sent also when they are empty, and optionally the field `with` which they are sent.
    always_sent: dict[str, dict[str, str]] = field(default_factory=dict)


class Schema:
    def __init__(self, files: list[proto.File], table: Path) -> None:
        content = tomllib.loads(table.read_text())
        services = {service.full_name for file in files for service in file.services}
        self.main_module = Module("messages", content.pop("imports"), content.pop("list"), set(services))
        module_rules = content.pop("modules", {})
        core_rule = content.pop("core", None)
        # What whole messages conform to.
        self.protocol: str = content.pop("protocol", "WireMessage")
        # Enums of large alternatives. Each value is on the heap, so a copy costs one reference.
        self.indirect: list[str] = content.pop("indirect", [])
        # Large structs, by their names in Swift. Copies share the fields until one changes, so a copy costs one reference.
        self.shared: list[str] = content.pop("shared", [])
        # Messages of integers that are read directly if they are as a node wrote them. protobuf-c reads all other bytes.
        self.numeric: list[str] = content.pop("numeric", [])
        self.sections = {name: Section(**section) for name, section in content.items()}
        self.messages = {message.full_name: message for file in files for message in file.messages}
        self.enums = {enum.full_name: enum for file in files for enum in file.enums}
        self.swift: dict[str, str] = {}
        for full_name in [*self.messages, *self.enums]:
            self.swift[full_name] = self.swift_name(full_name)
        for message in self.messages.values():
            if self.is_command(message):
                for item in message.fields:
                    if not item.type_name.endswith("Request"):
                        self.swift[item.type_name] = f"{self.swift[message.full_name]}.{upper_camel(item.name)}"
        self.refuse_equal_names()
        for message in self.messages.values():
            self.refuse_cycles(message, [])
        self.always_sent = {
            self.message_with(name, rule): rule for section in self.sections.values() for name, rule in section.always_sent.items()
        }
        self.methods = [method for file in files for service in file.services for method in service.methods]
        self.main_module.members.update(self.swift)
        self.modules = [self.main_module]
        for name, rule in module_rules.items():
            members = self.of_package(rule["package"]) if "package" in rule else self.only_of_calls(rule["calls"], rule["except"])
            self.modules.append(Module(f"modules/{name}", sorted(self.main_module.imports + rule["imports"]), f"All{name}", members))
            self.main_module.members -= members
        # The module that all others import.
        self.lowest_module = self.main_module
        if core_rule:
            self.split_core(core_rule, self.core_types(core_rule, files) | services)

    # Which module has what

    def split_core(self, rule: dict[str, Any], members: set[str]) -> None:
        name = rule["module"]
        self.main_module.exported = f"Raftoral{name}"
        for module in self.modules:
            module.members -= members
        self.lowest_module = Module(f"modules/{name}", rule["imports"], f"All{name}", members)
        self.modules.append(self.lowest_module)

    def core_types(self, rule: dict[str, Any], files: list[proto.File]) -> set[str]:
        """The types that the rule names, those of the files that it names, and all that they need."""
        known = {*self.swift.values(), *(file.name for file in files)}
        if unknown := sorted({*rule["types"], *rule["files"]} - known):
            raise SchemaError(f"`core` names {unknown[0]}, which is neither a type in Swift nor a file")
        roots = [name for name, swift in self.swift.items() if swift in rule["types"]]
        for file in files:
            if file.name in rule["files"]:
                roots += [message.full_name for message in file.messages] + [enum.full_name for enum in file.enums]
        return self.needed_by(roots)

    def of_package(self, package: str) -> set[str]:
        return {name for name in self.swift if (self.messages.get(name) or self.enums[name]).package == package}

    def only_of_calls(self, patterns: list[str], exceptions: list[str]) -> set[str]:
        """The types that the matching calls need, and that neither another call, another type nor an exception needs."""
        if unknown := sorted(set(exceptions) - set(self.swift.values())):
            raise SchemaError(f"`except` names {unknown[0]}, but no type has this name in Swift")
        matching = [method for method in self.methods if any(fnmatchcase(method.name, pattern) for pattern in patterns)]
        candidates = self.needed_by(method.request for method in matching)
        others = [name for name, swift in self.swift.items() if name not in candidates or swift in exceptions]
        others += [method.request for method in self.methods if method not in matching]
        return candidates - self.needed_by(others)

    def needed_by(self, names: Iterable[str]) -> set[str]:
        """A type needs itself, the types of its fields and the message that it is nested in. A request also needs its response."""
        needed: set[str] = set()
        pending = list(names)
        while pending:
            name = pending.pop()
            if name in self.swift and name not in needed:
                needed.add(name)
                pending.append(name.rpartition(".")[0])
                pending += [method.response for method in self.methods if method.request == name]
                if name in self.messages:
                    pending += [item.type_name for item in self.messages[name].fields]
        return needed

    # What is named

    def section(self, package: str) -> Section:
        return self.sections.get(package.split(".")[0], Section())

    def swift_name(self, full_name: str) -> str:
        package = (self.messages.get(full_name) or self.enums[full_name]).package
        section = self.section(package)
        scope, _, local = full_name.rpartition(".")
        if scope in self.messages:
            return f"{self.swift[scope]}.{type_name(local)}"
        # Names that several packages have are distinguished by their full names.
        name = section.names.get(full_name) or section.names.get(local) or type_name(local)
        return f"{section.namespace}.{name}" if section.namespace else name

    def is_command(self, message: proto.Message) -> bool:
        """A message that is one of several and nothing else, with its alternatives nested in it."""
        return self.swift[message.full_name] in self.section(message.package).commands

    def is_alternative(self, message: proto.Message) -> bool:
        owner = self.swift[message.full_name].rpartition(".")[0]
        return owner in self.section(message.package).commands

    def is_declared(self, item: proto.Message | proto.Enum) -> bool:
        """Whether its Swift type is written by hand, by itself or within another."""
        return self.is_within(item, self.section(item.package).declared)

    def is_within(self, item: proto.Message | proto.Enum, names: list[str]) -> bool:
        parts = self.swift[item.full_name].split(".")
        return any(".".join(parts[:count]) in names for count in range(1, len(parts) + 1))

    def refuse_equal_names(self) -> None:
        owners: dict[str, str] = {}
        for full_name, name in self.swift.items():
            if full_name in self.messages and self.messages[full_name].is_map_entry:
                continue
            if name in owners:
                raise SchemaError(f"{full_name} and {owners[name]} are both {name} in Swift: name one of them in swift.toml")
            owners[name] = full_name

    def refuse_cycles(self, message: proto.Message, path: list[str]) -> None:
        """Decoding descends one stack frame for each level, so that the depth must have a bound."""
        if message.full_name in path:
            raise SchemaError(f"{message.full_name} contains itself: declare the field that leads to it as bytes")
        for item in message.fields:
            if item.type == proto.MESSAGE:
                if item.type_name not in self.messages:
                    raise SchemaError(f"{message.full_name}.{item.name}: there is no generated {item.type_name}")
                self.refuse_cycles(self.messages[item.type_name], [*path, message.full_name])

    def message_with(self, name: str, rule: dict[str, str]) -> str:
        """The full name of the message that a rule of `always_sent` speaks of."""
        found = [message for message in self.messages.values() if message.full_name == f"{message.package}.{name}"]
        if len(found) != 1:
            raise SchemaError(f"always_sent names {name}, but {len(found)} messages have this name")
        fields = {item.name: item for item in found[0].fields if not item.is_repeated}
        for wanted in rule["fields"].split():
            item = fields.get(wanted)
            if not item or (item.type, item.oneof) not in ((proto.MESSAGE, None), (proto.BYTES, f"_{wanted}")):
                raise SchemaError(f"{name}.{wanted} is always sent: declare it as a message or as `optional bytes`")
        if "with" in rule and rule["with"] not in (item.name for item in fields.values() if item.type == proto.BYTES):
            raise SchemaError(f"always_sent of {name} depends on {rule['with']}: declare that field as bytes")
        return found[0].full_name

    def lookup(self, message: proto.Message, item: proto.Field, table: dict[str, str]) -> str | None:
        """The entry of `Message.field`, of a message around it, or of the field wherever it is."""
        parts = self.swift[message.full_name].split(".")
        for count in range(len(parts), -1, -1):
            key = ".".join([*parts[:count], item.name])
            if key in table:
                return table[key]
        return None

    def property_name(self, message: proto.Message, item: proto.Field) -> str:
        return self.lookup(message, item, self.section(message.package).names) or lower_camel(item.name)

    def special_type(self, message: proto.Message, item: proto.Field) -> str | None:
        """The distinct type of a number or text, by the whole name of the field or by its end."""
        types = self.section(message.package).types
        for name in (item.name, item.name.removesuffix("s")) if item.is_repeated else (item.name,):
            found = self.lookup(message, replace(item, name=name), types)
            words = name.split("_")
            for place in range(1, len(words)):
                found = found or types.get("_".join(words[place:]))
            if found:
                return found
        return None
