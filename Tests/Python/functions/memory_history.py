"""One run's history in memory, with a virtual clock. It gives workflow tasks to the Python SDK without a server or a socket."""

import contextlib
import contextvars
import json
import sys
from types import SimpleNamespace
from unittest import mock

import raftoral
from google.protobuf import json_format, message_factory
from raftoral._worker.runs import Runs

RUN_ID = "00000000-0000-4000-8000-000000000001"


def message(name):
    return message_factory.GetMessageClass(raftoral.Payload.DESCRIPTOR.file.pool.FindMessageTypeByName(f"temporal.api.{name}"))


Event, Task = message("history.v1.HistoryEvent"), message("workflowservice.v1.PollWorkflowTaskQueueResponse")


def payloads(value):
    """As the SDK writes it. 0.5.0 writes the data alone. Released SDKs have these modules in `_wire`."""
    if rules := sys.modules.get("raftoral._values.rules") or sys.modules.get("raftoral._wire.rules"):
        return rules.STRICT.pack(value, type(value), "a value")
    return sys.modules["raftoral._wire.values"].pack(value)


def ignore(*_, **__):
    return None


class Decider:
    """Stands for the worker around the SDK's workflow tasks. It keeps the completion or the error of the last one."""

    observer, lease, task_lease, is_stopping = None, 10, 10, False
    has_seen_reference = False
    check_payload = ignore

    def __init__(self, app):
        self.function, self.channel = app._function, self
        self.variables = contextvars.copy_context()
        self.sender = self.version = self.sticky_queue = {}
        abilities = dict.fromkeys(("pauses_steps", "compensates_timeouts", "delays_children", "passes_signals"), True)
        limits = SimpleNamespace(**abilities, history_events=50_000, history_bytes=50 << 20)
        self.client = SimpleNamespace(settings=SimpleNamespace(codec=None, store=None, is_tracing=False), limits=limits)
        self.steps = SimpleNamespace(reserve=ignore, release=ignore, withdraw=ignore, reserved_count=0)
        self.loop = SimpleNamespace(time=lambda: 0)
        self.pace = SimpleNamespace(seconds=lambda _: 0)
        self.client.channel, self.client.learn_limits = SimpleNamespace(spawn=ignore), ignore
        self.runs = Runs(self, 1)
        # No server could take the report of a failure. The SDK of 0.5 has no such part.
        if hasattr(self.runs, "stalls"):
            self.runs.stalls.report = ignore

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.runs.close()

    def send(self, method, data, answered, *_, **__):
        self.outcome = method.request.FromString(data)
        answered(None, method.response())

    def report(self, _, error):
        self.outcome = error


class History:
    def __init__(self, function, queue, rules=None):
        """With `rules`, the run begins in a former format."""
        self.rules = rules
        self.events, self.now, self.started_id = [], 0, 0
        # The open ones by their ids: a step has the id of its event, and a timer also its deadline.
        self.steps, self.timers = {}, {}
        self.is_closed = False
        self.add("workflow_execution_started", workflow_type={"name": function}, task_queue={"name": queue}, original_execution_run_id=RUN_ID)

    def copy(self):
        other = object.__new__(History)
        vars(other).update(vars(self), events=list(self.events), steps=dict(self.steps), timers=dict(self.timers))
        return other

    def add(self, kind, metadata=None, **attributes):
        fields = {"event_type": f"EVENT_TYPE_{kind.upper()}", f"{kind}_event_attributes": attributes, "user_metadata": metadata}
        self.events.append(Event(event_id=len(self.events) + 1, event_time={"seconds": self.now}, **fields))
        return len(self.events)

    def signal(self, name, value):
        self.add("workflow_execution_signaled", signal_name=name, input=payloads(value))

    def complete(self, step_id, result):
        self.add("activity_task_completed", scheduled_event_id=self.steps.pop(step_id), result=result)

    def fire(self):
        timer_id = min(self.timers, key=self.timers.get)
        self.now, event_id = self.timers.pop(timer_id)
        self.add("timer_fired", timer_id=timer_id, started_event_id=event_id)

    def decide(self, decider):
        """One workflow task. Returns the error for which it has failed, or None."""
        self.add("workflow_task_scheduled")
        started_id = self.add("workflow_task_started")
        events = self.events[self.started_id if decider.runs.cache.entries else 0 :]
        names = {"started_event_id": started_id, "previous_started_event_id": self.started_id, "workflow_execution": {"run_id": RUN_ID}}
        # The SDK tells the server only of a first attempt's failure.
        former = self.rules and mock.patch.multiple("raftoral._replay.history", STRICT=self.rules, LENIENT=self.rules)
        with former or contextlib.nullcontext():
            decider.runs.take(Task(attempt=2, history={"events": events}, **names), 0)
        if isinstance(decider.outcome, BaseException):
            self.add("workflow_task_failed")
            return decider.outcome
        self.started_id = started_id
        self.add("workflow_task_completed", sdk_metadata=decider.outcome.sdk_metadata)
        for command in decider.outcome.commands:
            self.apply(command)
        return None

    def apply(self, command):
        given = getattr(command, kind := command.WhichOneof("attributes"))
        metadata = command.user_metadata if command.HasField("user_metadata") else None
        match kind.removesuffix("_command_attributes"):
            case "schedule_activity_task":
                fields = {"activity_id": given.activity_id, "input": given.input, "retry_policy": given.retry_policy}
                self.steps[given.activity_id] = self.add("activity_task_scheduled", **fields)
            case "start_timer":
                event_id = self.add("timer_started", metadata, timer_id=given.timer_id, start_to_fire_timeout=given.start_to_fire_timeout)
                self.timers[given.timer_id] = self.now + given.start_to_fire_timeout.seconds, event_id
            case "cancel_timer":
                self.add("timer_canceled", timer_id=given.timer_id, started_event_id=self.timers.pop(given.timer_id)[1])
            case "request_cancel_activity_task":
                self.add("activity_task_cancel_requested", scheduled_event_id=given.scheduled_event_id)
            case "record_marker":
                fields = {"marker_name": given.marker_name, "details": given.details}
                self.add("marker_recorded", metadata, workflow_task_completed_event_id=self.started_id + 1, **fields)
            case "complete_workflow_execution":
                self.add("workflow_execution_completed", result=given.result)
                self.is_closed = True
            case "fail_workflow_execution":
                self.add("workflow_execution_failed", failure=given.failure)
                self.is_closed = True
            case "cancel_workflow_execution":
                self.add("workflow_execution_canceled")
                self.is_closed = True
            case _:
                raise AssertionError(command)

    def export(self, path):
        path.write_text(json.dumps({"history": {"events": [json_format.MessageToDict(event) for event in self.events]}}))
        return path


def decide(history, body, strict=True, **limits):
    """One workflow task on a fresh worker, whose server has these limits."""
    app = raftoral.App("runs", strict=strict)
    app.function(body, name="work")
    with Decider(app) as decider:
        vars(decider.client.limits).update(limits)
        return history.decide(decider)


def flags(history):
    return history.events[3].workflow_task_completed_event_attributes.sdk_metadata.lang_used_flags
