"""An app's connection to its cluster."""

import asyncio
import os
import socket
from collections.abc import AsyncIterator
from typing import Any, Literal, Protocol

from google.protobuf.message import Message

from .._errors import CallError, UsageError
from .._replay.loop import RunLoop
from .._wire import schema as pb
from .._wire.channel import PASSING_CODES, Channel
from .._wire.link import RARE_PING_SECONDS
from .._wire.messages import check_size
from .._wire.pool import Method, Request, Response
from .._wire.references import OBJECT_BYTE_COUNT_MAX
from .._wire.settings import Settings
from .._wire.worker_limits import WorkerLimits
from .readers import offload_readable

# The deadline of a call that waits for a run. Proxies often end silent calls after a minute.
WAIT_SECONDS = 45
# For how long connecting tries the addresses, unless `timeout` is shorter.
CONNECT_SECONDS = 15
# A node that has just started tells its former features. For this long, it is asked again for one that it lacks.
_CATCH_UP_SECONDS = 3
# A client that has got no limits asks again after this time, because a proxy may have answered in the server's place.
RELEARN_SECONDS = 30


def _outcomes(request: Message, answer: Any) -> list[Message]:
    """The parts of a response whose large values the caller reads."""
    if isinstance(request, pb.QueryWorkflowRequest | pb.UpdateWorkflowExecutionRequest | pb.PollWorkflowExecutionUpdateRequest):
        return [answer]
    if getattr(request, "history_event_filter_type", 0) == pb.HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT:
        return [one for one in answer.history.events if one.event_type != pb.EVENT_TYPE_WORKFLOW_EXECUTION_CONTINUED_AS_NEW]
    return []


class LocalWorker(Protocol):
    """The worker on the same connection, which can take a run's first task from the answer to its start."""

    def take_start(self, task: pb.PollWorkflowTaskQueueResponse, sent: float, /) -> asyncio.Future[pb.Payloads | None]: ...
    def takes_start(self, function: Any, /) -> bool: ...


