"""Reports a result by `FinishStep`, which also fetches the next workflow task, or carries its decisions."""

import asyncio
import contextlib
import os
import threading
import time

from .._errors import CallError, UsageError
from .._replay.forecast import Forecast
from .._replay.held_lines import HeldLines
from .._wire import schema as pb
from .._wire.channel import Call, Channel
from .._wire.messages import field, number_field
from .._wire.references import REFERENCE_ENCODING
from .cache import Entry
from .decisions import Completion, Decisions, TaskOwner, repeat_seconds
from .execution import Execution
from .points import Point
from .reports import Completed, Delivery
from .runs import Runs

# After a refusal of the call, such as a proxy's, a worker uses the separate calls for this long.
REFUSED_SECONDS = 60
# A larger result goes alone, because with its decisions it could exceed the limit of a request.
RESULT_BYTE_COUNT_MAX = 2 << 20
_MODE_VARIABLE = "RAFTORAL_STEP_CALLS"
_DECISIONS, _LAST_EVENT_ID = (pb.FinishStepRequest.DESCRIPTOR.fields_by_name[name].number for name in ("decisions", "last_event_id"))


class Rescue:
    """Delivers a result from another thread, while the code that follows its step blocks the event loop."""

    # The result on which the event loop is deciding, and the one that the last look has found.
    waiting: Delivery | None = None
    seen: Delivery | None = None

    def look(self) -> None:
        """The watchdog's thread calls it at intervals."""
        delivery = self.waiting
        if delivery and delivery is self.seen and not delivery.is_duplicated:
            delivery.is_duplicated = True
            threading.Thread(target=lambda: asyncio.run(_deliver(delivery)), name="raftoral-rescue", daemon=True).start()
        self.seen = delivery


async def _deliver(delivery: Delivery) -> None:
    """The server takes one result for an attempt, so this call may race with the event loop's. That one reports any failure."""
    blocked = delivery.lease.client.channel
    with contextlib.closing(Channel(blocked.settings)) as channel, contextlib.suppress(CallError):
        channel.peers.token, channel.peers.offset = blocked.peers.token, blocked.peers.offset
        channel.turn = blocked.turn
        await channel.exchange(pb.RespondActivityTaskCompleted, Completed.FromString(delivery.data))


