"""A free trial of 30 days, with a reminder before its end."""

from datetime import timedelta

from temporalio import workflow


@workflow.defn
class Trial:
    def __init__(self) -> None:
        self.outcome = "expired"

    @workflow.signal
    def subscribe(self) -> None:
        self.outcome = "subscribed"

    @workflow.run
    async def run(self) -> str:
        await workflow.sleep(timedelta(days=27))
        await workflow.execute_activity("send_email", "3 days left", start_to_close_timeout=timedelta(minutes=1))
        await workflow.sleep(timedelta(days=3))
        return self.outcome
