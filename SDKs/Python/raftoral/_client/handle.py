"""A run as its callers see it."""

import asyncio
import uuid
from collections.abc import AsyncGenerator
from typing import Any, Generic, TypeVar, cast

from .. import _values as values
from .._errors import CallError, RunFailed, UsageError, ignoring
from .._replay.object_ids import ID_BYTE_COUNT_MAX, check_text
from .._values import UNKNOWN, ending, error_of
from .._wire import schema as pb
from .._wire.messages import random_uuid
from .._wire.names import CHOSEN_ID_HEADER
from .._wire.statuses import QUERY_FAILURE_KEY
from .answers import Pause
from .client import Client
from .descriptions import RunDescription, describe
from .functions import Target, check_owner
from .lists import Status, info_of, status_of
from .repeats import check_repetition, other_method
from .runs import last_event
from .streams import Chunk, read_stream
from .writes import CHECK_FIRST, REPEAT, Write

R_co = TypeVar("R_co", covariant=True)
_OWNER_REMEDY = "call handle() on that function instead"
_ENDINGS = {
    pb.EVENT_TYPE_WORKFLOW_EXECUTION_CANCELED: "Cancelled",
    pb.EVENT_TYPE_WORKFLOW_EXECUTION_TERMINATED: "Terminated",
    pb.EVENT_TYPE_WORKFLOW_EXECUTION_TIMED_OUT: "TimedOut",
}


def client_of(function: Target, own: Client | None, kind: str, id: str) -> Client:
    """A handle stays in the namespace of the client that has made it, also after that has closed."""
    if own and not own.channel.is_closed:
        return own
    client = function._app._connected()
    if own and own.settings.namespace != client.settings.namespace:
        raise UsageError(f"the {kind} {id!r} is in the namespace '{own.settings.namespace}': connect the app to that one")
    return client


def chosen_id(id: str, header: pb.Header, what: str) -> str:
    """Checks the id of a signal or an update. The header makes the node remember it, and compare what it stands for."""
    check_text(id, f"the id of {what}", ID_BYTE_COUNT_MAX)
    values.put(None, header.fields[CHOSEN_ID_HEADER])
    return id


