"""The Swift statements by which `FieldWriter` writes one field: protobuf.dev/programming-guides/encoding."""

from __future__ import annotations

from dataclasses import dataclass, replace

import descriptors as proto

# By the number of a type in google.protobuf.FieldDescriptorProto: the kind on the wire, and the bits of the value `{value}`.
WIRE_FORMS = {
    1: ("fixed64", "{value}.bitPattern"),
    2: ("fixed32", "{value}.bitPattern"),
    6: ("fixed64", "{value}"),
    7: ("fixed32", "{value}"),
    15: ("fixed32", "UInt32(bitPattern: {value})"),
    16: ("fixed64", "UInt64(bitPattern: {value})"),
    17: ("varint", "UInt64(UInt32(bitPattern: ({value} << 1) ^ ({value} >> 31)))"),
    18: ("varint", "UInt64(bitPattern: ({value} << 1) ^ ({value} >> 63))"),
    proto.BOOL: ("varint", "{value} ? 1 : 0"),
}
# Of the other numbers. A negative one takes 10 bytes, also if it has 32 bits.
PLAIN_FORM = ("varint", "UInt64(truncatingIfNeeded: {value})")


@dataclass(frozen=True)
class Writing:
    """`{number}` and `{value}` are filled in where a text is used."""

    statement: str
    # Whether the value is not the default. Empty: it is always written.
    condition: str = ""
    # The statement for an element of a packed list. Empty: each element is a field.
    packed: str = ""
    is_optional: bool = False

    def optional(self) -> Writing:
        return replace(self, is_optional=True)

    def always(self, number: int, value: str) -> str:
        return self.statement.format(number=number, value=value)

    def unless_default(self, number: int, value: str) -> str:
        if self.is_optional:
            return f"if let value = {value} {{ {replace(self, is_optional=False).unless_default(number, 'value')} }}"
        statement = self.always(number, value)
        return f"if {self.condition.format(value=value)} {{ {statement} }}" if self.condition else statement

    def repeated(self, number: int, values: str) -> str:
        if not self.packed:
            return f"for element in {values}.reversed() {{ {self.always(number, 'element')} }}"
        loop = f"for element in {values}.reversed() {{ {self.packed.format(value='element')} }}"
        return f"if !{values}.isEmpty {{ let mark = writer.count; {loop}; writer.header({number}, since: mark) }}"


# Of lists, maps and choices, whose elements have their own.
NOT_WRITTEN = Writing("")


def of_message() -> Writing:
    return Writing("do {{ let mark = writer.count; {value}.write(to: &writer); writer.header({number}, since: mark) }}")


def of_number(field_type: int, value: str = "{value}") -> Writing:
    """`value`: how the number is made of the Swift value."""
    kind, bits = WIRE_FORMS.get(field_type, PLAIN_FORM)
    bits = bits.replace("{value}", value)
    condition = value if field_type == proto.BOOL else f"{value} != 0"
    return Writing(f"writer.{kind}({{number}}, {bits})", condition, f"writer.write({kind}: {bits})")
