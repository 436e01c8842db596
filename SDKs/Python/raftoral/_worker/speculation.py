"""A workflow task that the worker assumes, so that its decisions travel with the result that causes it.

Until the server confirms them, the run is out of the cache, and its tasks, queries and log lines wait.
"""

import time

from .._replay.forecast import Forecast
from .._replay.held_lines import HeldLines
from .._wire import schema as pb
from .cache import Entry
from .decisions import Completion, Decisions
from .owners import TaskOwner
from .points import Point


class Speculation(Decisions):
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
        request = pb.FinishStepRequest()
        request.decisions, request.last_event_id = data + self.runs.version_fields, self.forecast.last_id
        return request.SerializeToString()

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
