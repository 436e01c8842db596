"""The fields that proto/temporal declares, beside those of the public API."""

from google.protobuf.descriptor import FieldDescriptor as Field

from support.public_api import REPOSITORY, RULES, request_table

short_name = request_table.short_name
FOLDER = REPOSITORY / "proto/temporal"
# Public messages that are decoded as another one with the same name and fields.
TWINS = {"temporal.api.common.v1.OnConflictOptions": "temporal.api.workflow.v1.OnConflictOptions"}


def decoded_fields(declared):
    """Each public field of the messages that a node decodes, and its declaration or None."""
    waiting, seen = [*RULES.served.values(), *RULES.bodies], set()
    while waiting:
        message = waiting.pop()
        if message in seen or message.full_name.startswith("google."):
            continue
        seen.add(message)
        for field in message.fields:
            own = declared.get((TWINS.get(message.full_name, message.full_name), field.number))
            if not message.GetOptions().map_entry:
                yield field, own
            if own and own.type == Field.TYPE_MESSAGE:
                waiting.append(field.message_type)
