"""History formats: the form of ids, markers and headers. The first completed workflow task records a run's format as flags."""

from collections.abc import Sequence

from .._errors import UsageError
from .._wire.rules import FORMAT_1, FORMAT_2, STRICT, Rules

FORMAT = 2
_STRICT_FLAG = 1_000


def flags_of(rules: Rules) -> list[int]:
    return [rules.format, _STRICT_FLAG] if rules.is_strict else [rules.format]


def rules_of(flags: Sequence[int]) -> Rules:
    if not {1, FORMAT, _STRICT_FLAG}.issuperset(flags):
        raise UsageError("a newer SDK has written this history: upgrade the package raftoral")
    if FORMAT not in flags:
        return FORMAT_1
    return STRICT if _STRICT_FLAG in flags else FORMAT_2
