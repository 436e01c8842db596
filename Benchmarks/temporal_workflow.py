"""The workflow of temporal_worker.py. It has its own file, because the SDK's sandbox imports that file again for each run."""

from datetime import timedelta

from temporalio import workflow


@workflow.defn
class Fibonacci:
    @workflow.run
    async def run(self, count: int) -> int:
        previous, current = 1, 0
        for _ in range(count):
            total = await workflow.execute_activity("add", args=[previous, current], start_to_close_timeout=timedelta(minutes=1))
            previous, current = current, total
        return current
