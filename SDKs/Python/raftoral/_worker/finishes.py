"""Reports a result by `FinishStep`, which also fetches the next workflow task, or carries its decisions."""

import os

from .._errors import CallError, UsageError
from .._replay.forecast import Forecast
from .._wire import schema as pb
from .._wire.channel import Call
from .._wire.references import REFERENCE_ENCODING
from .decisions import JOINED_BYTE_COUNT_MAX, repeat_seconds
from .execution import Execution
from .reports import Completed, Delivery
from .rescue import Rescue
from .runs import Runs
from .speculation import Speculation

# After a refusal of the call, such as a proxy's, a worker uses the separate calls for this long.
REFUSED_SECONDS = 60
_MODE_VARIABLE = "RAFTORAL_STEP_CALLS"


class Finishes:
    def __init__(self, runs: Runs) -> None:
        self.runs, self.worker = runs, runs.worker
        self.timeout = repeat_seconds(self.worker.lease)
        self.resume_at = 0.0
        self.mode = os.environ.get(_MODE_VARIABLE, "")
        if self.mode not in ("", "task", "separate"):
            raise UsageError(f"{_MODE_VARIABLE} is {self.mode!r}: set it to separate or task, or leave it unset")
        # A result must not wait while a codec encodes the decisions.
        runs.makes_forecasts = not self.mode and not self.worker.client.settings.codec
        self.sticky_field = pb.FinishStepRequest(sticky_queue=self.worker.sticky_queue["name"]).SerializeToString()
        self.rescue = Rescue()
        # The results that wait for a plain callback, because only there the code of a run can execute.
        self.due: list[tuple[str, Forecast, Delivery, Completed]] = []

    def deliver(self, execution: Execution, report: Completed) -> None:
        worker, runs = self.worker, self.runs
        delivery, run_id = Delivery(execution.lease, report, execution.delivered), execution.task.workflow_execution.run_id
        is_offered = worker.client.limits.finishes_steps and self.mode != "separate" and execution.arrived >= self.resume_at
        entry = runs.entry_of(run_id) if is_offered and len(delivery.data) <= JOINED_BYTE_COUNT_MAX else None
        if not entry or worker.is_stopping or runs.free_count() <= len(self.due):
            delivery.send()
        elif entry.forecast and entry.forecast.step is execution.step:
            if not self.due:
                worker.loop.call_soon(self.decide_due, context=worker.channel.context.copy())
            self.due.append((run_id, entry.forecast, delivery, report))
        elif entry.run.has_parallel_work():
            # A task that starts at once would split results which a polled one takes together.
            delivery.send()
        else:
            _Finish(self, delivery).send()

    def decide_due(self) -> None:
        due, self.due = self.due, []
        for run_id, forecast, delivery, report in due:
            finish = _Finish(self, delivery)
            if speculation := self.speculation(run_id, forecast, delivery):
                self.rescue.waiting = delivery
                if fields := speculation.decide(report.result, len(delivery.data)):
                    finish.data += fields
                    finish.speculation = speculation
                else:
                    speculation.discard()
                self.rescue.waiting = None
            finish.send()

    def speculation(self, run_id: str, forecast: Forecast, delivery: Delivery) -> Speculation | None:
        runs, step, lease, now = self.runs, forecast.step, delivery.lease, self.worker.loop.time()
        entry = runs.cache.entries.get(run_id)
        # Another attempt that holds the run would see the assumed state through its closure.
        if not entry or entry.forecast is not forecast or entry.run.mistake or entry.run.hold_count:
            return None
        # Code that kills the process loses the result. That may cost one attempt, and never the last.
        if lease.task.attempt > 1 or step.options.attempts == 1 or now - lease.confirmed > lease.seconds / 2:
            return None
        point = runs.points.after(step)
        # An observer would remember what was only assumed.
        if point.wait_count or point.is_barred or self.worker.observer or REFERENCE_ENCODING in delivery.data:
            return None
        # The attempt keeps its slot until the response, so the next step needs another one.
        if self.worker.steps.eager_slot_count() <= 0:
            return None
        runs.cache.take(run_id)
        runs.begin_task(speculation := Speculation(runs, run_id, entry, forecast, point), now)
        return speculation


class _Finish:
    """Repeats the call unchanged, so that a lost response costs no attempt. After a refusal, the delivery sends the result alone."""

    call: Call

    def __init__(self, owner: Finishes, delivery: Delivery) -> None:
        self.owner, self.delivery = owner, delivery
        # Encoded messages merge when they are joined, and the request begins with the fields of the report.
        self.data = delivery.data + owner.sticky_field
        self.speculation: Speculation | None = None

    def send(self) -> None:
        self.call = self.owner.worker.channel.send(pb.FinishStep, self.data, self.answered, self.owner.timeout)

    def answered(self, error: CallError | None, response: pb.FinishStepResponse) -> None:
        delivery, sent = self.delivery, self.call.began
        # The call refers to this object, and only the garbage collector would free such a cycle.
        del self.call
        if not error or delivery.is_final(error):
            delivery.end(error)
        elif delivery.repeats(error, self.send, may_be_dropped=True):
            return
        else:
            self.owner.resume_at = self.owner.worker.loop.time() + REFUSED_SECONDS
            delivery.send_anew()
        if self.speculation and not error and response.is_decided:
            return self.speculation.confirm(response)
        if self.speculation:
            self.speculation.discard()
        if not error and response.HasField("workflow_task"):
            self.owner.runs.take(response.workflow_task, sent)
