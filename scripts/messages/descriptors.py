"""Reads a FileDescriptorSet, as protoc writes it with --include_source_info, without any package."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

# Numbers of google.protobuf.FieldDescriptorProto.Type.
MESSAGE, BYTES, ENUM, STRING, BOOL = 11, 12, 14, 9, 8
NUMBERS = {
    1: "Double", 2: "Float", 3: "Int64", 4: "UInt64", 5: "Int32", 6: "UInt64", 7: "UInt32", 13: "UInt32",
    15: "Int32", 16: "Int64", 17: "Int32", 18: "Int64",
}  # fmt: skip
REPEATED = 3
# The key of FieldDescriptorProto.proto3_optional, a bool.
PROTO3_OPTIONAL = 17 << 3


@dataclass
class Field:
    name: str
    number: int
    type: int
    # The full name of the message or enumeration, without the dot that leads it.
    type_name: str
    is_repeated: bool
    oneof: str | None
    is_deprecated: bool
    comment: str


@dataclass
class Enum:
    full_name: str
    package: str
    values: list[tuple[str, int, str]]
    comment: str


@dataclass
class Message:
    full_name: str
    package: str
    fields: list[Field]
    is_map_entry: bool
    comment: str


@dataclass
class Method:
    name: str
    path: str
    request: str
    response: str
    is_streaming: bool
    comment: str


@dataclass
class Service:
    full_name: str
    package: str
    methods: list[Method]
    comment: str


@dataclass
class File:
    name: str
    package: str
    messages: list[Message] = field(default_factory=list)
    enums: list[Enum] = field(default_factory=list)
    services: list[Service] = field(default_factory=list)


class Fields:
    """The fields of one encoded message: numbers, and bytes for everything that has a length."""

    def __init__(self, data: bytes) -> None:
        self.numbers: dict[int, int] = {}
        self.parts: dict[int, list[bytes]] = {}
        place = 0
        while place < len(data):
            key, place = varint(data, place)
            if key & 7 == 0:
                self.numbers[key >> 3], place = varint(data, place)
            elif key & 7 == 2:
                count, place = varint(data, place)
                self.parts.setdefault(key >> 3, []).append(data[place : place + count])
                place += count
            else:
                place += 8 if key & 7 == 1 else 4

    def number(self, number: int) -> int:
        return self.numbers.get(number, 0)

    def text(self, number: int) -> str:
        return self.parts.get(number, [b""])[-1].decode()

    def messages(self, number: int) -> list[Fields]:
        return [Fields(part) for part in self.parts.get(number, [])]


def varint(data: bytes, place: int) -> tuple[int, int]:
    value = shift = 0
    while True:
        byte = data[place]
        place += 1
        value |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            return value, place


def varints(data: bytes) -> Iterator[int]:
    place = 0
    while place < len(data):
        value, place = varint(data, place)
        yield value


class FileReader:
    """Reads one FileDescriptorProto. A path leads to each part and names its comment."""

    def __init__(self, data: Fields) -> None:
        self.file = File(name=data.text(1), package=data.text(2))
        self.comments: dict[tuple[int, ...], str] = {}
        for info in data.messages(9):
            for location in info.messages(1):
                texts = [location.text(3), location.text(4)]
                path = tuple(varints(location.parts.get(1, [b""])[0]))
                self.comments[path] = "\n".join(text.strip("\n") for text in texts if text.strip())
        for place, message in enumerate(data.messages(4)):
            self.message(message, self.file.package, (4, place))
        for place, enum in enumerate(data.messages(5)):
            self.enum(enum, self.file.package, (5, place))
        for place, service in enumerate(data.messages(6)):
            self.service(service, (6, place))

    def message(self, data: Fields, scope: str, path: tuple[int, ...]) -> None:
        name = f"{scope}.{data.text(1)}"
        oneofs = [oneof.text(1) for oneof in data.messages(8)]
        options = data.messages(7)
        fields = [
            Field(
                name=item.text(1),
                number=item.number(3),
                type=item.number(5),
                type_name=item.text(6).removeprefix("."),
                is_repeated=item.number(4) == REPEATED,
                oneof=oneofs[item.number(9)] if 9 in item.numbers else None,
                is_deprecated=any(option.number(3) for option in item.messages(8)),
                comment=self.comments.get((*path, 2, place), ""),
            )
            for place, item in enumerate(data.messages(2))
        ]
        is_map_entry = any(option.number(7) for option in options)
        comment = self.comments.get(path, "")
        self.file.messages.append(Message(name, self.file.package, fields, is_map_entry, comment))
        for place, nested in enumerate(data.messages(3)):
            self.message(nested, name, (*path, 3, place))
        for place, enum in enumerate(data.messages(4)):
            self.enum(enum, name, (*path, 4, place))

    def enum(self, data: Fields, scope: str, path: tuple[int, ...]) -> None:
        values = []
        for place, value in enumerate(data.messages(2)):
            number = value.number(2)
            # Negative numbers are written with 64 bits.
            number = number - (1 << 64) if number >> 63 else number
            values.append((value.text(1), number, self.comments.get((*path, 2, place), "")))
        name = f"{scope}.{data.text(1)}"
        self.file.enums.append(Enum(name, self.file.package, values, self.comments.get(path, "")))

    def service(self, data: Fields, path: tuple[int, ...]) -> None:
        name = f"{self.file.package}.{data.text(1)}"
        methods = [
            Method(
                name=method.text(1),
                path=f"/{name}/{method.text(1)}",
                request=method.text(2).removeprefix("."),
                response=method.text(3).removeprefix("."),
                is_streaming=bool(method.number(5) or method.number(6)),
                comment=self.comments.get((*path, 2, place), ""),
            )
            for place, method in enumerate(data.messages(2))
        ]
        self.file.services.append(Service(name, self.file.package, methods, self.comments.get(path, "")))


def read(data: bytes) -> list[File]:
    return [FileReader(file).file for file in Fields(data).messages(1)]


def without_optional(data: bytes) -> bytes:
    """As protoc-c takes it, which refuses `optional uint32 x` but not `oneof _x { uint32 x }`, which is the same."""
    result = bytearray(data)

    def parts(start: int, end: int) -> Iterator[tuple[int, int, int]]:
        """The number of each field that has a length, and where its contents begin and end."""
        while start < end:
            key, start = varint(data, start)
            value, start = varint(data, start)
            if key == PROTO3_OPTIONAL:
                result[start - 1] = 0
            if key & 7 == 2:
                yield key >> 3, start, start + value
                start += value

    def visit_message(start: int, end: int) -> None:
        for number, begin, stop in parts(start, end):
            if number == 2:
                for _ in parts(begin, stop):
                    pass
            elif number == 3:
                visit_message(begin, stop)

    for _, file, file_end in parts(0, len(data)):
        for number, begin, stop in parts(file, file_end):
            if number == 4:
                visit_message(begin, stop)
    return bytes(result)
