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
        # The last runs whose ends the server has refused.
        self.refused_ids: collections.deque[str] = collections.deque(maxlen=STALLED_RUN_COUNT_MAX)

    def repeats_refusal(self, run_id: str, attempt: int) -> bool:
        """A server refuses the end of a run for which new events have come, and then begins with the first attempt again.

        Any other refusal returns in the next attempt. A later attempt alone shows nothing, because it also follows a lost task.
        """
        if not (is_repeated := attempt > 1 and run_id in self.refused_ids):
            self.refused_ids.append(run_id)
        return is_repeated

    def takes_report(self, run_id: str, attempt: int, now: float) -> bool:
        times = self.report_times
        while times and now - next(iter(times.values())) >= STALL_MEMORY_SECONDS:
            times.popitem(last=False)
        if run_id in times or len(times) >= STALLED_RUN_COUNT_MAX:
            return attempt <= 1
        times[run_id] = now
        return True
