"""What the judge knows about one case: its part of the ledger, and what the cluster says about its runs."""

import collections
import dataclasses
import functools

from contract import programs


@dataclasses.dataclass(frozen=True)
class Violation:
    rule: str
    message: str


@dataclasses.dataclass(frozen=True)
class Ending:
    """The state of a case's run. `status` is `running`, `completed`, `failed`, `cancelled` or `timed out`."""

    status: str
    result: dict | None = None
    # Of a running one: `stalled`, `paused`, `stuck` for any other cause, or `waiting`.
    wait: str | None = None
    message: str = ""
    open_children: tuple = ()
    # The calls that the case's object has completed.
    booked: tuple = ()
    # The operations that the cluster reports as skipped after a cancellation.
    skipped: str = ""


class Evidence:
    """Each entry has its `index` in the ledger, which all processes append to. So the indexes give an order without clocks."""

    def __init__(self, runtime, case, entries, ending):
        self.language, self.case, self.entries, self.ending = runtime.partition("-")[0], case, entries, ending
        self.program = case["program"]
        self.nodes = {node["label"]: node for node in programs.walk(self.program)}
        self.begins, self.ends = collections.defaultdict(list), collections.defaultdict(list)
        for entry in entries:
            if entry["event"] in ("begin", "end"):
                (self.begins if entry["event"] == "begin" else self.ends)[entry["label"]].append(entry)
        self.begins, self.ends = dict(self.begins), dict(self.ends)

    def events(self, event, **fields):
        return [entry for entry in self.entries if entry["event"] == event and fields.items() <= entry.items()]

    def first(self, event, **fields):
        """The index of the first such entry, or None."""
        return next((entry["index"] for entry in self.events(event, **fields)), None)

    def node(self, label):
        return self.nodes.get(programs.base_label(label), {})

    def end_of(self, begin):
        attempt = begin["attempt"], begin["worker"]
        ends = self.ends.get(begin["label"], [])
        return next((end for end in ends if (end["attempt"], end["worker"]) == attempt and end["index"] > begin["index"]), None)

    @functools.cached_property
    def sightings(self):
        """Each value that the code has seen, with its label and the index at which it first showed."""
        shown = [(entry["index"], entry.get("seen") or {}) for entry in self.events("begin")]
        found = {}
        for index, seen in [*shown, (float("inf"), self.ending.result or {})]:
            for label, value in seen.items():
                found.setdefault((label, value), index)
        return found

    @functools.cached_property
    def values(self):
        return dict(self.sightings.keys())

    @property
    def keeps_leases(self):
        """Whether the case has met only long leases, and no kill, freeze or election."""
        return self.case["stages"][0] not in programs.LOSSES

    @property
    def is_undisturbed(self):
        return self.case["stages"] == ["calm"]

    @property
    def is_cancelled(self):
        """Whether a cancellation or a timeout can have reached the run."""
        return "timeout" in self.case or self.first("cancel") is not None
