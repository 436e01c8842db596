"""Stands between a scenario's workers and clients and their server, and moves the namespace after one step of the scenario.

A step is a call that changes a workflow, or an attempt of an activity that a worker gets. The switchboard does what an operator
does: it takes the workers from the source, runs the command, and sends all later calls to the target.
"""

import collections
import threading
import traceback

import grpc
from temporalio.api.enums.v1 import PendingActivityState

from support.nodes import PATIENCE
from support.temporal_player import Refusal

CLIENT_STEPS = {f"{verb}WorkflowExecution" for verb in ("Start", "SignalWithStart", "Signal", "RequestCancel", "Terminate")}
TASK_ANSWERS = {"RespondWorkflowTaskCompleted", "RespondWorkflowTaskFailed", "RespondQueryTaskCompleted"}
POLLS = {"PollWorkflowTaskQueue", "PollActivityTaskQueue"}
# These wait for a worker or an event. The move ends them on the source, and repeats them on the target.
WAITS = {
    "GetWorkflowExecutionHistory", "QueryWorkflow", "UpdateWorkflowExecution", "PollWorkflowExecutionUpdate",
    "ExecuteMultiOperation",
}  # fmt: skip
# A cancelled poll can lose its task, so polls end by themselves. Temporal needs 2 s, and answers 1 s before the deadline.
POLL_SECONDS = 2.3
# A worker does not answer a workflow task that fails again. After this time the task has timed out.
TASK_SECONDS = 10
# A task of this type only makes a worker forget an imported run.
EVICTION_TYPE = "raftoral-evict-after-restore"


