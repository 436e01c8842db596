"""How the values of each message are read from the structs of protoc-c, and written as bytes."""

from __future__ import annotations

from dataclasses import dataclass, replace

import descriptors as proto
from names import c_field, enum_cases, lower_camel, quoted, type_name, upper_camel
from schema import Schema, SchemaError
from writing import NOT_WRITTEN, Writing, of_message, of_number


@dataclass(frozen=True)
class Coding:
    """How one value is read and written. `{c}` and `{name}` are filled in where it is read."""

    type: str
    # Nil: the value must be given.
    default: str | None
    read: str
    writing: Writing = NOT_WRITTEN


@dataclass
class Property:
    """A stored property and how it is read and written."""

    name: str
    coding: Coding
    # The statement for each field number, with `self.NAME` for the value. A oneof has none: see `Choice`.
    writes: dict[int, str]
    read: str
    comment: str


@dataclass
class Alternative:
    name: str
    field: proto.Field
    coding: Coding


@dataclass
class Choice:
    """A oneof: a Swift enum."""

    # C name of the oneof.
    c_name: str
    # Of the property.
    name: str
    type: str
    alternatives: list[Alternative]


class Values:
    def __init__(self, schema: Schema) -> None:
        self.schema = schema

    # How values are coded

    def element(self, message: proto.Message, item: proto.Field) -> Coding:
        """One value, whether it stands alone or in a list."""
        special = self.schema.special_type(message, item)
        if item.type == proto.MESSAGE:
            name = self.schema.swift[item.type_name]
            return Coding(name, None, 'try FieldReader.present({c}, "{name}")', of_message())
        if item.type == proto.ENUM:
            return self.enumeration(self.schema.enums[item.type_name])
        if item.type == proto.STRING:
            if special == "RunID":
                return Coding("RunID", None, 'try FieldReader.run({c}, "{name}")', Writing("writer.run({number}, {value})"))
            text = Writing("writer.text({number}, {value})", "!{value}.isEmpty")
            return Coding("String", '""', 'try FieldReader.text({c}, "{name}")', text)
        if item.type == proto.BYTES:
            return Coding("[UInt8]", "[]", "FieldReader.bytes({c})", Writing("writer.bytes({number}, {value})", "!{value}.isEmpty"))
        if item.type == proto.BOOL:
            return Coding("Bool", "false", "{c} != 0", of_number(item.type))
        number = proto.NUMBERS.get(item.type)
        if number is None:
            raise SchemaError(f"{message.full_name}.{item.name} has a type that proto3 does not know")
        if special == "HashRange":
            return Coding(special, "0", "HashRange(rawValue: {c})", of_number(item.type, "{value}.rawValue"))
        if special and number == "UInt64":
            return Coding(special, "0", 'try FieldReader.identifier({c}, "{name}")', of_number(item.type, "{value}.rawValue"))
        if special and number == "UInt32":
            return Coding(special, None, 'try FieldReader.code({c}, "{name}")', of_number(item.type, "{value}.rawValue"))
        return Coding(number, "0", "{c}", of_number(item.type))

    def enumeration(self, enum: proto.Enum) -> Coding:
        name = self.schema.swift[enum.full_name]
        cases = enum_cases(enum.full_name.split(".")[-1], [value for value, _, _ in enum.values])
        default: str | None = f".{quoted(cases[0])}"
        writing = of_number(proto.ENUM, "{value}.rawValue")
        if not self.schema.is_declared(enum):
            read = f"{name}(rawValue: Int32(truncatingIfNeeded: {{c}}.rawValue))"
            return Coding(name, default, read, writing)
        # Those that are declared by hand know nothing that is unspecified.
        if enum.values[0][0].endswith("UNSPECIFIED"):
            default = None
        read = 'try FieldReader.code({c}.rawValue, "{name}")'
        return Coding(name, default, read, writing)

    def single(self, message: proto.Message, item: proto.Field) -> Coding:
        """A field that is neither repeated nor in a oneof."""
        coding = self.element(message, item)
        if item.type == proto.MESSAGE:
            required = self.schema.section(message.package).required
            if f"{self.schema.swift[message.full_name]}.{item.name}" not in required:
                return Coding(coding.type + "?", "nil", "try FieldReader.message({c})", coding.writing.optional())
            if self.can_be_blank(self.schema.messages[item.type_name]):
                return replace(coding, read="try FieldReader.messageOrBlank({c})")
            return coding
        # Whoever asks may leave open what an answer has to say.
        if coding.default is None and message.full_name.endswith("Request"):
            read = coding.read.replace("FieldReader.run", "FieldReader.runIfAny").replace(".code(", ".codeIfAny(")
            return Coding(coding.type + "?", "nil", read, coding.writing.optional())
        return coding

    def can_be_blank(self, message: proto.Message) -> bool:
        """Whether a message without any field can be read."""
        if self.schema.is_command(message):
            return False
        for item in message.fields:
            if item.is_repeated or item.oneof or item.is_deprecated or item.type == proto.MESSAGE:
                continue
            if self.single(message, item).default is None:
                return False
        return True

    # What a message consists of

    def properties(self, message: proto.Message) -> list[Property]:
        joined = {
            name: group
            for group in self.schema.section(message.package).joined
            for name in group["fields"].split()
            if set(group["fields"].split()) <= {item.name for item in message.fields}
        }
        properties: list[Property] = []
        seen: set[str] = set()
        for item in message.fields:
            if item.is_deprecated:
                continue
            if item.name in joined:
                group = joined[item.name]
                if group["name"] not in seen:
                    properties.append(self.joined_property(message, group))
                seen.add(group["name"])
            elif item.name in self.schema.always_sent.get(message.full_name, {}).get("fields", "").split():
                properties.append(self.always_sent_property(message, item))
            elif item.oneof is None:
                properties.append(self.plain_property(message, item))
            elif item.oneof not in seen:
                properties.append(self.choice_property(message, item.oneof))
                seen.add(item.oneof)
        return properties

    def joined_property(self, message: proto.Message, group: dict[str, str]) -> Property:
        """Several fields that are one value in Swift."""
        names = group["fields"].split()
        fields = {item.name: item for item in message.fields}
        parts = [self.plain_property(message, fields[name]) for name in names]
        is_optional = group["type"].endswith("?")
        writes: dict[int, str] = {}
        for part in parts:
            value = f"self.{group['name']}.{part.name}"
            if is_optional:
                value = f"(self.{group['name']}?.{part.name} ?? {part.coding.default})"
            writes |= {number: line.replace(f"self.{part.name}", value) for number, line in part.writes.items()}
        arguments = ", ".join(f"{part.name}: {part.read}" for part in parts)
        coding = Coding(group["type"], "nil" if is_optional else None, "")
        read = f"{group['type'].removesuffix('?')}({arguments})"
        return Property(group["name"], coding, writes, read, fields[names[0]].comment)

    def plain_property(self, message: proto.Message, item: proto.Field) -> Property:
        name = self.schema.property_name(message, item)
        c = f"raw.pointee.{c_field(item.name)}"
        count = f"raw.pointee.n_{item.name.lower()}"
        full_name = f"{message.full_name}.{item.name}"
        value = f"self.{name}"
        entry = self.schema.messages.get(item.type_name)
        if entry and entry.is_map_entry:
            return self.map_property(message, item, entry)
        if not item.is_repeated:
            coding = self.single(message, item)
            default = self.schema.lookup(message, item, self.schema.section(message.package).defaults)
            coding = replace(coding, default=default or coding.default)
            writes = {item.number: coding.writing.unless_default(item.number, value)}
            return Property(name, coding, writes, coding.read.format(c=c, name=full_name), item.comment)
        element = self.element(message, item)
        coding = Coding(f"[{element.type}]", "[]", "")
        writes = {item.number: element.writing.repeated(item.number, value)}
        if element.read == "{c}":
            return Property(name, coding, writes, f"FieldReader.numbers({count}, {c})", item.comment)
        inner = element.read.format(c="element", name=full_name)
        read = f"try FieldReader.list({count}, {c}) {{ (element) throws(DecodingFailure) in {inner} }}"
        return Property(name, coding, writes, read, item.comment)

    def always_sent_property(self, message: proto.Message, item: proto.Field) -> Property:
        """A submessage whose presence the receiver relies on. It has the Swift type that it would have otherwise."""
        plain = self.plain_property(message, item)
        value = f"self.{plain.name}"
        if item.type == proto.BYTES:
            has_value = f"!{value}.isEmpty"
        else:
            has_value, value = f"{value} != nil", f"({value} ?? {self.schema.swift[item.type_name]}())"
        send = self.element(message, item).writing.always(item.number, value)
        if name := self.schema.always_sent[message.full_name].get("with"):
            (other,) = (other for other in message.fields if other.name == name)
            send = f"if {has_value} || !self.{self.schema.property_name(message, other)}.isEmpty {{ {send} }}"
        return replace(plain, writes={item.number: send})

    def map_property(self, message: proto.Message, item: proto.Field, entry: proto.Message) -> Property:
        name = self.schema.property_name(message, item)
        c = f"raw.pointee.{c_field(item.name)}"
        count = f"raw.pointee.n_{item.name.lower()}"
        full_name = f"{message.full_name}.{item.name}"
        key, value = (self.element(entry, part) for part in entry.fields)
        if entry.fields[1].type == proto.MESSAGE:
            # An entry without a value has the default one.
            value = replace(value, read="try FieldReader.messageOrBlank({c})")
        key_read = key.read.format(c="entry.pointee.key", name=full_name)
        value_read = value.read.format(c="entry.pointee.value", name=full_name)
        read = f"try FieldReader.map({count}, {c}) {{ (entry) throws(DecodingFailure) in ({key_read}, {value_read}) }}"
        write = (
            f"if !self.{name}.isEmpty {{ for (key, element) in FieldWriter.descending(self.{name}) {{ let entry = writer.count; "
            f"{value.writing.unless_default(2, 'element')}; {key.writing.unless_default(1, 'key')}; "
            f"writer.header({item.number}, since: entry) }} }}"
        )
        return Property(name, Coding(f"[{key.type}: {value.type}]", "[:]", ""), {item.number: write}, read, item.comment)

    def choice_property(self, message: proto.Message, oneof: str) -> Property:
        choice = self.choice(message, oneof)
        if is_optional_field(oneof):
            return self.optional_property(message, choice)
        return Property(choice.name, Coding(choice.type + "?", "nil", ""), {}, f"try {choice.type}.load(raw)", "")

    def optional_property(self, message: proto.Message, choice: Choice) -> Property:
        (only,) = choice.alternatives
        name = self.schema.property_name(message, only.field)
        c = f"raw.pointee.{c_field(only.field.name)}"
        case = f"raw.pointee.{choice.c_name}_case.rawValue"
        read = only.coding.read.format(c=c, name=f"{message.full_name}.{only.field.name}")
        writes = {only.field.number: f"if let value = self.{name} {{ {only.coding.writing.always(only.field.number, 'value')} }}"}
        coding = Coding(only.coding.type + "?", "nil", "")
        return Property(name, coding, writes, f"{case} == {only.field.number} ? {read} : nil", only.field.comment)

    def choice(self, message: proto.Message, oneof: str) -> Choice:
        alternatives = [
            Alternative(lower_camel(item.name), item, self.element(message, item))
            for item in message.fields
            if item.oneof == oneof and not item.is_deprecated
        ]
        name = type_name(upper_camel(oneof))
        if f"{self.schema.swift[message.full_name]}.{name}" in self.schema.swift.values():
            name += "Choice"
        return Choice(oneof.lower(), lower_camel(oneof), name, alternatives)

    def choices(self, message: proto.Message) -> list[Choice]:
        """Those that become enums."""
        names = dict.fromkeys(item.oneof for item in message.fields if item.oneof and not is_optional_field(item.oneof))
        return [self.choice(message, name) for name in names]


def is_optional_field(oneof: str) -> bool:
    """What `optional uint32 x` stands for: `oneof _x { uint32 x }`."""
    return oneof.startswith("_")
