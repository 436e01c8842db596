"""The rules that a run has begun with, and keeps."""

from typing import NamedTuple


class Rules(NamedTuple):
    format: int
    is_strict: bool
