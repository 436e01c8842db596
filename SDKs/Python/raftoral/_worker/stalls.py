"""Decides which failures of workflow tasks the server hears of."""

# The runs whose failures a worker remembers. Of further runs, it reports only first attempts.
STALLED_RUN_COUNT_MAX = 10_000


class Stalls:
    """The server repeats a failed task at once, so later attempts are left to time out, which paces them.

    Each worker still reports one of them: diagnosis shows the last report, and a deploy may have changed the cause.
    """

    def __init__(self) -> None:
        self.run_ids: set[str] = set()

    def takes_report(self, run_id: str, attempt: int) -> bool:
        if run_id in self.run_ids or len(self.run_ids) >= STALLED_RUN_COUNT_MAX:
            return attempt <= 1
        self.run_ids.add(run_id)
        return True
