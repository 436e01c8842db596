"""The schedules that functions declare, and those that code creates with arguments."""

import asyncio
import re
import uuid
from datetime import timedelta
from typing import Any, Literal

from .. import _values as values
from .._errors import CallError, UsageError, ignoring
from .._wire import schema as pb
from .._wire.formats import REFERENCES_HEADER
from .._wire.messages import duration
from .._wire.names import LATEST_TIME_HEADER
from .client import Client
from .functions import Target, is_own
from .handle import client_of
from .starts import Input
from .writes import REPEAT, Write

# How often one call tries to replace a schedule that others change at the same time.
REPLACEMENT_COUNT_MAX = 20
# The longest random pause grows by this with each try.
_BACKOFF_SECONDS = 0.05
Overlap = Literal["wait", "once", "skip"]
_POLICIES = {
    "wait": pb.SCHEDULE_OVERLAP_POLICY_BUFFER_ALL,
    "once": pb.SCHEDULE_OVERLAP_POLICY_BUFFER_ONE,
    "skip": pb.SCHEDULE_OVERLAP_POLICY_SKIP,
}
_CHOICES = 'overlap="wait" for a run for each missed time, "once" for one run with the latest, or "skip" for none'


def checked_overlap(name: str, overlap: str | None) -> str | None:
    if overlap not in (None, *_POLICIES):
        raise UsageError(f"the option overlap of {name} is {overlap!r}: give {_CHOICES}")
    return overlap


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


def _schedule(function: Target, when: str | timedelta, action: pb.NewWorkflowExecutionInfo) -> pb.Schedule:
    if function._overlap is None:
        raise UsageError(
            f"{function.name} is scheduled, but does not say what becomes of the times that it misses in an outage, or while its "
            f"previous run is open: give app.{'remote' if function._is_remote else 'function'} the option {_CHOICES}"
        )
    if function._overlap != "wait":
        values.put(None, action.header.fields[LATEST_TIME_HEADER])
    return pb.Schedule(spec=spec_of(when), action={"start_workflow": action}, policies={"overlap_policy": _POLICIES[function._overlap]})


def declared_schedule(function: Target, when: str | timedelta) -> pb.CreateScheduleRequest:
    """The memo has the times, by which `store_declared` tells whether the code has changed them."""
    check_cron(function, when)
    # Under another name it would be a second schedule, without the pause and the missed times of the first.
    function = function._named(function._former_names[0]) if function._former_names else function
    app, schedule_id = function._app, f"{function._app.queue}/{function.name}"
    key = function._key_of((), {})
    declared = values.pack(str(when) if key is None else f"{when} for {key}").payloads[0]
    action = pb.NewWorkflowExecutionInfo(
        workflow_id=schedule_id, workflow_task_timeout=duration(app._task_lease), memo={"fields": {"schedule": declared}},
        **function._start_fields(key),
    )  # fmt: skip
    values.put(None, action.header.fields[REFERENCES_HEADER])
    return pb.CreateScheduleRequest(schedule_id=schedule_id, schedule=_schedule(function, when, action))


def _declared_times(schedule: pb.Schedule) -> bytes:
    """Schedules that strict apps of 0.6 have stored have a further word. As a change, it would undo an operator's changes."""
    return schedule.action.start_workflow.memo.fields["schedule"].data.replace(b' (strict)"', b'"')


async def store_declared(client: Client, declared: pb.CreateScheduleRequest) -> None:
    """For a server that takes no declarations. An operator's changes stay until the times change, and a pause stays even then."""
    with ignoring("ALREADY_EXISTS"):
        return await _store(client, declared.schedule_id, declared.schedule, None)
    known = await client.call(pb.DescribeSchedule, pb.DescribeScheduleRequest(schedule_id=declared.schedule_id))
    try:
        if _declared_times(known.schedule) != _declared_times(declared.schedule):
            await _store(client, declared.schedule_id, declared.schedule, known)
    except CallError as error:
        if error.code != "FAILED_PRECONDITION":
            raise
        raise CallError("ABORTED", "it was changed at the same time") from error


async def _describe_own(client: Client, function: Target, id: str) -> pb.DescribeScheduleResponse:
    """Refuses the schedule of another function. The arguments stay encoded."""
    client.check_caller()
    known = await client.channel.exchange(pb.DescribeSchedule, pb.DescribeScheduleRequest(namespace=client.settings.namespace, schedule_id=id))
    action = known.schedule.action.start_workflow
    if action.workflow_type.name not in function._names or action.task_queue.name != function._queue:
        raise UsageError(
            f"the schedule {id!r} starts '{action.workflow_type.name}' in the queue '{action.task_queue.name}', "
            f"and not '{function.name}' in '{function._queue}': choose another id"
        )
    return known


