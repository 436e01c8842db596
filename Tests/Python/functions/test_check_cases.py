"""`app.check` tells what a deploy would stall, from the cluster, and `testing.replay` tells the same of an export."""

import json
import re
import shlex

import pytest
from raftoral._check.report import CAUSE_COUNT_MAX, Finding, Report

from functions.sites import Site, needs_raftoral, result
from support.nodes import wait_for

pytestmark = needs_raftoral
LARGE_BYTE_COUNT = 3 << 20


@pytest.fixture
def site(processes, address, language):
    with Site(processes, address, language, program="checked") as opened:
        yield opened


def check(site, **options):
    program = site.worker(check=True, **options)
    return program.wait(), program.out.text + program.err.text


def histories(export):
    return [json.loads(line).get("history") for line in export.splitlines()]


def start_orders(site, *sizes):
    runs = [site.start("order", size, id=f"{site.queue}-{number}") for number, size in enumerate(sizes)]
    for run in runs:
        site.await_events(run, "timer_started")
    return runs


def test_the_check_lists_what_would_stall_by_cause_and_changes_nothing(site):
    store = site.folder / "store"
    store.mkdir()
    site.configure({"store": store}, sealed=True, store=store)
    site.worker()
    ended, *orders = start_orders(site, 0, 0, 0, LARGE_BYTE_COUNT)
    ended.signal("packed")
    result(ended)
    site.await_events(site.start("report"), "activity_task_scheduled")
    accounts = site.app.remote_object(site.queue, queue=site.queue)
    for key in "ada", "bob":
        result(site.client.start(accounts.remote_method("add").of(key), 5))
    site.client.start(accounts.remote_method("expire").of("ada").options(delay=3600), 7)
    export = "export", "--out", "-", "--query", f"TaskQueue = '{site.queue}' AND CloseTime IS NULL"
    (site.folder / "runs").write_text(before := site.command(*export))
    effects = site.effects()

    is_python, fine = site.language == "python", (0, "Checked 5 runs and 2 states", "nothing would stall")
    cases = {
        "safe": fine,
        "step": (3, "runs of order: 3 would stall, such as", "records mail#1", orders[0].id),
        "function": (3, "runs of order: 3 would stall", "has no function 'order'"),
        "bug": (3, "runs of order: 3 would stall", "typo", "checked."),
        "text": (4, "runs of order: 3 would stall if a name repeats", "allow_new_arguments") if is_python else fine,
        "queue": (3, "runs of report: 1 would stall", f"the queue '{site.queue}-slow'"),
        "method": (3, f"runs of {site.queue}: 1 would stall", "no method 'expire'"),
        "argument": (3, f"runs of {site.queue}: 1 would stall", "expire"),
        "state": (3, f"states of {site.queue}: 2 would stall", "'ada'", "does not fit"),
    }
    for change, (code, *texts) in cases.items():
        seen, said = check(site, change=change)
        assert seen == code and all(text in said for text in texts), (change, said)
        if change in ("safe", "text", "queue", "method"):
            replay = site.worker(replay="runs", change=change)
            assert bool(replay.wait()) == bool(code) and (not code or texts[-1] in replay.err.text), (change, replay.err.text)
    assert (histories(site.command(*export)), site.effects()) == (histories(before), effects)

    store.rename(site.folder / "moved")
    store.mkdir()
    code, said = check(site)
    assert code == 1 and f"1 could not be checked, such as '{orders[2].id}'" in said and "Checked 4 runs" in said, said
    code, said = check(site, namespace="missing")
    assert code == 1 and "could not finish" in said, said