class Speculation(Decisions):
    """A workflow task that the worker assumes. Until the server confirms it, the run's tasks, queries and log lines wait."""

    def __init__(self, runs: TaskOwner, run_id: str, entry: Entry, forecast: Forecast, point: Point) -> None:
        Decisions.__init__(self, runs, run_id, entry, forecast.started_id)
        self.forecast, self.point = forecast, point
        self.lines = HeldLines()

    def decide(self, result: pb.Payloads, byte_count: int) -> bytes | None:
        """Returns the encoded fields of the request that have the decisions, or None if these need a real workflow task."""
        run, began = self.entry.run, time.monotonic()
        completion: Completion | bytes | None
        self.entry.byte_count += byte_count
        try:
            with self.lines:
                self.forecast.assume(run, result)
                if (completion := self.usual_commands(run)) is None:
                    self.add_commands(run, completion := Completion())
        except KeyboardInterrupt:
            raise
        except BaseException:  # noqa: BLE001
            # The real task meets the same error, and reports it.
            return None
        finally:
            self.point.note_code(run, time.monotonic() - began)
        self.point.is_barred |= not self.lines.is_complete
        data = completion if isinstance(completion, bytes) else completion.SerializeToString()
        if self.point.is_barred or not self.can_travel(completion, len(data)):
            return None
        self.note_sent(completion, len(data))
        return field(_DECISIONS, data + self.runs.version_fields) + number_field(_LAST_EVENT_ID, self.forecast.last_id)

    def confirm(self, response: pb.FinishStepResponse) -> None:
        entry = self.entry
        self.forecast.confirm(entry.run, response)
        entry.byte_count = response.history_size_bytes
        entry.run.room.learn(entry.byte_count, is_exact=True)
        self.point.note_hit()
        self.lines.release(is_confirmed=True)
        self.accept(response.activity_tasks[:], self.started_id)

    def discard(self) -> None:
        self.point.back_off()
        self.runs.points.note_miss(self.run_id, self.started_id)
        self.lines.release(is_confirmed=False)
        self.end(keeps_run=False)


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
        self.common_fields = pb.FinishStepRequest(sticky_queue=self.worker.sticky_queue["name"], keeps_result=True).SerializeToString()
        self.rescue = Rescue()
        # The results that wait for a plain callback, because only there the code of a run can execute.
        self.due: list[tuple[str, Forecast, Delivery, Completed]] = []

    def deliver(self, execution: Execution, report: Completed) -> None:
        worker, runs = self.worker, self.runs
        delivery, run_id = Delivery(execution.lease, report, execution.delivered), execution.task.workflow_execution.run_id
        is_offered = worker.client.limits.finishes_steps and self.mode != "separate" and execution.arrived >= self.resume_at
        entry = runs.entry_of(run_id) if is_offered and len(delivery.data) <= RESULT_BYTE_COUNT_MAX else None
        if not entry or worker.is_stopping or runs.free_count() <= 0:
            delivery.send()
        elif entry.forecast and entry.forecast.step is execution.step:
            if not self.due:
                worker.loop.call_soon(self.decide_due, context=worker.channel.context.copy())
            self.due.append((run_id, entry.forecast, delivery, report))
        elif entry.run.has_parallel_work():
            # A task that starts at once would split results which a polled one takes together.
            delivery.send()
        else:
            _Finish(self, delivery, report.result).send()

    def decide_due(self) -> None:
        due, self.due = self.due, []
        for run_id, forecast, delivery, report in due:
            decisions = b""
            if speculation := self.speculation(run_id, forecast, delivery):
                self.rescue.waiting = delivery
                if not (decisions := speculation.decide(report.result, len(delivery.data)) or b""):
                    speculation.discard()
                self.rescue.waiting = None
            _Finish(self, delivery, report.result, speculation if decisions else None, decisions).send()
        self.worker.channel.flush()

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
        if point.wait_count or point.is_barred or self.worker.observer or entry.run.has_store and REFERENCE_ENCODING in delivery.data:
            return None
        # The attempt keeps its slot until the response, so the next step needs that one or another.
        if not (inherits_slot := self.worker.steps.may_pass_slot()) and self.worker.steps.eager_slot_count() <= 0:
            return None
        runs.cache.take(run_id)
        runs.begin_task(speculation := Speculation(runs, run_id, entry, forecast, point), now)
        speculation.inherits_slot = inherits_slot
        return speculation


class _Finish:
    """Repeats the call unchanged, so that a lost response costs no attempt. After a refusal, the delivery sends the result alone."""

    call: Call

    def __init__(
        self, owner: Finishes, delivery: Delivery, result: pb.Payloads, speculation: Speculation | None = None, decisions: bytes = b""
    ) -> None:
        self.owner, self.delivery, self.result = owner, delivery, result
        # Encoded messages merge when they are joined, and the request begins with the fields of the report.
        self.data = b"".join((delivery.data, owner.common_fields, decisions))
        self.speculation = speculation

    def send(self) -> None:
        self.call = self.owner.worker.channel.send(pb.FinishStep, self.data, self.answered, self.owner.timeout)

    def answered(self, error: CallError | None, response: pb.FinishStepResponse) -> None:
        delivery, sent = self.delivery, self.call.began
        # The call refers to this object, and only the garbage collector would free such a cycle.
        del self.call
        if self.speculation and not error and response.is_decided:
            # The next step takes its slot before a poll can.
            try:
                return self.speculation.confirm(response)
            finally:
                delivery.end(None)
        if not error or delivery.is_final(error):
            delivery.end(error)
        elif delivery.repeats(error, self.send, may_be_dropped=True):
            return
        else:
            self.owner.resume_at = self.owner.worker.loop.time() + REFUSED_SECONDS
            delivery.send_anew()
        if self.speculation:
            self.speculation.discard()
        if not error and response.HasField("workflow_task"):
            for event in response.workflow_task.history.events if response.kept_event_id else ():
                if event.event_id == response.kept_event_id:
                    event.activity_task_completed_event_attributes.result.CopyFrom(self.result)
            self.owner.runs.take(response.workflow_task, sent)
