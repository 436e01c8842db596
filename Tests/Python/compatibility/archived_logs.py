"""Logs in archives. `raftoral archive extract` applies them up to any entry, across splits, and without a leader that would add
entries. So it also shows states that last only a moment, such as a frozen namespace or an unconfirmed answer."""

import contextlib
import shutil
import sqlite3

import raftoral_pb2 as pb

from compatibility.recorded_run import Run
from compatibility.recorder import ENVELOPE, Recorder, command_kind, log_entries
from compatibility.replayed_rows import rows_of
from sharding.groups import Groups
from support.nodes import wait_for
from support.wire_fields import decode

ARCHIVE = ("--archive", "archive", "--archive-plain")
# Numbers in `ExecutionCommand`. Those of protocol level 8 begin at 150.
FIRST_OF_LEVEL_8, CHANGE_REGISTRY, RECEIVE_MESSAGE = 150, 220, 310
# The contents of an `OutgoingMessage`.
MESSAGES = {
    4: "start_child", 5: "signal", 6: "cancel", 7: "child_end", 8: "parent_closed", 10: "loan", 11: "adoption",
    340: "schedule_order", 341: "schedule_report", 400: "child_confirmed", 600: "expiry_question", 601: "call_notice",
    602: "saga_notice",
}


def extract(processes, group, index):
    point = ("--only-group", group, "--before", index + 1)
    return processes.run("archive", "extract", *ARCHIVE, *point, "--out", "then.sqlite", "--force")


def rows_at(processes, group, index):
    """The state of a group after an entry."""
    code, out, err = extract(processes, group, index)
    assert code == 0, out + err
    with contextlib.closing(sqlite3.connect(f"file:{processes.directory}/then.sqlite?mode=ro&immutable=1", uri=True)) as store:
        return rows_of(store)


def variant(entry):
    """Names an entry whose effect later ones may erase. None for the other entries."""
    kind = command_kind(entry)
    if kind == "fence":
        return f"fence {entry[ENVELOPE.size + 1]}"
    if isinstance(kind, str) or kind < FIRST_OF_LEVEL_8:
        return None
    fields = decode(decode(pb.WorkflowCommand.FromString(entry[ENVELOPE.size:]).execution.command)[kind][0])
    if kind == RECEIVE_MESSAGE:
        [content] = decode(decode(fields[2][0])[2][0]).keys() & MESSAGES.keys()
        return f"message {MESSAGES[content]}"
    return f"command {kind}, step {min(fields)}" if kind == CHANGE_REGISTRY else f"command {kind}"


class ArchivedCluster(Groups):
    """Groups of one node each, whose images precede the workload."""

    def __init__(self, processes, *flags, nodes=None):
        super().__init__(processes, 1, *ARCHIVE, *flags, nodes=nodes)
        self.recorder = Recorder(self.entry)
        self._noted, self._first_images = {}, {}
        self._wait_for_image(1)

    def add_group(self):
        self._wait_for_image(self.add())

    def workflow(self, name, namespace="shop"):
        return Run(self.recorder, name, namespace)

    def note(self, about):
        """The record will have the present state of each group."""
        for group, [node] in self.members.items():
            self._noted[group, node.group(group).applied_index] = about

    def finish(self, covered):
        """Ends the nodes. Returns the kinds of commands that a replay applies, and the states that it must reach: the noted ones,
        and that after the first entry of each variant that is new to the set `covered`."""
        self.note("the end")
        ends = dict(sorted(self._noted))
        wait_for("all is archived", lambda: all(extract(self.processes, *end)[0] == 0 for end in ends.items()))
        self.processes.end_all()
        # Without its own image, a group that was split off begins with the log of its source.
        for image in set(self.processes.directory.glob("archive/*/*/image/*")) - set(self._first_images.values()):
            shutil.rmtree(image)
        kinds, firsts = set(), {}
        for group, end in ends.items():
            start = int(self._first_images[group].name.split("-")[0]) if group in self._first_images else 0
            for log in self.processes.directory.rglob("log*/"):
                for index, entry in log_entries(log, group).items():
                    if start < index <= end:
                        kinds.add(command_kind(entry))
                        firsts.setdefault(variant(entry), (group, index))
        points = self._noted | {point: name for name, point in firsts.items() if name and name not in covered}
        covered.update(firsts)
        states = [
            {"about": about, "group": group, "index": index, "rows": rows_at(self.processes, group, index)}
            for (group, index), about in sorted(points.items())
        ]
        return {"commands": sorted(kinds - {"fence", "mark"}, key=str), "states": states}

    def _wait_for_image(self, group):
        [manifest] = wait_for("an image", lambda: list(self.processes.directory.glob(f"archive/*/{group}/image/*/manifest")))
        self._first_images[group] = manifest.parent
