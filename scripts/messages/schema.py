"""What each message is called in Swift: the rules, and the exceptions that proto/swift.toml names."""

from __future__ import annotations

import tomllib
from dataclasses import dataclass, field, replace
from pathlib import Path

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
        self.main_module = Module("messages", content.pop("imports"), content.pop("list"))
        # The packages that have a module of their own, which imports the main module.
        self.modules = {
            package: Module(f"modules/{item['name']}", sorted(self.main_module.imports + item["imports"]), f"All{item['name']}")
            for package, item in content.pop("modules", {}).items()
        }
        # What whole messages conform to.
        self.protocol: str = content.pop("protocol", "WireMessage")
        # Enums of large alternatives. Each value is on the heap, so a copy costs one reference.
        self.indirect: list[str] = content.pop("indirect", [])
        # Large structs, by their names in Swift. Copies share the fields until one changes, so a copy costs one reference.
        self.shared: list[str] = content.pop("shared", [])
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

    # What is named

    def section(self, package: str) -> Section:
        return self.sections.get(package.split(".")[0], Section())

    def module(self, file: proto.File) -> Module:
        return self.modules.get(file.package, self.main_module)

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
