"""Makes a class from its fields with each library that the SDK supports."""

import dataclasses

import attrs
import msgspec
import pydantic

from functions.state_changes import model


def maker(make, field, factory_name):
    """A default that is a class becomes a factory."""
    return lambda name, **fields: make(
        name, {key: (hint, field(**{factory_name if callable(one) else "default": one})) for key, (hint, one) in fields.items()}
    )


def triples(fields):
    return [(key, *field) for key, field in fields.items()]


def attrs_class(name, fields):
    return attrs.define(type(name, (), {"__annotations__": {key: hint for key, (hint, _) in fields.items()}} | {key: one for key, (_, one) in fields.items()}))


KINDS = {
    "model": maker(lambda name, fields: model(name, __config__={"extra": "forbid"}, **fields), pydantic.Field, "default_factory"),
    "dataclass": maker(lambda name, fields: dataclasses.make_dataclass(name, triples(fields)), dataclasses.field, "default_factory"),
    "attrs": maker(attrs_class, attrs.field, "factory"),
    "msgspec": maker(lambda name, fields: msgspec.defstruct(name, triples(fields)), msgspec.field, "default_factory"),
}
