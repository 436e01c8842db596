"""The messages, enum values and calls of the server by name, such as `Payload`, `EVENT_TYPE_TIMER_FIRED` and `QueryWorkflow`.

They are made from descriptors at run time. Type checkers read a stub, which `make proto` generates from the same descriptors.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .schema_types import *
else:
    from .pool import load

    globals().update(load())
