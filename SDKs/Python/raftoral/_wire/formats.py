"""The table of history formats. A run's first completed workflow task records its format as flags, and the run keeps those rules.

Release 0.5 has written format 1, release 0.6 format 2, and release 0.7 format 3. No other module asks for a format's number.
"""

from collections.abc import Iterable

from .names import FORMAT_HEADER_PREFIX, SDK_PREFIX

NEWEST_FORMAT = 4
# The header of the oldest format that reads references. Schedules have only this one, so that they outlast a rollback.
REFERENCES_HEADER = f"{FORMAT_HEADER_PREFIX}2"
# The newest keeps the first task of a run from older workers. That of format 2 tells TypeScript's SDK that it may send references,
# and that of format 3 tells the node that the input lacks the defaults of parameters.
FORMAT_HEADERS = tuple(f"{FORMAT_HEADER_PREFIX}{number}" for number in range(2, NEWEST_FORMAT + 1))
# The server gives the tasks of a run only to workers whose key ends with its format, or a newer one.
WORKER_KEY_SUFFIX = f"/{SDK_PREFIX}{NEWEST_FORMAT}"
_STRICT_FLAG = 1_000


def has_format_header(names: Iterable[str]) -> bool:
    """Whether a start is for workers of format 2 or later."""
    return any(name.startswith(FORMAT_HEADER_PREFIX) for name in names)


class Format:
    def __init__(self, number: int, is_strict: bool) -> None:
        self.flags: tuple[int, ...] = (number, _STRICT_FLAG) if is_strict else (number,)

        since_2 = number >= 2
        # Values have notes with what JSON loses, and failures name their classes.
        self.has_notes = since_2
        # Large values may move to a store.
        self.has_references = since_2
        # Markers record draws, taken signals and waits, and a worker may send the wake signal.
        self.records_seen = since_2
        # A replay also compares what the ids of operations do not show. No attempt uses the closures of one that has failed.
        self.checks_replay = since_2
        # Timers are counted by their purposes, and have summaries.
        self.names_timers = since_2
        # The worker reports the timeout of every attempt.
        self.has_own_timeouts = since_2
        # A value that cannot be written or read stalls the run, and so does a step that had to pause at once.
        self.stalls_on_mistakes = since_2
        # Context variables pass from the worker to the function, and from there to its steps and handlers.
        self.passes_variables = since_2
        # The cleanup of an abandoned async generator runs, and may begin steps.
        self.closes_generators = since_2
        self.runs_agents = since_2

        # The code gets the error of a result that has never fitted its type hint.
        self.raises_unfit_results = number == 2 and not is_strict
        # A field that was assigned after its validation passes its validators again when it is stored.
        self.normalizes_fields = number == 2 and not is_strict

        is_checked = number >= 3 or is_strict
        # A renamed field, a removed patch, a moved signal and a surplus command stall the run.
        self.checks_changes = is_checked
        # A saga or a task group knows its own tasks, and stalls the run if that is unclear.
        self.checks_blocks = is_checked
        # A wait for a shared lock, a reserved search attribute and an unreadable result hint stall the run.
        self.checks_usage = is_checked
        # The settings of `decimal` and `gmpy2` pass with the other context variables.
        self.passes_arithmetic = is_checked

        since_3 = number >= 3
        # Steps may have ids. Without this, all steps have keys by position.
        self.has_step_ids = since_3
        # The keys of a plain start derive from the namespace's seed.
        self.has_seeds = since_3
        # A return waits for open steps, compensations wait for running bodies, and only a termination skips compensations.
        self.has_safe_ends = since_3
        # One id stands for one call of an object.
        self.compares_calls = since_3
        # The digest of a step's arguments ignores the order of keys, and defaults that nothing has set. A map pins the lengths of its batches.
        self.has_lenient_digests = since_3
        # An instance does not fit a class of its name that lacks a field which it has set.
        self.keeps_set_fields = since_3 and is_strict
        # A `Date` of TypeScript is read as a time, not as its text.
        self.has_dates = since_3
        # An unfit signal waits for other code. Otherwise it is set aside for good.
        self.keeps_unfit_signals = since_3
        # A signal wakes only the oldest wait for its name, unless it does not fit that. Otherwise it wakes all, and a loop stays first.
        self.wakes_one_wait = since_3
        # The inputs of children and next runs lack the defaults of parameters, and a run pins its own.
        self.omits_defaults = since_3
        # In development, clocks, random values, I/O and changed arguments stall the run.
        self.checks_mistakes = since_3
        # The length of a wait may change. Without this, a running wait of another length is a change like any other.
        self.extends_waits = since_3
        # A codec also encodes progress and the texts of failures, and values that have not passed it are refused.
        self.has_full_codec = since_3
        # An agent raises its framework's own exceptions. Without this, each is also a `Failed`, and a model's error is a `StepFailed`.
        self.has_framework_errors = since_3
        # An agent streams only with `stream=True`, and the signal of an approval must name its call.
        self.has_safe_agents = since_3

        since_4 = number >= 4
        # A number keeps all its digits under the hint `Decimal`. Without this, it first becomes a float.
        self.reads_exact_decimals = since_4
        # The digest of a step's arguments also covers the qualified name of its body.
        self.compares_bodies = since_4
        # A step that raises `UsageError` pauses at once. Without this, that is its final failure.
        self.pauses_on_misuse = since_4
        # A wait for a signal times out as usual after a cancellation, also before Python 3.11.3.
        self.times_out_after_cancellation = since_4
        # A call or a joining child is compared with the first request of its id, if a codec keeps the node from that.
        self.compares_first_inputs = since_4
        # No signal overtakes a timer that an unfit signal holds back. Without this, one that fits ends the wait at any time.
        self.holds_late_signals = since_4
        # An input, a signal or an update does not fit a type that would drop one of its keys. For these, it replaces `keeps_set_fields`.
        self.keeps_sent_keys = since_4 and is_strict
        # Slots and other attributes beside the fields count as parts of a value, and a model knows which extra fields it was given.
        self.sees_all_attributes = since_4
        # Two open waits for one signal stall the run, unless both are shared.
        self.checks_open_waits = since_4
        # A wait, a read or `ctx.now` that is never awaited stalls the run, as a step does.
        self.checks_unawaited_waits = since_4

        # These are all that the option `strict` decides: values that lose a part, and repeated steps without ids.
        self.refuses_losses = is_strict
        self.compares_arguments = is_strict
        self.needs_step_ids = is_strict and since_3