def _check(function: Target, id: str, when: str | timedelta) -> None:
    if unfit := function._options.keys() & {"id", "reuse", "join", "delay", "signal"}:
        raise UsageError(f"the schedule {id!r} cannot have the option {min(unfit)}, which is for a single start: leave it out")
    if id in (f"{function._queue}/{name}" for name in function._names):
        raise UsageError(f"the id {id!r} is reserved for the schedule that the function declares: choose another one")
    if not isinstance(when, str | timedelta):
        raise UsageError(
            f"the argument `when` of the schedule {id!r} is {when!r:.100}: "
            "pass a cron expression, or an interval such as timedelta(hours=1)"
        )
    check_cron(function, when)


async def set_schedule(client: Client, function: Target, id: str, when: str | timedelta, given: Input) -> "ScheduleHandle":
    """A schedule that exists keeps its pause, and its policies other than the overlap."""
    _check(function, id, when)
    action = pb.NewWorkflowExecutionInfo(
        workflow_id=id, input=given.arguments, workflow_task_timeout=duration(function._app._task_lease), **function._start_fields(given.key)
    )
    if is_own(function):
        values.put(None, action.header.fields[REFERENCES_HEADER])
    schedule = _schedule(function, when, action)
    await function._app._limits.declare(client)
    with Write("the change of", id, REPEAT, "schedule"):
        for count in range(1, REPLACEMENT_COUNT_MAX + 1):
            try:
                known = None
                with ignoring("NOT_FOUND"):
                    known = await _describe_own(client, function, id)
                await _store(client, id, schedule, known)
                break
            except CallError as error:
                if count == REPLACEMENT_COUNT_MAX or error.code not in ("ALREADY_EXISTS", "NOT_FOUND", "FAILED_PRECONDITION"):
                    raise
            await asyncio.sleep(client.channel.random.random() * count * _BACKOFF_SECONDS)
    return ScheduleHandle(function, id, client)


async def _store(client: Client, id: str, schedule: pb.Schedule, known: pb.DescribeScheduleResponse | None) -> None:
    fields: dict[str, Any] = {"schedule_id": id, "identity": client.identity, "request_id": str(uuid.uuid4())}
    if known is None:
        await client.call(pb.CreateSchedule, pb.CreateScheduleRequest(schedule=schedule, **fields))
    else:
        merged = pb.Schedule(spec=schedule.spec, action=schedule.action, state=known.schedule.state, policies=known.schedule.policies)
        merged.policies.overlap_policy = schedule.policies.overlap_policy
        # Without the token, the update could undo a pause that came after the read.
        await client.call(pb.UpdateSchedule, pb.UpdateScheduleRequest(schedule=merged, conflict_token=known.conflict_token, **fields))


class ScheduleHandle:
    """A reference to a schedule. Its methods raise `CallError` if a request fails, and `UsageError` for another function's schedule."""

    def __init__(self, function: Target, id: str, client: Client | None = None) -> None:
        self.id, self._function, self._own_client = id, function, client

    def __repr__(self) -> str:
        return f"<ScheduleHandle of {self._function.name} {self.id!r}>"

    async def pause(self) -> None:
        """Starts no runs until `resume`. The times in between are skipped."""
        await self._patch("the pause of", pb.SchedulePatch(pause="paused by the application"), REPEAT)

    async def resume(self) -> None:
        await self._patch("the resumption of", pb.SchedulePatch(unpause="resumed by the application"), REPEAT)

    async def trigger(self) -> None:
        """Starts one run now, also during a pause. If a run of the schedule is open, the new one waits for its end."""
        patch = pb.SchedulePatch(trigger_immediately={"overlap_policy": pb.SCHEDULE_OVERLAP_POLICY_BUFFER_ALL})
        await self._patch("the trigger of", patch, "A second call could start a second run, so first check 'raftoral schedule describe'")

    async def delete(self) -> None:
        """Removes the schedule, if it exists. Its runs continue."""
        with ignoring("NOT_FOUND"):
            client = await self._checked_client()
            with Write("the deletion of", self.id, REPEAT, "schedule"):
                await client.call(pb.DeleteSchedule, pb.DeleteScheduleRequest(schedule_id=self.id, identity=client.identity))

    async def _checked_client(self) -> Client:
        client = client_of(self._function, self._own_client, "schedule", self.id)
        await _describe_own(client, self._function, self.id)
        return client

    async def _patch(self, what: str, patch: pb.SchedulePatch, remedy: str) -> None:
        client = await self._checked_client()
        request = pb.PatchScheduleRequest(schedule_id=self.id, patch=patch, identity=client.identity, request_id=str(uuid.uuid4()))
        with Write(what, self.id, remedy, "schedule"):
            await client.call(pb.PatchSchedule, request)
