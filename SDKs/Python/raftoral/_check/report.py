"""Collects the findings of a check by their causes, in bounded memory."""

import dataclasses
import enum
import re
import traceback

from .._replay import internals

# Further causes of a finding are only counted.
CAUSE_COUNT_MAX = 50
EXAMPLE_COUNT_MAX = 3
_MESSAGE_CHARACTER_COUNT_MAX = 2_000
# What differs between the messages of one cause: the numbers of events and steps, and drawn ids.
_NUMBERS = re.compile(r"[0-9a-f-]*\d[0-9a-f-]*")


class Finding(enum.Enum):
    """Each has its exit code, and the first that occurs decides. 1 is also the code of a crash, and 2 that of wrong flags."""

    STALLS = 3, "would stall"
    UNCHECKED = 1, "could not be checked"
    STALLS_LATER = 4, "would stall if a name repeats"
    # These two stall nothing, but may not be meant.
    CHANGES_WAIT = 0, "with a changed wait"
    LACKS_CLASS = 0, "without a class in the code"


@dataclasses.dataclass
class _Cause:
    finding: Finding
    subject: str
    message: str
    count: int = 0
    examples: list[str] = dataclasses.field(default_factory=list)


def describe(error: BaseException) -> str:
    frames = [(frame, line) for frame, line in traceback.walk_tb(error.__traceback__) if internals.is_of_user(frame)]
    place = f" (at {frames[-1][0].f_code.co_filename}:{frames[-1][1]})" if frames else ""
    return f"{type(error).__name__}: {error}"[:_MESSAGE_CHARACTER_COUNT_MAX] + place


class Report:
    def __init__(self) -> None:
        self.causes: dict[tuple[Finding, str, str], _Cause] = {}
        self.counts = dict.fromkeys(Finding, 0)

    def add(self, finding: Finding, subject: str, name: str, reason: BaseException | str) -> None:
        """`subject` is what the items of a cause share, such as their function. `name` is the id or the key."""
        message = reason if isinstance(reason, str) else describe(reason)
        key = finding, subject, _NUMBERS.sub("#", message.replace(f"'{name}'", "").replace(f" {name} ", "  "))
        if key not in self.causes and sum(known[0] is finding for known in self.causes) >= CAUSE_COUNT_MAX:
            key = finding, (subject := "other causes"), ""
        cause = self.causes.setdefault(key, _Cause(finding, subject, message))
        cause.count += 1
        self.counts[finding] += 1
        if len(cause.examples) < EXAMPLE_COUNT_MAX:
            cause.examples.append(name)

    @property
    def exit_code(self) -> int:
        return next((finding.value[0] for finding, count in self.counts.items() if count), 0)

    def paragraphs(self) -> list[str]:
        return [
            f"{one.subject}: {one.count} {one.finding.value[1]}, such as {', '.join(map(repr, one.examples))}\n  {one.message}\n"
            for one in sorted(self.causes.values(), key=lambda one: (not one.finding.value[0], -one.count))
        ]

    def summary(self) -> str:
        found = [f"{count} {finding.value[1]}" for finding, count in self.counts.items() if count]
        return ", ".join(found if self.exit_code else ["nothing would stall", *found])
