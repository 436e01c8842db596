"""`make bench NAME=workers`: what the workers of Temporal's SDKs achieve and what they cost a server, beside an earlier release.
An SDK that is not installed is skipped."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness.effort import EFFORT
from harness.nodes import SMALL, Grown
from harness.temporal_load import AT_ONCE
from temporalio.api.workflowservice.v1 import CountWorkflowExecutionsResponse

from throughput.sdk_workers import go_worker, measure_worker, python_worker
from throughput.workflow_servers import Running, raftoral
from throughput.workflows import OURS, TIMES, Figures, Workflows, alternate, main, report

Worker = Callable[[str], list[object]]
COLUMNS = {"rate": "workflows/s", **TIMES, "worker": "worker CPU ms each"}
# Workflows per second: about a tenth of what one node completes on 2 cores.
LIGHT_RATE = 400


def beside_former(
    worker: Worker, mode: str, first: str, bench: Workflows, step_count: int = 1, at_once: int = AT_ONCE,
    node_counts: tuple[int, ...] = (1,),
) -> None:  # fmt: skip
    """`first` is the figure that gets the ratios."""
    print(f"Settings: {mode}. Activities in a workflow: {step_count}. Workflows at once: {at_once}.")

    def measure(_: str, running: Running) -> Figures:
        figures = measure_worker(worker(mode), running, step_count, at_once, EFFORT.seconds)
        assert running.node
        indexes = re.findall(r"^raftoral_raft_applied_index\S* (\d+)", running.node.get("/metrics"), re.MULTILINE)
        count = CountWorkflowExecutionsResponse.FromString(running.node.call("CountWorkflowExecutions")).count
        return figures | {"entries": max(map(int, indexes)) / count}

    report(alternate(bench.clusters(*node_counts), measure), {first: COLUMNS[first], **COLUMNS, "entries": "log entries each"})


def light(bench: Workflows) -> None:
    def measure(_: str, running: Running) -> Figures:
        assert running.node
        grown = Grown(bench.grow, running.node, "ended", LIGHT_RATE * EFFORT.seconds, *SMALL, "-R", LIGHT_RATE)
        return {"cpu": grown["cpu_ms_each"]}

    print(f"The load generator starts {LIGHT_RATE} workflows per second.")
    report(alternate(bench.clusters(1), measure), {"cpu": TIMES["cpu"]})


def settings(worker: Worker, bench: Workflows) -> None:
    cases = {mode: (mode, 1) for mode in ("default", "plain", "eager", "tuned", "local")} | {"tuned, 2 processes": ("tuned", 2)}

    def measure(name: str, running: Running) -> Figures:
        mode, count = cases[name]
        command = worker(mode)
        with ThreadPoolExecutor(count) as pool:
            found = list(pool.map(lambda _: measure_worker(command, running, 1, AT_ONCE, EFFORT.seconds), range(count)))
        return {"rate": sum(each["rate"] for each in found), "worker": sum(each["worker"] for each in found) / count}

    print("Each mode adds a setting to the one before; sdk_workers.py describes them.")
    rounds = alternate(dict.fromkeys(cases, partial(raftoral, bench.folder, bench.programs[OURS], 1)), measure)
    report(rounds, {key: COLUMNS[key] for key in ("rate", "worker")}, "default")


ROWS: dict[str, Callable[[Workflows], None]] = {
    "go": partial(beside_former, go_worker, "default", "rate", node_counts=(1, 3)),
    "python": partial(beside_former, python_worker, "default", "cpu"),
    "activities": partial(beside_former, go_worker, "tuned", "cpu", step_count=10),
    "alone": partial(beside_former, go_worker, "tuned", "p50", at_once=1),
    "light": light,
    "go-settings": partial(settings, go_worker),
    "python-settings": partial(settings, python_worker),
}

if __name__ == "__main__":
    sys.exit(main(ROWS, __doc__))
