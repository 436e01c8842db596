"""The bounds of what a worker learns about deciding with a result."""

import logging
from types import SimpleNamespace

from raftoral._errors import log
from raftoral._replay.held_lines import HeldLines
from raftoral._worker import points

RUN = SimpleNamespace(function=SimpleNamespace(name="work"), needs_real_task=False)


def test_the_tables_are_bounded_and_keep_the_points_in_use():
    table, used = points.Points(), SimpleNamespace(run=RUN, name="used")
    point = table.after(used)
    for number in range(max(points.POINT_COUNT_MAX, points.MISSED_RUN_COUNT_MAX) + 1):
        table.after(SimpleNamespace(run=RUN, name=str(number)))
        table.note_miss(str(number), 9)
        assert table.after(used) is point
    assert (len(table.points), len(table.missed_ids)) == (points.POINT_COUNT_MAX, points.MISSED_RUN_COUNT_MAX)


def test_a_point_waits_longer_each_time_that_its_code_is_slow():
    point, counts = points.Point(), []
    for _ in range(8):
        point.note_code(RUN, 2 * points.QUICK_SECONDS)
        counts.append(point.wait_count)
        for _ in range(point.wait_count):
            point.note_code(RUN, 0)
    assert counts == [1, 8, 16, 32, 64, 128, 256, 256]


def test_a_run_decides_again_once_its_history_has_doubled():
    (table := points.Points()).note_miss("missed", 100)
    for run_id, message_id, calm_id in ("missed", 5, 200), ("missed", 150, 300), ("other", 5, 5 + points.CALM_EVENT_COUNT_MIN):
        runs = [SimpleNamespace(message_id=message_id, read_id=read_id) for read_id in (calm_id - 1, calm_id)]
        assert [table.is_calm(run_id, run) for run in runs] == [False, True]


def test_a_held_line_is_logged_only_after_its_confirmation(caplog):
    caplog.set_level(logging.WARNING)
    for is_confirmed in False, True:
        with (lines := HeldLines()):
            log.warning("held")
        assert not caplog.messages
        lines.release(is_confirmed)
    assert caplog.messages == ["held"]
