"""Logs that released programs have written lead to the histories, descriptions and variables that these programs have shown.
Tests/Swift/MigrationsTests/ReleasedLogTests.swift compares the results of the same entries."""

import base64

import pytest

from compatibility.archived_logs import rows_at
from compatibility.recorder import command_kind
from compatibility.releases import RELEASES, Caller, differences, read_json, unpack
from compatibility.replayed_rows import changed_rows, replay

LOGS = sorted(str(path.parent.relative_to(RELEASES)) for path in RELEASES.glob("*/*/views.json.gz"))
ARCHIVED_LOGS = sorted(str(path.relative_to(RELEASES)) for path in RELEASES.glob("*/archived-logs/*"))

# Wrong answers of a release. 0.2.0 gave the outcome of one update for another id, which Unicode calls equivalent.
CORRECTED = {"update e\u0301 of equivalent requests"}


@pytest.mark.parametrize("log", LOGS)
def test_a_released_log_leads_to_what_its_callers_saw(processes, log):
    unpack(RELEASES / log / "data.tar.xz", processes.directory)
    caller = Caller(processes.node("--data-dir", "data").wait_until_running())
    views = read_json(RELEASES / log / "views.json.gz")
    listed_counts = [len(view["answer"]["executions"]) for view in views if view["method"].endswith(".ListWorkflowExecutions")]

    def ask(view):
        answer = caller.view(view["method"], base64.b64decode(view["request"]))
        if view["method"].endswith(".ListWorkflows") and view["about"] == "all" and listed_counts:
            # 0.2.0 listed evicted runs only in Temporal's API. Now both APIs have them.
            assert [len(answer["workflows"])] == listed_counts
            known = {run["run_id"] for run in view["answer"]["workflows"]}
            answer["workflows"] = [run for run in answer["workflows"] if run["run_id"] in known]
        if view["method"].endswith(".ListWorkflowExecutions"):
            # 0.2.0 ordered by the start. Temporal's order has running workflows first, and then the others by their end.
            ends = [run.get("close_time", {"seconds": 1 << 60}) for run in answer["executions"]]
            assert ends == sorted(ends, key=lambda end: (end["seconds"], end.get("nanos", 0)), reverse=True)
            for runs in (answer["executions"], view["answer"]["executions"]):
                runs.sort(key=lambda run: run["execution"]["run_id"])
        return answer

    with caller.channel:
        found = [
            f"{view['method'].rsplit('.', 1)[1]} of '{view['about']}': {difference}"
            for view in views
            if view["about"] not in CORRECTED
            for difference in differences(ask(view), view["answer"])
        ]
    assert not found, f"{len(found)} differences:\n" + "\n".join(found[:40])


@pytest.mark.parametrize("log", [log for log in LOGS if (RELEASES / log / "rows.json.gz").exists()])
def test_a_released_log_leads_to_the_same_state_and_events_byte_for_byte(processes, log):
    found = list(changed_rows(replay(processes, RELEASES / log), read_json(RELEASES / log / "rows.json.gz")))
    assert not found, f"{len(found)} differences; a change of `apply` needs a rule:\n" + "\n".join(found[:40])


@pytest.mark.parametrize("log", ARCHIVED_LOGS)
def test_an_archived_log_passes_through_the_same_states_byte_for_byte(processes, log):
    unpack(RELEASES / log / "archive.tar.xz", processes.directory)
    for state in read_json(RELEASES / log / "states.json.gz")["states"]:
        found = list(changed_rows(rows_at(processes, state["group"], state["index"]), state["rows"]))
        point = f"entry {state['index']} of group {state['group']} ({state['about']})"
        assert not found, f"{len(found)} differences after {point}; a change of `apply` needs a rule:\n" + "\n".join(found[:40])


@pytest.mark.parametrize("release", sorted({log.split("/")[0] for log in LOGS} - {"8b00aee", "343bc61"}))
def test_the_logs_of_a_release_have_each_of_its_commands(release):
    """The first two releases have no list. Only the logs of new clusters count, because all their entries have the level."""
    entries = [entry for log in ("log", "features-log") for entry in read_json(RELEASES / release / log / "entries.json.gz")]
    recorded = {command_kind(base64.b64decode(entry["data"])) for entry in entries if entry["index"] > 1}
    for path in (RELEASES / release).glob("archived-logs/*/states.json.gz"):
        recorded.update(read_json(path)["commands"])
    commands = read_json(RELEASES / release / "commands.json.gz")
    assert [name for name, kind in commands.items() if kind not in recorded] == []
    assert recorded == set(commands.values())


def test_every_release_has_a_recorded_log():
    table = (RELEASES.parents[1] / "docs/operating/upgrading.md").read_text().partition("\n## Releases\n")[2]
    commits = [row.split("`")[1][:7] for row in table.splitlines() if row.startswith("|") and "`" in row]
    assert commits and set(commits) <= {log[:7] for log in LOGS if log.endswith("/log")}


def test_an_answer_may_gain_fields_and_nothing_else():
    old = {"events": [{"id": 1}], "execution_duration": 5}
    assert not list(differences({"events": [{"id": 1, "links": [1]}], "memo": {}}, old))
    for new in ({"events": [{"id": 2}]}, {"events": [{}]}, {"events": [{"id": 1}, {"id": 2}]}, {**old, "paused": True}):
        assert len(list(differences(new, old))) == 1
