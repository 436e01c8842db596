"""Turns a FileDescriptorSet into Swift.

usage: python3 scripts/messages DESCRIPTORS TABLE FOLDER

DESCRIPTORS is what protoc writes with --include_source_info --descriptor_set_out, TABLE a file like proto/swift.toml.
Each .proto file with messages becomes NAME.pb.swift in FOLDER/messages. What the table assigns to another module is
written to FOLDER/modules/MODULE.
FOLDER/protoc-c.descriptors is what protoc-c can read.
"""

from __future__ import annotations

import sys
from pathlib import Path

import descriptors
from schema import Module, Schema, SchemaError
from swift import HEADER, Writer


def main(arguments: list[str]) -> int:
    if len(arguments) != 3:
        print(__doc__, file=sys.stderr)
        return 2
    source, table, folder = map(Path, arguments)
    files = descriptors.read(source.read_bytes())
    (folder / "protoc-c.descriptors").write_bytes(descriptors.without_optional(source.read_bytes()))

    def write(module: Module, name: str, origin: str, text: str) -> None:
        if text:
            imports = [f"import {other}" for other in module.imports] + [f"@_exported import {module.exported}"] * bool(module.exported)
            lines = [HEADER.format(origin=origin), *imports, "", text.rstrip(), ""]
            (folder / module.folder).mkdir(parents=True, exist_ok=True)
            (folder / module.folder / f"{name}.pb.swift").write_text("\n".join(lines))

    try:
        schema = Schema(files, table)
        for module in schema.modules:
            writer = Writer(schema, module)
            for file in files:
                write(module, file.name.removesuffix(".proto").replace("/", "_"), file.name, writer.messages(file))
            write(module, module.list_name, "proto/", writer.all_messages(files))
    except SchemaError as error:
        print(f"{table}: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
