"""The scenes of Nexus. temporal_scenes.py says what a scene is."""

from temporalio.api.enums.v1 import CallbackState, PendingNexusOperationState

from nexus.nexus_player import NexusPlayer
from support.temporal_player import LONG, command, payload, payloads
from temporal_api.temporal_scenes import FAILURE, NO_RUN, SUMMARY, scene

SUCCEEDED = CallbackState.CALLBACK_STATE_SUCCEEDED
BACKING_OFF = PendingNexusOperationState.PENDING_NEXUS_OPERATION_STATE_BACKING_OFF


def with_endpoint(player):
    """Temporal's server takes a moment until workflows can name a new endpoint."""
    p = NexusPlayer.of(player)
    p.create_endpoint()
    probe = NexusPlayer(p.channel, f"{p.name}-probe")
    for number in range(100):
        probe.start(workflow_id=f"{probe.name}-{number}")
        asked = [p.operation(), command("complete_workflow_execution")]
        if not probe.begin("RespondWorkflowTaskCompleted", task_token=probe.task().task_token, commands=asked).future.exception():
            return p
        probe.terminate(workflow_execution={"workflow_id": f"{probe.name}-{number}"})
    raise AssertionError("the endpoint is not found")


@scene
def nexus_endpoints(player):
    p = NexusPlayer.of(player)
    made = p.create_endpoint(description=payload("d"))
    p.attempt("CreateNexusEndpoint", spec=p.spec())
    p.attempt("CreateNexusEndpoint", spec=p.spec() | {"name": "no_underscores"})
    p.attempt("CreateNexusEndpoint", spec={"name": "no-target"})
    p.attempt("CreateNexusEndpoint", spec=p.spec(namespace="none") | {"name": "no-namespace"})
    p.call("GetNexusEndpoint", id=made.id)
    p.call("ListNexusEndpoints", name=p.endpoint)
    p.call("ListNexusEndpoints", name="none")
    p.call("UpdateNexusEndpoint", id=made.id, version=1, spec=p.spec(task_queue="other"))
    for fields in ({"id": made.id, "version": 1}, {"id": made.id}, {"id": NO_RUN, "version": 1}):
        p.attempt("UpdateNexusEndpoint", spec=p.spec(), **fields)
    p.call("DeleteNexusEndpoint", id=made.id, version=2)
    p.attempt("DeleteNexusEndpoint", id=made.id, version=2)
    for unknown in (made.id, "no-uuid"):
        p.attempt("GetNexusEndpoint", id=unknown)


@scene
def nexus_operations_that_end_at_once(player):
    p = with_endpoint(player)
    p.run(p.operation(nexus_header={"Tenant": "blue"}, schedule_to_close_timeout=LONG) | {"user_metadata": SUMMARY})
    task = p.nexus_task()
    p.describe()
    p.fail(task, "INTERNAL")
    p.until(lambda found: found.pending_nexus_operations[0].state == BACKING_OFF, "DescribeWorkflowExecution", execution=p.execution)
    task = p.nexus_task()
    p.succeed(task)
    p.succeed(task)
    p.complete(p.task(), p.operation())
    p.fail(p.nexus_task(), "BAD_REQUEST")
    for failure in (FAILURE, {"message": "no", "canceled_failure_info": {}}):
        p.complete(p.task(), p.operation())
        p.answer(p.nexus_task(), start_operation={"failure": failure})
    p.complete(p.task(), p.operation(schedule_to_start_timeout={"seconds": 2}))
    p.task()


@scene
def nexus_operations_with_a_workflow(player):
    p = with_endpoint(player)
    p.run(p.operation(start_to_close_timeout=LONG))
    task = p.nexus_task()
    p.start_handler(task, request_id="first")
    p.accept(task, links=task.request.start_operation.links)
    p.complete(p.task(), p.operation())
    task = p.nexus_task()
    p.start_handler(task, request_id="second")
    p.accept(task)
    p.complete(p.task(), command("request_cancel_nexus_operation", scheduled_event_id=5))
    task = p.nexus_task()
    p.describe()
    p.answer(task, cancel_operation={})
    p.complete(p.task())
    p.describe()
    p.callbacks()
    p.handle(command("complete_workflow_execution", result=payloads("done")))
    p.callbacks(lambda callback: callback.state == SUCCEEDED)
    p.history(**p.handler)
