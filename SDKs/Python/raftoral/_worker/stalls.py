"""Decides which failures of workflow tasks the server hears of."""

import collections

# The runs whose failures a worker remembers. Of further runs, it reports only first attempts.
STALLED_RUN_COUNT_MAX = 10_000
# After this long, a run makes room for another one.
STALL_MEMORY_SECONDS = 3_600


class Stalls:
    """The server repeats a failed task at once, so later attempts are left to time out, which paces them.

    Each worker still reports one of them an hour: diagnosis shows the last report, and a deploy may have changed the cause.
    """

    def __init__(self) -> None:
        self.report_times: collections.OrderedDict[str, float] = collections.OrderedDict()

    def takes_report(self, run_id: str, attempt: int, now: float) -> bool:
        times = self.report_times
        while times and now - next(iter(times.values())) >= STALL_MEMORY_SECONDS:
            times.popitem(last=False)
        if run_id in times or len(times) >= STALLED_RUN_COUNT_MAX:
            return attempt <= 1
        times[run_id] = now
        return True
