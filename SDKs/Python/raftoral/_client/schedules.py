"""The schedules that functions declare."""

import asyncio
import re
import uuid
from datetime import timedelta
from typing import Any

from .._errors import CallError, UsageError, log
from .._wire import schema as pb
from .._wire import values
from .._wire.channel import PASSING_CODES
from .._wire.formats import REFERENCES_HEADER
from .._wire.messages import duration
from .client import Client
from .functions import Target

_RETRY_SECONDS = 1
_ROLE_REMEDY = "serve the app once with the role application or operator"


def check_cron(function: Target, when: str | timedelta) -> None:
    """Refuses the two forms that the server reads unlike other programs. 7 fields are only the server's, so they are clear."""
    fields = [word for word in str(when).partition("#")[0].split() if "=" not in word]
    subject = f"the schedule '{when}' of {function.name}"
    if len(fields) == 6 and not re.search(r"\d{4}", fields[5]):
        raise UsageError(
            f"{subject} has 6 fields, which begin with the minute and end with the year: "
            f"write '{' '.join(fields)} *' if the first field means seconds, or else '{' '.join(fields[:5])}'"
        )
    if len(fields) in (5, 6) and not {fields[2], fields[4]} & {"*", "?"}:
        raise UsageError(
            f"{subject} names days of the month and of the week. Cron fires if either matches, but this server only if both do: "
            f"write '0 {' '.join([*fields, '*'][:6])}' for both, or make two schedules"
        )


def spec_of(when: str | timedelta) -> dict[str, object]:
    return {"cron_string": [when]} if isinstance(when, str) else {"interval": [{"interval": duration(when)}]}


def _is_declared(schedule: pb.Schedule, declared: pb.Payload) -> bool:
    """Strict apps of release 0.6 have added a word. If that counted as a change, an upgrade would undo an operator's changes."""
    return schedule.action.start_workflow.memo.fields["schedule"].data.replace(b' (strict)"', b'"') == declared.data


async def _describe(client: Client, schedule_id: str) -> pb.DescribeScheduleResponse:
    return await client.call(pb.DescribeSchedule, pb.DescribeScheduleRequest(schedule_id=schedule_id))


async def _check_schedule(client: Client, schedule_id: str, declared: pb.Payload) -> None:
    """For an app that may not change schedules. Another process may have declared this one."""
    try:
        if _is_declared((await _describe(client, schedule_id)).schedule, declared):
            return
    except CallError as error:
        if error.code != "NOT_FOUND":
            log.warning("cannot check the schedule %s: %s. If it is new or changed, %s", schedule_id, error, _ROLE_REMEDY)
            return
    log.error("cannot create or update the schedule %s: %s", schedule_id, _ROLE_REMEDY)


async def _declare(client: Client, function: Target, when: str | timedelta) -> None:
    """An operator's changes stay until the declaration changes, and a pause stays even then."""
    app, schedule_id = function._app, f"{function._app.queue}/{function.name}"
    key = function._key_of((), {})
    declared = values.pack(str(when) if key is None else f"{when} for {key}").payloads[0]
    action = pb.NewWorkflowExecutionInfo(
        workflow_id=schedule_id, workflow_task_timeout=duration(app._lease), memo={"fields": {"schedule": declared}},
        **function._start_fields(key),
    )  # fmt: skip
    values.put(None, action.header.fields[REFERENCES_HEADER])
    schedule: dict[str, object] = {"spec": spec_of(when), "action": {"start_workflow": action}}
    fields: dict[str, Any] = {"schedule_id": schedule_id, "identity": client.identity, "schedule": schedule}
    try:
        await client.call(pb.CreateSchedule, pb.CreateScheduleRequest(request_id=str(uuid.uuid4()), **fields))
        return None
    except CallError as error:
        if error.code == "PERMISSION_DENIED":
            return await _check_schedule(client, schedule_id, declared)
        if error.code != "ALREADY_EXISTS":
            raise
    known = await _describe(client, schedule_id)
    if _is_declared(known.schedule, declared):
        return None
    schedule.update(state=known.schedule.state, policies=known.schedule.policies)
    # Without the token, the update could undo a pause that came after the read.
    request = pb.UpdateScheduleRequest(request_id=str(uuid.uuid4()), conflict_token=known.conflict_token, **fields)
    try:
        await client.call(pb.UpdateSchedule, request)
    except CallError as error:
        if error.code != "FAILED_PRECONDITION":
            raise
        raise CallError("ABORTED", "it was changed at the same time") from error


class Declarations:
    """Declares an app's schedules in the background. One group keeps them, and the others have work while that is down."""

    def __init__(self, client: Client, schedules: list[tuple[Target, str | timedelta]]) -> None:
        for function, when in schedules:
            check_cron(function, when)
        self.client, self.is_detached = client, False
        self.refusal: Exception | None = None
        self.tasks = {function.name: client.channel.spawn(self.declare(function, when)) for function, when in schedules}

    async def declare(self, function: Target, when: str | timedelta) -> None:
        while True:
            try:
                return await _declare(self.client, function, when)
            except Exception as error:  # noqa: BLE001
                if not isinstance(error, CallError) or error.code not in PASSING_CODES:
                    self.refusal = self.refusal or error
                    if self.is_detached:
                        log.error("the schedule of %s is refused: %s. Correct it, and serve the app again", function.name, error)
                    return None
                log.warning("cannot create or update the schedule of %s, and will retry: %s", function.name, error)
            await asyncio.sleep(_RETRY_SECONDS)

    async def wait(self, seconds: float) -> None:
        """Raises a refusal that comes within this time."""
        if self.tasks:
            await asyncio.wait(self.tasks.values(), timeout=seconds)
        if self.refusal:
            raise self.refusal

    def detach(self) -> None:
        self.is_detached = True
        if names := [name for name, task in self.tasks.items() if not task.done()]:
            log.warning("the app is up, and will declare the schedules of %s once the cluster responds", ", ".join(names))

    def cancel(self) -> None:
        for task in self.tasks.values():
            task.cancel()
