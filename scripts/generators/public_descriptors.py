"""Writes the descriptors of Temporal's public API that the HTTP API needs, as a FileDescriptorSet, to standard output.

They are those of the package `temporalio`: all calls with their routes, the messages of the served calls, and those that an `Any`
can hold. See decision 23.
"""

import importlib
import sys

from google.protobuf import descriptor_pb2, text_format
from request_table import Descriptor, Rules, message_type, service_files

# The details of errors, and the messages of the update protocol.
PACKED_MODULES = ["temporalio.api.errordetails.v1.message_pb2", "temporalio.api.update.v1.message_pb2"]


def needed_types(roots: list[Descriptor]) -> dict[str, Descriptor]:
    """The messages and enums that the roots lead to, each with the outermost message that it is declared in."""
    found: dict[str, Descriptor] = {}
    while roots:
        one = roots.pop()
        if one is None or one.full_name in found:
            continue
        found[one.full_name] = one
        roots.append(one.containing_type)
        roots += [field.message_type or field.enum_type for field in getattr(one, "fields", [])]
    return found


def pruned(file: Descriptor, names: set[str]) -> descriptor_pb2.FileDescriptorProto:
    whole = descriptor_pb2.FileDescriptorProto.FromString(file.serialized_pb)
    return descriptor_pb2.FileDescriptorProto(
        package=whole.package,
        message_type=[one for one in whole.message_type if f"{whole.package}.{one.name}" in names],
        enum_type=[one for one in whole.enum_type if f"{whole.package}.{one.name}" in names],
    )


def error_info() -> descriptor_pb2.FileDescriptorProto:
    """`google.rpc.ErrorInfo`, which has the reason of an error. The package `temporalio` lacks it."""
    text = """
        package: "google.rpc"
        message_type {
            name: "ErrorInfo"
            field { name: "reason" json_name: "reason" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
            field { name: "domain" json_name: "domain" number: 2 label: LABEL_OPTIONAL type: TYPE_STRING }
            field {
                name: "metadata" json_name: "metadata" number: 3 label: LABEL_REPEATED type: TYPE_MESSAGE
                type_name: ".google.rpc.ErrorInfo.MetadataEntry"
            }
            nested_type {
                name: "MetadataEntry"
                field { name: "key" json_name: "key" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
                field { name: "value" json_name: "value" number: 2 label: LABEL_OPTIONAL type: TYPE_STRING }
                options { map_entry: true }
            }
        }"""
    return text_format.Parse(text, descriptor_pb2.FileDescriptorProto())


def main() -> None:
    served = Rules().served
    services = [descriptor_pb2.FileDescriptorProto(package=file.package, service=file.service) for file in service_files()]
    roots = [one for name in PACKED_MODULES for one in importlib.import_module(name).DESCRIPTOR.message_types_by_name.values()]
    for file in services:
        for service in file.service:
            for method in service.method:
                if f"/{file.package}.{service.name}/{method.name}" in served:
                    roots += [message_type(method.input_type[1:]), message_type(method.output_type[1:])]
    types = needed_types(roots)
    files = {one.file.name: one.file for one in types.values()}
    messages = [pruned(files[name], set(types)) for name in sorted(files)] + [error_info()]
    sys.stdout.buffer.write(descriptor_pb2.FileDescriptorSet(file=messages + services).SerializeToString(deterministic=True))


if __name__ == "__main__":
    main()