class Client:
    def __init__(self, settings: Settings) -> None:
        self.settings, self.channel, self.process_id = settings, Channel(settings), os.getpid()
        self.identity = f"{os.getpid()}@{socket.gethostname()}"
        self.worker: LocalWorker | None = None
        self.limits = WorkerLimits()
        self.is_raftoral = False
        # Until then, `limits` and `is_raftoral` say nothing about the server.
        self.is_ready = not settings.is_lazy
        self.relearn_at = float("inf")

    async def open(self) -> None:
        await self.channel.open()
        if not self.is_ready:
            return
        patience = min(CONNECT_SECONDS, self.settings.timeout)
        await self.channel.exchange(pb.GetSystemInfo, pb.GetSystemInfoRequest(), patience=patience)
        if (error := await self.learn_limits()) and error.code in ("NOT_FOUND", "UNAUTHENTICATED"):
            raise error

    async def ready(self, patience: float | None = None) -> None:
        """Waits until a lazy client knows what its server can do."""
        if self.is_ready:
            return
        patience = self.settings.timeout if patience is None else patience
        try:
            await self.channel.exchange(pb.GetSystemInfo, pb.GetSystemInfoRequest(), patience=patience)
            error = await self.learn_limits(patience)
            if error and error.code in (*PASSING_CODES, "UNKNOWN", "NOT_FOUND", "UNAUTHENTICATED"):
                raise error
        except CallError as failure:
            # The caller's own request has not been sent.
            failure._is_in_doubt = False
            raise
        self.is_ready = True

    async def learn_limits(self, patience: float = 0) -> CallError | None:
        request = pb.GetWorkerLimitsRequest(namespace=self.settings.namespace)
        try:
            self.limits = WorkerLimits.of(await self.channel.exchange(pb.GetWorkerLimits, request, 3, patience))
        except CallError as error:
            self.relearn_at = self.channel.loop.time() + RELEARN_SECONDS
            if error.code == "UNIMPLEMENTED" and not self.is_raftoral:
                # Temporal's server closes a connection that pings every second.
                self.ping_every(RARE_PING_SECONDS)
            return error
        self.is_raftoral = True
        self.channel.transfers.payload_byte_count_max = self.limits.payload_bytes
        self.ping_every(0)
        return None

    def ping_every(self, seconds: float) -> None:
        peers = self.channel.peers
        if (seconds := max(seconds, peers.ping_seconds_min)) != peers.ping_seconds:
            peers.ping_seconds = seconds
            self.channel.change_node()

    async def offers(self, ability: Literal["pauses_steps", "has_objects"], patience: float) -> bool:
        """Only a fresh answer shows that the server lacks it. Without one, it raises the error of the call."""
        end = self.channel.loop.time() + min(patience / 2, _CATCH_UP_SECONDS)
        while not getattr(self.limits, ability):
            error = await self.learn_limits(min(patience, self.settings.timeout))
            if error and error.code != "UNIMPLEMENTED":
                raise error
            if getattr(self.limits, ability):
                break
            if error or self.channel.loop.time() > end:
                return False
            await asyncio.sleep(0.1)
        return True

    async def require_undo(self, step_id: str, patience: float) -> None:
        if not await self.offers("pauses_steps", patience):
            raise UsageError(
                f"the step {step_id} has the option undo, but this server cannot let a compensation wait for its step: "
                "use a Raftoral cluster, or call the saga's undo(...) before the step"
            )

    async def require_objects(self, user: str, patience: float | None = None) -> None:
        if not await self.offers("has_objects", patience or self.settings.timeout):
            raise UsageError(
                f"{user} cannot be used, because this server has no objects: use a Raftoral cluster, "
                "and a namespace that had no workflow id with the prefix 'raftoral/object/' before the upgrade"
            )

    def check_caller(self) -> None:
        if isinstance(loop := asyncio.get_running_loop(), RunLoop):
            loop.refuse("a durable function cannot call the cluster itself: use ctx.child, ctx.start_child, ctx.send, or a step")
        if loop is not self.channel.loop or os.getpid() != self.process_id:
            raise UsageError("the app was connected in another event loop or process: connect it here, or use connect_blocking")

    def check_payload(self, message: Message, what: str) -> None:
        """With a codec only the server knows the final size."""
        if self.settings.store:
            check_size(message, what, OBJECT_BYTE_COUNT_MAX)
        elif not self.settings.codec:
            check_size(message, what, self.limits.payload_bytes)

    async def encoded(self, request: Request) -> Request:
        """The request in the client's namespace, through the store and the codec. It leaves `request` as it is."""
        self.check_caller()
        if not self.is_ready:
            await self.ready()
        if not (self.settings.codec or self.settings.store or not getattr(request, "namespace", "")):
            return request
        names: dict[str, Any] = {"namespace": self.settings.namespace}
        (whole := type(request)(**names)).MergeFrom(request)
        if self.settings.store:
            await offload_readable(self.channel, whole, self.settings.timeout)
        return await self.channel.encode(whole)

    async def decoded(self, stored: pb.Payloads) -> pb.Payloads:
        """Passes values of `stored_events` through the codec and the store, in place."""
        await self.channel.transfers.resolve(await self.channel.decode(stored), self.settings.timeout)
        return stored

    async def call(self, method: Method[Request, Response], request: Request) -> Response:
        return await self._send(method, await self.encoded(request), is_wait=False)

    async def _send(self, method: Method[Request, Response], request: Request, is_wait: bool) -> Response:
        if not self.is_raftoral and self.channel.loop.time() >= self.relearn_at:
            self.relearn_at = float("inf")
            self.channel.spawn(self.learn_limits())
        answer = await self.channel.exchange(method, request, WAIT_SECONDS if is_wait else 15, None, is_wait)
        if self.settings.codec:
            await self.channel.decode(answer)
        if self.channel.has_seen_reference:
            try:
                for outcome in _outcomes(request, answer):
                    await self.channel.transfers.resolve(outcome, self.settings.timeout)
            except CallError as error:
                # An update has acted, although its caller gets no result.
                error._is_in_doubt = True
                raise
        return answer

    async def describe(self, workflow_id: str, run_id: str = "") -> pb.DescribeWorkflowExecutionResponse:
        execution = pb.WorkflowExecution(workflow_id=workflow_id, run_id=run_id)
        request = pb.DescribeWorkflowExecutionRequest(namespace=self.settings.namespace, execution=execution)
        return await self.call(pb.DescribeWorkflowExecution, request)

    async def hold(self, method: Method[Request, Response], request: Request, execution: pb.WorkflowExecution) -> Response:
        """A call that the server holds until something happens in the run. `request` is `encoded`, so each try has the same bytes."""
        was_ended = False
        while True:
            try:
                # A proxy ends a long wait as it reports a dead cluster. A call that does not wait tells them apart.
                if was_ended:
                    await self.describe(execution.workflow_id, execution.run_id)
                return await self._send(method, request, is_wait=True)
            except CallError as error:
                if error.code != "DEADLINE_EXCEEDED":
                    error._is_in_doubt |= was_ended
                    raise
                was_ended = True

    async def page(self, execution: pb.WorkflowExecution, token: bytes, **fields: Any) -> pb.GetWorkflowExecutionHistoryResponse:
        method = pb.GetWorkflowExecutionHistory
        request = pb.GetWorkflowExecutionHistoryRequest(namespace=self.settings.namespace, execution=execution, next_page_token=token, **fields)
        return await (self.hold(method, await self.encoded(request), execution) if request.wait_new_event else self.call(method, request))

    async def pages(self, execution: pb.WorkflowExecution, token: bytes = b"", **fields: Any) -> AsyncIterator[pb.History]:
        """The pages of a history."""
        while True:
            page = await self.page(execution, token, **fields)
            yield page.history
            if not (token := page.next_page_token):
                return
