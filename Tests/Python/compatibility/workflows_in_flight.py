"""Temporal workflows that stay open while the nodes of a cluster change their versions."""

import grpc
from temporalio.api.enums.v1 import EventType

from compatibility import recorded_temporal
from compatibility.recorded_run import Run, activity, finish, timer
from compatibility.releases import TEMPORAL, Caller, differences
from support.nodes import wait_for

# They go through rules that differ between protocol levels.
SCENARIOS = [
    recorded_temporal.unhandled_command, recorded_temporal.equivalent_ids, recorded_temporal.signal_ids,
    recorded_temporal.updates_that_break_their_task, recorded_temporal.rejected_updates, recorded_temporal.activity_failures,
    recorded_temporal.activities_of_ended_runs, recorded_temporal.search_attributes,
]


def succeeded(answer):
    assert not isinstance(answer, grpc.RpcError), answer
    return answer


class WorkflowsInFlight:
    """Takes the place of a `Recorder`: each call goes to the next node."""

    def __init__(self, nodes):
        # The list of the cluster, in which a node is replaced by its successor.
        self.nodes = nodes
        self.call_count = 0
        # Each run with the tasks that it has out.
        self.runs = []

    def call(self, service, method, **fields):
        self.call_count += 1
        caller = Caller(self.nodes[self.call_count % len(self.nodes)])
        with caller.channel:
            return caller.call(f"{service}.{method}", Caller.request(f"{service}.{method}", **fields))

    ask = call

    def view(self, *call, **fields):
        pass

    def advance(self):
        """Signals every run, ends the tasks that the last call has left out, and starts a run."""
        for run, tasks in self.runs:
            succeeded(run.signal(f"tick-{len(self.runs)}"))
            succeeded(run.heartbeat(tasks["last"]))
            if "next" in tasks:
                succeeded(run.complete(tasks.pop("workflow"), timer("1")))
                succeeded(run.complete_activity(tasks.pop("next")))
        run = Run(self, f"in flight {len(self.runs)}").begin(activity("next"), activity("last"))
        tasks = {task.activity_id: task for task in (run.poll_activity(), run.poll_activity())}
        succeeded(run.signal("first"))
        self.runs.append((run, {**tasks, "workflow": run.poll()}))

    def play_scenarios(self):
        for scenario in SCENARIOS:
            scenario(self)

    def finish(self):
        """Every token still counts, once, and no signal is lost or repeated."""
        self.advance()
        for number, (run, tasks) in enumerate(self.runs[:-1]):
            succeeded(run.signal(f"tick-{number + 1}"))
            succeeded(run.complete_activity(tasks["last"]))
            assert run.complete_activity(tasks["last"]).code() == grpc.StatusCode.NOT_FOUND
            succeeded(run.step(finish()))
            events = self.ask(TEMPORAL, "GetWorkflowExecutionHistory", execution=run.execution).history.events
            kinds = [EventType.Name(event.event_type).removeprefix("EVENT_TYPE_") for event in events]
            assert kinds.count("WORKFLOW_EXECUTION_SIGNALED") == len(self.runs) - number, kinds
            assert kinds.count("ACTIVITY_TASK_COMPLETED") == 2 and kinds[-1] == "WORKFLOW_EXECUTION_COMPLETED", kinds

    def check_histories(self, oldest):
        """Every node has the histories of the node `oldest`, whose version is not later than theirs."""
        method = f"{TEMPORAL}.GetWorkflowExecutionHistory"
        reference, callers = Caller(oldest), [Caller(node) for node in self.nodes if node is not oldest]
        for run in self.ask(TEMPORAL, "ListWorkflowExecutions", query="WorkflowType IN ('Recorded', 'Child')").executions:
            request = Caller.request(method, execution=run.execution)

            def compare(request=request):
                before = reference.view(method, request)
                assert "history" in before, before
                found = [text for caller in callers for text in differences(caller.view(method, request), before)]
                # A history may grow between the calls.
                return before == reference.view(method, request) and [found]

            assert wait_for("the history stays the same", compare) == [[]], run.execution
        for caller in (reference, *callers):
            caller.channel.close()
