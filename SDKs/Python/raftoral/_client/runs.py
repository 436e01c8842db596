"""Finds runs, and follows them through continue-as-new, resets and repairs."""


from .._errors import ignoring
from .._wire import schema as pb
from .client import Client

_UNREADABLE_CODES = "NOT_FOUND", "PERMISSION_DENIED"


async def find_run(client: Client, workflow_id: str, run_id: str = "") -> pb.WorkflowExecutionInfo | None:
    """Returns None if there is none, or if the caller may start runs but not read them."""
    with ignoring(*_UNREADABLE_CODES):
        return (await client.describe(workflow_id, run_id)).workflow_execution_info
    return None


def next_run_id(last: pb.HistoryEvent) -> str:
    return str(getattr(getattr(last, str(last.WhichOneof("attributes"))), "new_execution_run_id", ""))


async def successor(client: Client, workflow_id: str, run_id: str, last: pb.HistoryEvent) -> str:
    """The run that continues after this last event, if any."""
    if (following := next_run_id(last)) or last.event_type == pb.EVENT_TYPE_WORKFLOW_EXECUTION_COMPLETED:
        return following
    described = await client.describe(workflow_id, run_id)
    # Without a run id the event may be of an earlier run, so the caller reads that of this one.
    return described.workflow_extended_info.reset_run_id if run_id else described.workflow_execution_info.execution.run_id


async def last_event(client: Client, workflow_id: str, run_id: str) -> pb.HistoryEvent:
    """Waits for the end of the run and of all its successors."""
    token = b""
    while True:
        execution = pb.WorkflowExecution(workflow_id=workflow_id, run_id=run_id)
        page = await client.page(execution, token, wait_new_event=True, history_event_filter_type=pb.HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT)
        events = page.history.events[:]
        if events and not (run_id := await successor(client, workflow_id, run_id, events[-1])):
            return events[-1]
        token = b"" if events else page.next_page_token


async def find_event(client: Client, workflow_id: str, run_id: str, event_id: int) -> pb.HistoryEvent | None:
    """Like `find_run`, for one of `stored_events`."""
    with ignoring(*_UNREADABLE_CODES):
        async for event in client.channel.stored_events(pb.WorkflowExecution(workflow_id=workflow_id, run_id=run_id), event_id):
            if event.event_id == event_id:
                return event
    return None
