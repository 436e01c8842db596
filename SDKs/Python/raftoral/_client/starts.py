"""Starts of runs, and the schedules that functions declare."""

import os
import uuid
from datetime import timedelta
from typing import TYPE_CHECKING, Any, TypedDict

from .._errors import CallError, log
from .._wire import values
from .._wire.messages import Duration, Message, duration, enum_value, method
from .client import Client
from .handle import Handle

if TYPE_CHECKING:
    from .._app import Function

_START, _SIGNAL_WITH_START = method("StartWorkflowExecution"), method("SignalWithStartWorkflowExecution")
_ROLE_REMEDY = "serve the app once with the role application or operator"


class StartOptions(TypedDict, total=False):
    """docs/functions/behavior.md describes each."""

    id: str
    reuse: bool
    delay: Duration
    timeout: Duration
    priority: int
    fairness_key: str
    signal: tuple[str, object]


async def start(client: Client, function: "Function[..., Any]", arguments: Message) -> Handle[Any]:
    client.check_caller()
    options, worker = function._options, client.worker
    how = _SIGNAL_WITH_START if "signal" in options else _START
    request = how.request(
        namespace=client.settings.namespace, workflow_id=options["id"] if "id" in options else f"{function.name}-{uuid.uuid4()}",
        input=arguments, identity=client.identity, request_id=os.urandom(16).hex(),
        workflow_task_timeout=duration(function._app._lease),
        workflow_id_conflict_policy=enum_value("WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING"),
        workflow_id_reuse_policy=enum_value(f"WORKFLOW_ID_REUSE_POLICY_{'ALLOW' if options.get('reuse') else 'REJECT'}_DUPLICATE"),
        workflow_start_delay=duration(options["delay"]) if "delay" in options else None, **function._start_fields(),
    )  # fmt: skip
    if "signal" in options:
        request.signal_name = options["signal"][0]
        request.signal_input.CopyFrom(values.pack(options["signal"][1]))
    elif worker and "delay" not in options and worker.takes_start(function):
        request.request_eager_execution = True
    if client.settings.is_tracing:
        from .._tracing import write_context

        write_context(request.header)
    sent = client.channel.loop.time()
    try:
        answer = await client.channel.exchange(how, await client.channel.encode(request))
    except CallError as error:
        # A run that has ended cannot take the signal.
        if error.code != "ALREADY_EXISTS" or "signal" in options:
            raise
        return Handle(function, request.workflow_id, client)
    handle: Handle[Any] = Handle(function, request.workflow_id, client, answer.run_id)
    if worker and how is _START and answer.HasField("eager_workflow_task"):
        handle._shortcut = worker.runs.take_start(answer.eager_workflow_task, sent)
    return handle


def _is_declared(schedule: Message, declared: Message) -> bool:
    return bool(schedule.action.start_workflow.memo.fields["schedule"].data == declared.data)


async def _check_schedule(client: Client, schedule_id: str, declared: Message) -> None:
    """For an app that may not change schedules. Another process may have declared this one."""
    try:
        if _is_declared((await client.ask("DescribeSchedule", schedule_id=schedule_id)).schedule, declared):
            return
    except CallError as error:
        if error.code != "NOT_FOUND":
            log.warning("cannot check the schedule %s: %s. If it is new or changed, %s", schedule_id, error, _ROLE_REMEDY)
            return
    log.error("cannot declare the schedule %s: %s", schedule_id, _ROLE_REMEDY)


async def declare_schedule(client: Client, function: "Function[..., Any]", when: str | timedelta) -> None:
    """An operator's changes stay until the declaration changes, and a pause stays even then."""
    names = {"schedule_id": f"{function._app.queue}/{function.name}", "identity": client.identity}
    spec = {"cron_string": [when]} if isinstance(when, str) else {"interval": [{"interval": duration(when)}]}
    declared = values.pack(str(when)).payloads[0]
    action = {
        "workflow_id": f"{function._app.queue}/{function.name}", "workflow_task_timeout": duration(function._app._lease),
        "memo": {"fields": {"schedule": declared}}, **function._start_fields(),
    }  # fmt: skip
    schedule = {"spec": spec, "action": {"start_workflow": action}}
    try:
        await client.ask("CreateSchedule", schedule=schedule, request_id=str(uuid.uuid4()), **names)
        return None
    except CallError as error:
        if error.code == "PERMISSION_DENIED":
            return await _check_schedule(client, names["schedule_id"], declared)
        if error.code != "ALREADY_EXISTS":
            raise
    known = (await client.ask("DescribeSchedule", schedule_id=names["schedule_id"])).schedule
    if not _is_declared(known, declared):
        schedule |= {"state": known.state, "policies": known.policies}
        await client.ask("UpdateSchedule", schedule=schedule, request_id=str(uuid.uuid4()), **names)
