"""Lists and counts of a function's runs."""

import base64
import dataclasses
import re
from collections.abc import AsyncGenerator
from datetime import UTC, datetime, timedelta
from typing import Any, Literal, TypeAlias

from .._errors import CallError, UsageError
from .._values import LENIENT, Attributes, conditions, unpack_attributes
from .._wire import schema as pb
from .._wire.names import HAS_SUCCESSOR_ATTRIBUTE, PROGRESS_MEMO
from .._wire.pool import Method, Request, Response
from .client import Client
from .functions import Target, refuse_method

Status = Literal["running", "completed", "failed", "cancelled", "terminated", "timed out", "paused"]
_STATUSES: dict[int, Status] = {1: "running", 2: "completed", 3: "failed", 4: "cancelled", 5: "terminated", 7: "timed out", 8: "paused"}
# The runs of one page, which is also the server's limit.
PAGE_RUN_COUNT_MAX = 1_000
# The moment of the list in milliseconds or 0, and the server's token.
_CURSOR = re.compile(r"(\d{1,13})\.([\w-]{2,65536})", re.ASCII)
_EPOCH = datetime.fromtimestamp(0, UTC)


@dataclasses.dataclass(frozen=True, kw_only=True)
class RunInfo:
    """The newest run of an id, as it was when it was read. `progress` is the last value of `Context.set_progress`, or None."""

    id: str
    status: Status
    started: datetime
    ended: datetime | None
    attributes: dict[str, Any]
    progress: Any


Page: TypeAlias = tuple[list[RunInfo], str | None]


def status_of(run: pb.WorkflowExecutionInfo) -> Status:
    return _STATUSES.get(run.status, "running")


def _time(stamp: Any) -> datetime:
    """Like `ToDatetime(UTC)`, without its checks and its conversion of the zone."""
    return _EPOCH + timedelta(0, stamp.seconds, stamp.nanos // 1_000)


def info_of(run: pb.WorkflowExecutionInfo) -> RunInfo:
    status = status_of(run)
    progress = run.memo.fields.get(PROGRESS_MEMO) if run.HasField("memo") else None
    return RunInfo(
        id=run.execution.workflow_id,
        status=status,
        started=_time(run.start_time),
        ended=None if status in ("running", "paused") else _time(run.close_time),
        attributes=unpack_attributes(run.search_attributes),
        progress=None if progress is None else LENIENT.take(progress, Any, "the progress"),
    )


class Selection:
    """The runs of a function that match a filter, one for each id."""

    def __init__(self, client: Client, function: Target, status: Status | None, where: Attributes | None) -> None:
        refuse_method(function, "listed", "list the keys of the class, or use 'raftoral object describe'")
        if status is not None and status not in _STATUSES.values():
            raise UsageError(f"there is no status {status!r:.100}: use one of {', '.join(_STATUSES.values())}")
        self.client, self.status = client, status
        own = conditions({"WorkflowType": list(function._names) if function._former_names else function.name, "TaskQueue": function._queue})
        self.common = " AND ".join(own + conditions({} if where is None else where))

    async def count(self) -> int:
        return (await self._call(pb.CountWorkflowExecutions, pb.CountWorkflowExecutionsRequest(query=self._query(0)))).count

    async def all(self) -> AsyncGenerator[RunInfo, None]:
        cursor = None
        while True:
            runs, cursor = await self.page(PAGE_RUN_COUNT_MAX, cursor)
            for run in runs:
                yield run
            if not cursor:
                return

    async def page(self, size: int, after: str | None) -> Page:
        if not isinstance(size, int) or not 1 <= size <= PAGE_RUN_COUNT_MAX:
            raise UsageError(f"a page cannot have the size {size!r:.100}: give a whole number from 1 to {PAGE_RUN_COUNT_MAX}")
        moment, token = _read_cursor(after) if after else (0, b"")
        runs, token = await self._read(self._query(moment), size, token)
        if token and not after and self.status != "paused" and not runs[-1].HasField("close_time"):
            moment = await self._last_change(runs[0].start_time.ToMilliseconds())
            runs, token = await self._read(self._query(moment), size, b"")
        # The server gives each full page a token, also the last one.
        if token and not (await self._read(self._query(moment), 1, token))[0]:
            token = b""
        return list(map(info_of, runs)), f"{moment}.{base64.urlsafe_b64encode(token).decode().rstrip('=')}" if token else None

    def _query(self, moment: int) -> str:
        """Later pages leave out later starts, so they would miss an id that continues as new meanwhile.

        With a `moment`, each id is represented by the run that it had then.
        """
        newest = f"{HAS_SUCCESSOR_ATTRIBUTE} = false" + (f" AND ExecutionStatus = '{self.status.replace(' ', '')}'" if self.status else "")
        if not moment:
            return f"{self.common} AND {newest}"
        continued = f"CloseTime > {moment}000000 AND ExecutionStatus = 'ContinuedAsNew'"
        return f"{self.common} AND StartTime <= {moment}000000 AND ({newest} OR {continued})"

    async def _last_change(self, newest_open_start: int) -> int:
        """A past moment, by which all selected runs had started. This machine's clock may differ from the cluster's."""
        ended, _ = await self._read(f"{self.common} AND CloseTime > {newest_open_start}000000 AND CloseTime IS NOT NULL", 1, b"")
        return ended[0].close_time.ToMilliseconds() if ended else newest_open_start

    async def _read(self, query: str, size: int, token: bytes) -> tuple[list[pb.WorkflowExecutionInfo], bytes]:
        """Skips empty pages."""
        while True:
            request = pb.ListWorkflowExecutionsRequest(namespace=self.client.settings.namespace, query=query, page_size=size, next_page_token=token)
            page = await self._call(pb.ListWorkflowExecutions, request)
            if not (token := page.next_page_token) or page.executions:
                return page.executions[:], token

    async def _call(self, method: Method[Request, Response], request: Request) -> Response:
        try:
            return await self.client.call(method, request)
        except CallError as error:
            if error.code != "INVALID_ARGUMENT":
                raise
            remedy = "check `where` and `after`" if self.client.is_raftoral else "lists of functions need a Raftoral cluster"
            raise UsageError(f"the server refuses the list ({error.message}): {remedy}") from error


def _read_cursor(cursor: str) -> tuple[int, bytes]:
    parts = _CURSOR.fullmatch(str(cursor))
    if not parts or len(parts[2]) % 4 == 1:
        raise UsageError(f"{cursor!r:.100} is no cursor: give `after` the one that the previous page has returned")
    return int(parts[1]), base64.urlsafe_b64decode(parts[2] + "==")
