"""What a client would miss in our answer, compared with the answer of Temporal's server to the same call.

A field must be set wherever Temporal's server sets it; we may send more. Enumerations and whole numbers, such as the ids of events,
must be equal. Texts, tokens, times and sizes differ between servers.
"""

import importlib
import os

from google.protobuf import descriptor_pool, message_factory

from support.temporal_player import Refusal

# Registers the types of the details of errors.
importlib.import_module("temporalio.api.errordetails.v1")


def differences(theirs, ours):
    """Of two steps. Each difference is a pair: its subject, such as `Message.field`, and a description."""
    their, our = theirs.outcome, ours.outcome
    if not isinstance(their, Refusal) and not isinstance(our, Refusal):
        yield from of_messages(their, our)
    elif code(their) != code(our):
        yield f"{theirs.method}: {code(their)}", f"is {code(our)}; {text(their)!r}, we: {text(our)!r}"
    else:
        for message in (their.message, our.message):
            if not message.startswith(theirs.words):
                yield f"{theirs.method}: {theirs.words}", f"are not the first words of {message!r}"
        yield from of_details(their.details, our.details, their.message)


def code(outcome):
    return outcome.code.name if isinstance(outcome, Refusal) else "OK"


def text(outcome):
    return outcome.message if isinstance(outcome, Refusal) else ""


def of_details(theirs, ours, message):
    by_type = {detail.type_url: detail for detail in ours}
    for detail in theirs:
        if detail.type_url in by_type:
            yield from of_messages(detail, by_type[detail.type_url])
        else:
            yield detail.TypeName().rpartition(".")[2], f"is not among the details of {message!r}"


def unpacked(message):
    kind = descriptor_pool.Default().FindMessageTypeByName(message.TypeName())
    return message_factory.GetMessageClass(kind).FromString(message.value)


def of_messages(theirs, ours):
    kind = theirs.DESCRIPTOR
    if kind.full_name == "google.protobuf.Any":
        if theirs.type_url == ours.type_url:
            yield from of_messages(unpacked(theirs), unpacked(ours))
        else:
            yield theirs.TypeName(), f"is {ours.TypeName()}"
    elif kind.name == "History" and event_types(theirs) != event_types(ours):
        same = len(os.path.commonprefix([event_types(theirs), event_types(ours)]))
        yield "History.events", f"after {same} events are {event_types(ours)[same:]} instead of {event_types(theirs)[same:]}"
    elif kind.file.package != "google.protobuf":
        present = {field.name for field, _ in ours.ListFields()}
        for field, value in theirs.ListFields():
            subject = f"{kind.name}.{field.name}"
            if field.name in present:
                yield from of_values(subject, field, value, getattr(ours, field.name))
            elif is_map(field):
                yield from of_values(subject, field, value, {})
            else:
                yield subject, f"is missing: {' '.join(str(value).split())[:200]!r}"


def event_types(history):
    return [event.WhichOneof("attributes").removesuffix("_event_attributes") for event in history.events]


def is_map(field):
    return field.message_type and field.message_type.GetOptions().map_entry


def of_values(subject, field, theirs, ours):
    if is_map(field):
        has_messages = field.message_type.fields_by_name["value"].message_type
        # Keys such as request ids differ between servers.
        keys = zip(theirs, ours, strict=True) if len(theirs) == len(ours) == 1 else ((key, key) for key in theirs)
        for their_key, our_key in keys:
            if our_key not in ours:
                yield f"{subject}/{their_key}", "is missing"
            elif has_messages:
                yield from of_messages(theirs[their_key], ours[our_key])
    elif field.is_repeated:
        if len(theirs) != len(ours):
            yield subject, f"has {len(ours)} elements instead of {len(theirs)}"
        elif field.message_type:
            for their, our in zip(theirs, ours, strict=True):
                yield from of_messages(their, our)
    elif field.message_type:
        yield from of_messages(theirs, ours)
    elif isinstance(theirs, int) and not field.name.endswith("_bytes") and theirs != ours:
        yield subject, f"is {ours} instead of {theirs}"
