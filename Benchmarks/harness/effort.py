"""How long and how often a benchmark measures: the flags `--seconds` and `--rounds`."""

import argparse
from dataclasses import dataclass


@dataclass
class Effort:
    seconds: int = 5
    rounds: int = 3
    # Single failovers vary more than rates do.
    failovers: int = 7


EFFORT = Effort()


def positive(text: str) -> int:
    if (number := int(text)) < 1:
        raise argparse.ArgumentTypeError(f"{text} is less than 1")
    return number


def parse_with_effort(parser: argparse.ArgumentParser, seconds: int | None = 5, rounds: int = 3) -> argparse.Namespace:
    """Adds the flags with these defaults, parses all flags, and sets EFFORT. With None, the caller has its own `--seconds`."""
    if seconds:
        parser.add_argument("--seconds", type=positive, default=seconds, help=f"of each measurement (default: {seconds})")
    parser.add_argument("--rounds", type=positive, help=f"of each measurement (default: {rounds}, or {EFFORT.failovers} failovers)")
    arguments = parser.parse_args()
    if seconds:
        EFFORT.seconds = arguments.seconds
    EFFORT.rounds, EFFORT.failovers = arguments.rounds or rounds, arguments.rounds or EFFORT.failovers
    return arguments