def test_the_check_tries_schedules_and_lists_changed_waits_and_missing_classes(site):
    site.configure({}, sealed=True)
    site.worker()
    [run] = start_orders(site, 0)
    result(site.client.start(site.app.remote_object(site.queue, queue=site.queue).remote_method("add").of("ada"), 5))
    site.client.schedule(site.app.remote("invoice", queue=site.queue, overlap="skip"), site.queue, "0 0 1 1 * 2099", 7).pause()
    site.client.schedule(site.app.remote("invoice", queue="other", overlap="skip"), f"{site.queue}-other", "0 0 1 1 * 2099")
    cases = {
        None: (0, ", and 1 schedules: nothing would stall"),
        "safe": (0, f"runs of order: 1 with a changed wait, such as '{run.id}'", "7200 s to a wait that has begun with 3600 s"),
        "shorter": (0, "1800 s to a wait", "would keep its length", "nothing would stall, 1 with a changed wait"),
        "class": (0, f"states of {site.queue}: 1 without a class in the code, such as 'ada'"),
        "invoice": (3, f"schedules of invoice: 1 would stall, such as '{site.queue}'", "has no function 'invoice'"),
        "argument": (3, "schedules of invoice: 1 would stall", "the input of invoice"),
        "overlap": (3, "schedules of report: 1 would stall", '"once" for one run'),
    }
    for change, (code, *texts) in cases.items():
        seen, said = check(site, change=change)
        assert seen == code and all(text in said for text in texts), (change, said)
        assert change or ("changed wait" not in said and f"states of {site.queue}:" not in said), said


def test_the_check_leaves_out_runs_that_are_pinned_to_another_build(site):
    site.worker(build="1")
    wait_for("the build", lambda: site.processes.run("deployment", "set-current", site.queue, "--build", "1", "--address", site.address)[0] == 0)
    start_orders(site, 0)
    assert [check(site, build=build, change="step")[0] for build in "12"] == [3, 0]


def test_the_check_tells_whether_a_deploy_ends_a_stall(site):
    site.worker(change="signal")
    [run] = start_orders(site, 0)
    run.signal("packed", "now")
    site.stall(run)
    code, said = check(site, change="signal")
    assert code == 3 and "It waits for code that can take it" in said, said
    assert check(site)[0] == 0 and site.effects() == ["Thanks"]


@pytest.mark.parametrize("change, suffix", [("queue", ""), ("renamed", "-fast")])
def test_the_command_that_the_check_names_moves_a_step_out_of_a_dropped_queue(site, change, suffix):
    site.worker(only=[site.queue, f"{site.queue}-slow"])
    runs = []
    for name in "running", "failing", "waiting", "ada's twin":
        runs.append(site.start("poster", name, id=f"{site.queue}-{name}"))
        site.await_events(runs[-1], "activity_task_scheduled")
        # The queue's limit holds the other two back.
        wait_for("the attempts", lambda: len(site.effects()) == min(len(runs), 2))

    for _ in runs:
        code, said = check(site, change=change)
        commands = re.findall(r"move the step: raftoral (.* --namespace default)", said)
        assert code == 3 and len(commands) in (1, 2), said
        site.command(*shlex.split(commands[0]))
    assert check(site, change=change)[0] == 0
    code, said = check(site)
    assert (code, f"the queue '{site.queue}-fast'" in said) == ((3, True) if suffix else (0, False)), said

    site.open_gate("rendered")
    result(runs[0])
    if suffix:
        assert site.effects() == ["running", "failing"]
        site.worker(change=change, only=[site.queue + suffix])
    for run in runs[1:] if suffix else runs[2:]:
        result(run)
    ledger = site.ledger()
    assert [site.effects().count(name) for name in ("running", "waiting", "ada's twin")] == [1, 1, 1]
    if suffix:
        first, second = (entry for entry in ledger if entry["what"] == "failing")
        assert first["key"] == second["key"] and [entry.get("change") for entry in ledger[2:]] == [change] * 3


def test_a_report_counts_any_number_of_causes_and_keeps_few():
    report = Report()
    for number in range(1_000):
        report.add(Finding.STALLS, "runs of order", f"order-{number}", KeyError("x" * (number % 200)))
    report.add(Finding.UNCHECKED, "runs of order", "order", OSError())
    assert len(report.paragraphs()) == CAUSE_COUNT_MAX + 2
    assert (report.summary(), report.exit_code) == ("1000 would stall, 1 could not be checked", 3)
