"""Counts and holds the calls that carry decisions with a result, on a proxied site.

A worker decides only where its code has been quick. A busy machine can delay that, so tests repeat a run until it decides.
"""

import threading

import pytest
from raftoral._wire import schema as pb

from functions.proxied_sites import COMPLETED, FINISH
from functions.sites import result
from support.nodes import PATIENCE, wait_for

TASK, HISTORY = "RespondWorkflowTaskCompleted", "GetWorkflowExecutionHistory"


@pytest.fixture(autouse=True)
def scripts(site):
    """`site.decisions` has the calls with decisions. `site.window` may hold a hook for the next one."""

    def finish(call):
        if not pb.FinishStepRequest.FromString(call.data).last_event_id:
            return None
        site.decisions.append(call)
        return site.window.pop()(call) if site.window else None

    def complete(call):
        # On a busy machine, the server would give up the sticky queue, which costs a replay.
        if call.request.HasField("sticky_attributes"):
            call.request.sticky_attributes.schedule_to_start_timeout.seconds = 60

    site.configure(program="finishes")
    site.decisions, site.window = [], []
    site.hooks |= {FINISH: finish, TASK: complete}


def counted(site, words):
    """An ended run, and its calls: of FinishStep, of those with decisions, of the separate ones, and for replays."""
    site.proxy.methods.clear()
    site.decisions.clear()
    result(run := site.start("script", words))
    count = site.proxy.methods.count
    return run, (count(FINISH), len(site.decisions), count(COMPLETED), count(TASK), count(HISTORY))


def await_counts(site, words, *counts):
    return wait_for(f"the calls {counts}", lambda: (found := counted(site, words))[1] == counts and found[0])


class Window:
    """Holds the first call with decisions of a run, until the `with` block ends. Then `hook` gets that call."""

    def __init__(self, site, words, hook=lambda call: None):
        self.site, self.words, self.hook, self.is_over = site, words, hook, threading.Event()

    def hold(self, call):
        self.is_over.wait(PATIENCE)
        return self.hook(call)

    def enters(self):
        site, run = self.site, self.site.start("script", self.words)
        wait_for("decisions or the end", lambda: not site.window or site.events(run, "workflow_execution_completed"))
        return not site.window and run

    def __enter__(self):
        self.site.window.append(self.hold)
        return wait_for("a run decides", self.enters)

    def __exit__(self, *_):
        self.is_over.set()


def history(site, run):
    return site.player(run).call(HISTORY, execution={"workflow_id": run.id}).history.events


def lines(worker, run, last):
    """What the run has logged, once its line `last` has come."""

    def logged():
        return [line.rpartition(f"{run.id} ")[2].partition(".")[0] for line in worker.out.text.split("\n") if f"{run.id} " in line]

    return wait_for(last, lambda: last in (found := logged()) and found)
