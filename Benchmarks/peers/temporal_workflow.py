"""The workflow of temporal_worker.py. It has its own file, because the SDK's sandbox imports that file again for each run."""

from datetime import timedelta

from temporalio import workflow


@workflow.defn
class Fibonacci:
    @workflow.run
    async def run(self, count: int, is_local: bool) -> int:
        execute = workflow.execute_local_activity if is_local else workflow.execute_activity
        previous, current = 1, 0
        for _ in range(count):
            total = await execute("add", args=[previous, current], start_to_close_timeout=timedelta(minutes=1))
            previous, current = current, total
        return current
