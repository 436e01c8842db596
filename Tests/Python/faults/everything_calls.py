"""The client of test_everything.py. It repeats each call at any node, and makes none between a backup and its restore."""

import asyncio
import contextlib
import json
import uuid

import grpc

from compatibility.recorded_run import payload, payloads, span
from compatibility.releases import OPERATOR, TEMPORAL, Caller, message_types, workflows

Code = grpc.StatusCode
TRANSIENT = (Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED, Code.RESOURCE_EXHAUSTED, Code.CANCELLED, Code.UNKNOWN)
OPTIONS = [("grpc.max_receive_message_length", -1), ("grpc.initial_reconnect_backoff_ms", 100), ("grpc.max_reconnect_backoff_ms", 300)]


def unique():
    return str(uuid.uuid4())


async def eventually(condition, what):
    """Counts attempts instead of time, because calls wait during a restore."""
    for _ in range(500):
        if value := await condition():
            return value
        await asyncio.sleep(0.5)
    raise AssertionError(f"waited in vain for {what}")


class Calls:
    def __init__(self, nodes, chance):
        self.channels, self.chance = [grpc.aio.insecure_channel(node.address, OPTIONS) for node in nodes], chance
        self.is_open, self.open_count = asyncio.Event(), 0
        self.is_open.set()

    @contextlib.asynccontextmanager
    async def held(self):
        self.is_open.clear()
        while self.open_count:
            await asyncio.sleep(0.1)
        yield
        self.is_open.set()

    async def call(self, method, tolerate=(), at=None, **fields):
        """None if the call fails with a tolerated status. `at` is the number of the only node to ask."""
        service = TEMPORAL if hasattr(workflows, f"{method}Request") else OPERATOR
        request = Caller.request(f"{service}.{method}", **fields)
        for _ in range(600):
            await self.is_open.wait()
            channel = self.chance.choice(self.channels) if at is None else self.channels[at]
            self.open_count += 1
            try:
                answer = await channel.unary_unary(f"/{service}/{method}")(request, timeout=4)
                return message_types(f"{service}.{method}")[1].FromString(answer)
            except grpc.aio.AioRpcError as error:
                if error.code() in tolerate:
                    return None
                assert error.code() in TRANSIENT, f"{method}: {error.code().name} {error.details()}"
            finally:
                self.open_count -= 1
            await asyncio.sleep(0.3)
        raise AssertionError(f"{method} keeps failing")

    async def start(self, kind, name, *values, queue="main", **fields):
        return await self.call(
            "StartWorkflowExecution", workflow_id=name, workflow_type={"name": kind}, task_queue={"name": queue}, request_id=unique(),
            input={"payloads": list(map(payload, values))}, workflow_task_timeout=span(5),
            workflow_id_reuse_policy="WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE", **fields)

    async def send(self, name, signal, number=0):
        await self.call(
            "SignalWorkflowExecution", workflow_execution={"workflow_id": name}, signal_name=signal, input=payloads(number),
            request_id=unique())

    async def events(self, name, kind=""):
        page = await self.call("GetWorkflowExecutionHistory", execution={"workflow_id": name})
        return [event for event in page.history.events if not kind or event.HasField(f"{kind}_event_attributes")]

    async def result(self, name, **fields):
        """Of the last run, or the kind of its end if it has none."""

        async def ended():
            info = (await self.call("DescribeWorkflowExecution", execution={"workflow_id": name}, **fields)).workflow_execution_info
            return info.HasField("close_time") and info.execution

        run = await eventually(ended, f"the end of {name}")
        only_last = {"history_event_filter_type": "HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT"}
        [end] = (await self.call("GetWorkflowExecutionHistory", execution=run, **only_last, **fields)).history.events
        values = end.workflow_execution_completed_event_attributes.result.payloads
        return json.loads(values[0].data) if values else end.WhichOneof("attributes")

    async def rows(self, query, **fields):
        found, token = [], b""
        while True:
            page = await self.call("ListWorkflowExecutions", query=query, next_page_token=token, **fields)
            found += page.executions
            if not (token := page.next_page_token):
                return found

    async def job(self, query, **operation):
        """The numbers of successes and of failures."""
        name = unique()
        await self.call("StartBatchOperation", job_id=name, reason="r", visibility_query=query, max_operations_per_second=3, **operation)

        async def ended():
            found = await self.call("DescribeBatchOperation", job_id=name)
            return found.HasField("close_time") and found

        found = await eventually(ended, "a batch job")
        return found.complete_operation_count, found.failure_operation_count
