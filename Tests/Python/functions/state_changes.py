"""Stores the state of an object, and changes it under another class."""

import pydantic
from raftoral._values.states import StateType


def model(name, /, **fields):
    return pydantic.create_model(name, **fields)


def call(cls, payload, change=lambda state: None):
    value, unknown = (state := StateType("Cart", cls, False)).read(payload)
    return state.write(change(value) or value, unknown)


def stored(value):
    return StateType("Cart", type(value), False).write(value)
