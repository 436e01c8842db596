"""The three answers to a paused step. Each names one pause of one run, so a late or repeated answer cannot reach another."""

import re

from .._errors import CallError, UsageError
from .._values import ANSWER_NOTE
from .._wire import schema as pb
from .._wire.names import NOTES_KEY
from .client import Client
from .writes import REPEAT, Write

_PAUSE = re.compile(r"(paused|doubt):([\w-]{1,64}):(\d{1,15}):(.+)", re.ASCII | re.DOTALL)


def pause_of(run_id: str, step: pb.PausedStep) -> str:
    return f"{'doubt' if step.is_single_attempt else 'paused'}:{run_id}:{step.pause_id}:{step.activity_id}"


class Pause:
    def __init__(self, client: Client, workflow_id: str, text: str) -> None:
        if not (parts := _PAUSE.fullmatch(str(text))):
            raise UsageError(f"{text!r:.100} names no pause: give the `pause` of a paused step that describe() has returned")
        self.client = client
        self.is_in_doubt = parts[1] == "doubt"
        self.execution = pb.WorkflowExecution(workflow_id=workflow_id, run_id=parts[2])
        self.number = int(parts[3])
        self.step_id = parts[4]

    async def retry_or_fail(self, answer: str, even_if_acted: bool) -> None:
        if self.is_in_doubt and not even_if_acted:
            raise UsageError(
                f"the step {self.step_id} of {self.execution.workflow_id!r} may have acted. "
                f"If it has, complete it with its result. If not, {answer} it with even_if_acted=True"
            )
        await self._send(answer, None)

    async def complete(self, result: pb.Payloads) -> None:
        if (metadata := result.payloads[0].metadata)["encoding"].startswith(b"binary/"):
            metadata[NOTES_KEY] = b"{%b}" % ANSWER_NOTE
        # A `StepResult` is no payload to the codec, so the value passes that within another request.
        carrier = pb.SignalWorkflowExecutionRequest(workflow_execution=self.execution, input=result)
        [encoded] = (await self.client.encoded(carrier)).input.payloads
        try:
            await self._send("complete", pb.StepResult(metadata=encoded.metadata, data=encoded.data))
        except CallError as error:
            # The server knows a repetition by its bytes, which differ each time with a store, or a codec that encrypts.
            if error.code != "NOT_FOUND" or await self._stored_result() != result:
                raise

    async def _send(self, answer: str, result: pb.StepResult | None) -> None:
        request = pb.AnswerStepRequest(
            workflow_id=self.execution.workflow_id, run_uuid=self.execution.run_id, activity_id=self.step_id, pause_id=self.number,
            answer=answer, result=result, identity=self.client.identity,
        )  # fmt: skip
        with Write(f"the answer to the step {self.step_id} of", self.execution.workflow_id, REPEAT):
            await self.client.call(pb.AnswerStep, request)

    async def _stored_result(self) -> pb.Payloads | None:
        scheduled_id = None
        async for event in self.client.channel.stored_events(self.execution):
            if event.activity_task_scheduled_event_attributes.activity_id == self.step_id:
                scheduled_id = event.event_id
            elif (end := event.activity_task_completed_event_attributes).scheduled_event_id == scheduled_id:
                return await self.client.decoded(end.result)
        return None