class Switchboard:
    """A hook of a `Proxy`. Without a `point` it only counts the steps."""

    def __init__(self, move, point=None, task_count_max=None):
        self.move, self.point, self.task_count_max = move, point, task_count_max
        self.step_count, self.task_count, self.report, self.problems = 0, 0, None, []
        self.is_closed = self.is_importing = self.has_moved = False
        self.source_tokens, self.target_has_got_source_token = set(), False
        self.changed = threading.Condition()
        # What is under way on the source.
        self.calls, self.waits, self.tasks, self.attempts = set(), set(), set(), set()
        self.workflow_ids, self.page_tokens, self.attempt_counts = set(), set(), collections.Counter()

    def __call__(self, call):
        # A worker that starts gives up if this call has to wait for long.
        if call.method == "DescribeNamespace" and not self.has_moved:
            return None
        if call.method == "PollWorkflowTaskQueue" and self.task_count == self.task_count_max:
            call.request.task_queue.name += "-empty"
        with self.changed:
            self.changed.wait_for(lambda: not (self.is_importing if call.method in TASK_ANSWERS else self.is_closed))
            has_moved = self.has_moved
            is_point = not has_moved and self.is_step(call) and self.step()
            if is_point:
                self.changed.wait_for(lambda: not self.calls)
            if not has_moved and call.method in WAITS:
                waiting = call.begin()
                self.waits.add(waiting)
            elif not has_moved:
                self.calls.add(call)
        if has_moved:
            return self.to_target(call)
        self.note_workflows(call)
        return self.await_source(call, waiting) if call.method in WAITS else self.to_source(call, is_point)

    def is_step(self, call):
        if call.method in CLIENT_STEPS:
            # A scenario may keep a workflow task open until its client has made further calls. Its cleanup is no step.
            return not self.tasks and b"scenario over" not in call.data
        return call.method.startswith(("RespondWorkflowTask", "RespondActivityTask"))

    def step(self):
        """Counts a step, and says whether the move follows it."""
        self.step_count += 1
        self.is_closed |= self.step_count == self.point
        return self.step_count == self.point

    def to_source(self, call, is_point):
        try:
            if self.is_closed:
                ask_for_no_task(call)
            response = self.send(call, self.move.source_channel)
            with self.changed:
                is_point |= call.method == "PollActivityTaskQueue" and bool(response.task_token) and self.step()
            return response
        finally:
            with self.changed:
                self.calls.remove(call)
                if call.method.startswith("Respond"):
                    for tokens in (self.tasks, self.attempts):
                        tokens.discard(getattr(call.request, "task_token", None))
                self.changed.notify_all()
            if is_point:
                self.switch()

    def await_source(self, call, waiting):
        try:
            response = call.response(waiting.result())
        except grpc.FutureCancelledError:
            if not call.context.is_active():
                raise
            return self(call)
        self.page_tokens.add(getattr(response, "next_page_token", b""))
        return response

    def to_target(self, call):
        if call.method == "RespondActivityTaskCompleted":
            self.target_has_got_source_token |= call.request.task_token in self.source_tokens
        # A client that is started with the new address begins its wait for a result anew.
        if call.method == "GetWorkflowExecutionHistory" and call.request.next_page_token in self.page_tokens:
            call.request.next_page_token = b""
        return self.send(call, self.move.target_channel)

    def send(self, call, channel):
        is_brief = call.method in POLLS and not self.has_moved
        try:
            response = call.response(call.begin(channel, POLL_SECONDS if is_brief else PATIENCE).result())
        except grpc.RpcError as error:
            # On a busy machine, less than 2 s of the deadline may be left when the poll arrives.
            if is_brief and error.code() in (grpc.StatusCode.INVALID_ARGUMENT, grpc.StatusCode.FAILED_PRECONDITION):
                return call.response()
            raise
        with self.changed:
            self.note_tasks(call.method, response)
        return response

    def note_tasks(self, method, response):
        tasks = [getattr(response, name) for name in ("workflow_task", "eager_workflow_task") if hasattr(response, name)]
        for task in [response] if method == "PollWorkflowTaskQueue" else tasks:
            if task.task_token:
                self.tasks.add(task.task_token)
                self.task_count += task.workflow_type.name != EVICTION_TYPE
        if method == "PollActivityTaskQueue" and response.task_token:
            self.attempts.add(response.task_token)
            if not self.has_moved:
                self.source_tokens.add(response.task_token)
            attempt = (response.workflow_execution.run_id, response.activity_id, response.attempt)
            self.attempt_counts[attempt] += 1
            if self.attempt_counts[attempt] > 1:
                self.problems.append(f"a worker got the attempt {attempt} again")

    def note_workflows(self, call):
        starts = [call.request] if call.method.endswith("StartWorkflowExecution") else []
        if call.method == "ExecuteMultiOperation":
            starts = [operation.start_workflow for operation in call.request.operations]
        if call.method == "RespondWorkflowTaskCompleted":
            starts = [command.start_child_workflow_execution_command_attributes for command in call.request.commands]
        self.workflow_ids |= {start.workflow_id for start in starts if start.workflow_id}

    def switch(self):
        with self.changed:
            self.changed.wait_for(lambda: not self.calls and not self.tasks, TASK_SECONDS)
            self.is_importing = True
            self.changed.wait_for(lambda: not self.calls)
        try:
            for waiting in self.waits:
                waiting.cancel()
            self.until_listed()
            self.report = self.move.report("--yes", "--allow-timeouts", *(["--force"] if self.attempts else []))
        except Exception:  # noqa: BLE001 - The caller is an SDK, which would only repeat its call.
            self.problems.append(traceback.format_exc(limit=0))
        with self.changed:
            self.is_closed, self.is_importing, self.has_moved = False, False, True
            self.changed.notify_all()

    def descriptions(self):
        player = self.move.there()
        found = [player.attempt("DescribeWorkflowExecution", execution={"workflow_id": name}) for name in list(self.workflow_ids)]
        return [one for one in found if not isinstance(one, Refusal)]

    def until_listed(self):
        runs = {found.workflow_execution_info.execution.run_id for found in self.descriptions()}
        self.move.there().until(lambda page: runs <= {run.execution.run_id for run in page.executions}, "ListWorkflowExecutions")

    def source_has_lost_task(self):
        """A busy development server may record that a task has started, and give it to no worker."""
        for found in self.descriptions():
            run = found.workflow_execution_info.execution
            started = [one for one in found.pending_activities if one.state == PendingActivityState.PENDING_ACTIVITY_STATE_STARTED]
            if any((run.run_id, one.activity_id, one.attempt) not in self.attempt_counts for one in started):
                return True
            events = self.move.there(run.workflow_id).history().history.events
            if any(event.workflow_task_timed_out_event_attributes.started_event_id for event in events):
                return True
        return False


def ask_for_no_task(call):
    """A worker that shuts down wants no further task in a response."""
    if call.method == "StartWorkflowExecution":
        call.request.request_eager_execution = False
    if call.method == "RespondWorkflowTaskCompleted":
        call.request.return_new_workflow_task = False
