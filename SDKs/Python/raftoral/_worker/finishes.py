"""Reports a result by `FinishStep`, which also fetches the next workflow task, or carries its decisions."""

import os

from .._errors import CallError, UsageError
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
    resume_at = 0.0

    def __init__(self, runs: Runs) -> None:
        self.runs, self.worker = runs, runs.worker
        self.mode = os.environ.get(_MODE_VARIABLE, "")
        if self.mode not in ("", "task", "separate"):
            raise UsageError(f"{_MODE_VARIABLE} is {self.mode!r}: set it to separate or task, or leave it unset")
        # A result must not wait while a codec encodes the decisions.
        runs.makes_forecasts = not self.mode and not self.worker.client.settings.codec
        self.sticky_field = pb.FinishStepRequest(sticky_queue=self.worker.sticky_queue["name"]).SerializeToString()
        self.rescue = Rescue()

    def deliver(self, execution: Execution, report: Completed) -> None:
        worker = self.worker
        if worker.client.limits.finishes_steps and self.mode != "separate":
            # The code of a run executes only in plain callbacks.
            worker.loop.call_soon(self.begin, execution, report, context=worker.channel.context.copy())
        else:
            Delivery(execution.lease, report, execution.delivered).send()

    def begin(self, execution: Execution, report: Completed) -> None:
        runs, run_id, now = self.runs, execution.task.workflow_execution.run_id, self.worker.loop.time()
        delivery = Delivery(execution.lease, report, execution.delivered)
        is_wanted = run_id in runs.cache.entries and runs.free_count() > 0 and not self.worker.is_stopping
        if not is_wanted or now < self.resume_at or len(delivery.data) > JOINED_BYTE_COUNT_MAX:
            return delivery.send()
        # Encoded messages merge when they are joined, and the request begins with the fields of the report.
        data = delivery.data + self.sticky_field
        if speculation := self.speculation(execution, run_id, delivery.data, now):
            runs.begin_task(speculation, now)
            self.rescue.waiting = delivery
            if (decisions := speculation.decide(report.result.SerializeToString())) is None:
                speculation.discard()
                speculation = None
            else:
                data += pb.FinishStepRequest(decisions=decisions, last_event_id=speculation.forecast.last_id).SerializeToString()
            self.rescue.waiting = None
        _Finish(self, delivery, data, speculation).send()

    def speculation(self, execution: Execution, run_id: str, report: bytes, now: float) -> Speculation | None:
        runs, step, lease = self.runs, execution.step, execution.lease
        entry = runs.cache.entries[run_id]
        run, forecast = entry.run, entry.forecast
        if not forecast or forecast.step is not step or run.mistake or run.hold_count:
            return None
        # Code that kills the process loses the result. That may cost one attempt, and never the last.
        if execution.task.attempt > 1 or lease.is_last() or now - lease.confirmed > lease.seconds / 2:
            return None
        point = runs.points.after(step)
        if point.wait_count or point.is_barred or not runs.points.is_calm(run_id, run):
            return None
        # The attempt keeps its slot until the response, so the next step needs another one.
        if self.worker.steps.eager_slot_count() <= 0 or self.worker.observer or REFERENCE_ENCODING in report:
            return None
        runs.cache.take(run_id)
        return Speculation(runs, run_id, entry, forecast, point)


class _Finish:
    """Repeats the call unchanged, so that a lost response costs no attempt. After a refusal, the delivery sends the result alone."""

    call: Call

    def __init__(self, owner: Finishes, delivery: Delivery, data: bytes, speculation: Speculation | None) -> None:
        self.owner, self.delivery, self.data, self.speculation = owner, delivery, data, speculation

    def send(self) -> None:
        worker = self.owner.worker
        self.call = worker.channel.send(pb.FinishStep, self.data, self.answered, repeat_seconds(worker.lease))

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