class Handle(Generic[R_co]):
    """A reference to a run. It follows continue-as-new and resets. Its methods raise `CallError` if a request fails."""

    def __init__(self, function: Target, id: str, client: Client | None = None, run_id: str = "") -> None:
        self.id, self._function, self._own_client, self._run_id = id, function, client, run_id
        self._rules = function._rules
        # Gets the result if this process completes the run at once, and else None.
        self._shortcut: asyncio.Future[pb.Payloads | None] | None = None

    def __repr__(self) -> str:
        return f"<Handle of {self._function.name} {self.id!r}>"

    @property
    def _client(self) -> Client:
        return client_of(self._function, self._own_client, "run", self.id)

    def _names(self) -> dict[str, Any]:
        return {"workflow_execution": {"workflow_id": self.id}, "identity": self._client.identity}

    async def result(self) -> R_co:
        """Waits for the run's result, without a timeout. Raises `RunFailed` if the run ends without one."""
        self._client.check_caller()
        shortcut, self._shortcut = self._shortcut, None
        if not shortcut or (packed := await shortcut) is None:
            packed = await self._stored_result()
        return cast(R_co, self._rules.unpack(packed, self._function._hint_for(self._rules), f"the result of {self._function.name}"))

    async def _stored_result(self) -> pb.Payloads:
        client, run_id = self._client, self._run_id
        if not run_id:
            info = (await client.describe(self.id)).workflow_execution_info
            await check_owner(client, self._function, info, _OWNER_REMEDY)
            if self._function._callee and (method := await other_method(client, self._function._callee, info)):
                raise UsageError(f"the id {self.id!r} belongs to a call of the method {method!r:.130}: call handle() on that method instead")
            run_id = info.execution.run_id
        last = await last_event(client, self.id, run_id)
        if last.event_type == pb.EVENT_TYPE_WORKFLOW_EXECUTION_COMPLETED:
            return last.workflow_execution_completed_event_attributes.result
        failure = last.workflow_execution_failed_event_attributes.failure
        if kind := _ENDINGS.get(last.event_type):
            failure = ending(kind, last.workflow_execution_terminated_event_attributes.reason or "the run has no result")
        raise error_of(RunFailed, self.id, failure, self._rules)

    async def _info(self) -> pb.WorkflowExecutionInfo:
        return (await self._client.describe(self.id)).workflow_execution_info

    async def status(self) -> Status:
        return status_of(await self._info())

    async def _described(self) -> pb.DescribeWorkflowExecutionResponse:
        described = await self._client.describe(self.id)
        await check_owner(self._client, self._function, described.workflow_execution_info, _OWNER_REMEDY)
        return described

    async def progress(self) -> Any:
        """Returns the last value of `Context.set_progress`, or None. It needs no worker."""
        return info_of((await self._described()).workflow_execution_info).progress

    async def describe(self) -> RunDescription:
        """Returns the run with its steps, and why it waits. It reads the whole history, and needs no worker."""
        return await describe(self._client, await self._described())

    async def _pause(self, text: str) -> Pause:
        pause = Pause(self._client, self.id, text)
        await self._described()
        return pause

    async def retry_step(self, pause: str, *, even_if_acted: bool = False) -> None:
        """Gives a paused step all its attempts again, with the same idempotency key. `pause` comes from `describe`.

        A repetition does nothing. Raises `CallError` with `NOT_FOUND` if the pause has ended in another way, and `UsageError` if
        the step is "in doubt" and `even_if_acted` is false.
        """
        await (await self._pause(pause)).retry_or_fail("retry", even_if_acted)

    async def complete_step(self, pause: str, result: object) -> None:
        """Like `retry_step`, but the function gets `result` from the step. A result of the wrong type stalls the run."""
        packed = self._rules.pack_all([result], "the result of a step")
        await (await self._pause(pause)).complete(packed)

    async def fail_step(self, pause: str, *, even_if_acted: bool = False) -> None:
        """Like `retry_step`, but the function gets the step's last failure as `StepFailed`, and a saga compensates."""
        await (await self._pause(pause)).retry_or_fail("fail", even_if_acted)

    async def signal(self, name: str, value: object = None, *, id: str | None = None) -> None:
        """Sends a signal, and returns once it is stored. The run buffers it until `Context.receive` takes it.

        It acts once for each `id`. Raises `IdInUse` if the id stands for another name or value.
        """
        client, request = self._client, pb.SignalWorkflowExecutionRequest(signal_name=name)
        request.request_id = random_uuid() if id is None else chosen_id(id, request.header, f"the signal {name}")
        self._rules.put(value, request.input.payloads.add(), UNKNOWN, f"the signal {name}")
        request.workflow_execution.workflow_id = self.id
        request.namespace, request.identity = client.settings.namespace, client.identity
        with Write(f"the signal '{name}' to", self.id, CHECK_FIRST if id is None else REPEAT):
            try:
                await client.call(pb.SignalWorkflowExecution, request)
            except CallError as error:
                await check_repetition(client, self._function, self.id, request.request_id, name, request.input, error)

    async def cancel(self) -> None:
        """Requests cancellation. This raises `CancelledError` in the function, which can then compensate."""
        # A call is repeated if its answer is lost (RFC 9113 §8.7). The first run's id keeps it from a later start of this id.
        request = pb.RequestCancelWorkflowExecutionRequest(
            first_execution_run_id=(await self._info()).first_run_id, request_id=str(uuid.uuid4()), **self._names()
        )
        with ignoring("NOT_FOUND"), Write("the cancellation of", self.id, REPEAT):
            await self._client.call(pb.RequestCancelWorkflowExecution, request)

    async def terminate(self, reason: str = "") -> None:
        """Ends the run at once, without compensation."""
        info = await self._info()
        request = pb.TerminateWorkflowExecutionRequest(first_execution_run_id=info.first_run_id, reason=reason, **self._names())
        with Write("the termination of", self.id, REPEAT) as write:
            try:
                await self._client.call(pb.TerminateWorkflowExecution, request)
            except CallError as error:
                if error.code != "NOT_FOUND" or info.HasField("close_time"):
                    raise
                write.is_answered = True
                # The call has no request id, so its repetition is refused after a first attempt that has succeeded.
                last = await last_event(self._client, self.id, info.execution.run_id)
                if last.event_type != pb.EVENT_TYPE_WORKFLOW_EXECUTION_TERMINATED:
                    # The run has ended in another way, which settles the outcome.
                    write.is_answered = error._is_in_doubt = False
                    raise

    async def query(self, name: str, *args: object, type: Any = Any) -> Any:
        """Calls the handler set by `Context.on_query`, and returns its response as `type`. A worker must be running."""
        query = pb.WorkflowQuery(query_type=name, query_args=self._rules.pack_all(args, f"the query {name}"))
        try:
            answer = await self._client.call(pb.QueryWorkflow, pb.QueryWorkflowRequest(execution={"workflow_id": self.id}, query=query))
        except CallError as error:
            # This message has its failure in the same field.
            told = pb.WorkflowExecutionFailedEventAttributes.FromString(bytes.fromhex(error._metadata.get(QUERY_FAILURE_KEY, "")))
            if told.failure.HasField("encoded_attributes"):
                raise CallError(error.code, f"QueryWorkflow: {(await self._client.channel.decode(told)).failure.message}") from None
            raise
        # The request has no condition for a rejection, so only a pause causes one.
        if answer.HasField("query_rejected"):
            message = f"'{self.id}' is paused, so it cannot answer queries: continue it with 'raftoral workflow unpause'"
            raise CallError("FAILED_PRECONDITION", message)
        return self._rules.unpack(answer.query_result, type, f"the answer to the query {name}")

    async def update(self, name: str, *args: object, type: Any = Any, id: str | None = None) -> Any:
        """Runs the handler of `Context.on_update`, once for each `id`. Raises `RunFailed` if that rejects it or fails.

        Raises `IdInUse` if the id stands for another name or other arguments.
        """
        client, execution, what = self._client, pb.WorkflowExecution(workflow_id=self.id), f"the update {name}"
        policy = pb.WaitPolicy(lifecycle_stage=pb.UPDATE_WORKFLOW_EXECUTION_LIFECYCLE_STAGE_COMPLETED)
        update = pb.Request(meta={"identity": client.identity}, input={"name": name, "args": self._rules.pack_all(args, what)})
        id = update.meta.update_id = random_uuid() if id is None else chosen_id(id, update.input.header, what)
        request = await client.encoded(pb.UpdateWorkflowExecutionRequest(workflow_execution=execution, request=update, wait_policy=policy))
        accepted = pb.UPDATE_WORKFLOW_EXECUTION_LIFECYCLE_STAGE_ACCEPTED
        answer: pb.UpdateWorkflowExecutionResponse | pb.PollWorkflowExecutionUpdateResponse = pb.UpdateWorkflowExecutionResponse()
        with Write(f"the update '{name}' of", self.id, f"{REPEAT} with '{id}' as its `id`") as write:
            try:
                while not answer.HasField("outcome") and answer.stage < accepted:
                    answer = await client.hold(pb.UpdateWorkflowExecution, request, execution)
                    write.is_answered = True
                first = answer.update_ref
            except CallError as error:
                execution.run_id = await check_repetition(client, self._function, self.id, id, name, update.input.args, error)
                first, write.is_answered = pb.UpdateRef(workflow_execution=execution, update_id=id), True
            while not answer.HasField("outcome"):
                poll = await client.encoded(pb.PollWorkflowExecutionUpdateRequest(update_ref=first, wait_policy=policy))
                answer = await client.hold(pb.PollWorkflowExecutionUpdate, poll, execution)
        if answer.outcome.HasField("failure"):
            raise error_of(RunFailed, f"the update {name}", answer.outcome.failure, self._rules)
        return self._rules.unpack(answer.outcome.success, type, f"the answer to the update {name}")

    async def stream(self, *, after: str | None = None) -> AsyncGenerator[Chunk, None]:
        """Yields what the steps emit, until the run ends. `after` is the `cursor` of the last chunk that you have."""
        async for chunks in self._batches(after):
            for chunk in chunks:
                yield chunk

    async def _batches(self, after: str | None) -> AsyncGenerator[list[Chunk], None]:
        async for chunks in read_stream(self._client, self.id, after or f"{self._run_id}:0:0"):
            yield chunks
