"""The caller of Nexus operations and their handler, played by hand."""

from temporalio.api.enums.v1 import EventType

from support.temporal_player import Player, command, payload

TOKEN_HEADER = "temporal-callback-token"


def handler_error(kind, message="planned"):
    return {"message": message, "nexus_handler_failure_info": {"type": kind}}


class NexusPlayer(Player):
    """Its endpoint and the handler's task queue have the name of the scene. The handler's workflow has that name and `-handler`."""

    def __init__(self, channel, name, handler_namespace="default"):
        super().__init__(channel, name)
        self.endpoint = name.replace("_", "-")
        self.there = {"namespace": handler_namespace}
        self.handler = {"workflow_id": f"{name}-handler"}

    @classmethod
    def of(cls, player):
        """Its steps count as those of the other."""
        own = cls(player.channel, player.name)
        own.steps = player.steps
        return own

    def spec(self, **worker):
        return {"name": self.endpoint, "target": {"worker": self.there | {"task_queue": self.name} | worker}}

    def create_endpoint(self, **fields):
        """The call needs the newest protocol level, which a new cluster reaches after a moment."""
        return self.until(lambda _: True, "CreateNexusEndpoint", spec=self.spec() | fields).endpoint

    # The caller

    def operation(self, **fields):
        usual = {"endpoint": self.endpoint, "service": "Shop", "operation": "order", "input": payload("tea")}
        return command("schedule_nexus_operation", **usual | fields)

    def events(self, having=None, **execution):
        """Those about operations, by their short names."""
        events = self.history(having and f"nexus_operation_{having}", **execution).history.events
        names = [(EventType.Name(event.event_type).lower().partition("nexus_operation_")[2], event) for event in events]
        return [(name, getattr(event, event.WhichOneof("attributes"))) for name, event in names if name]

    def kinds(self, having=None, **execution):
        return [name for name, _ in self.events(having, **execution)]

    # The handler

    def nexus_task(self, queue=None):
        return self.until(lambda task: task.task_token, "PollNexusTaskQueue", task_queue=queue or self.queue, **self.there)

    def answer(self, task, **response):
        return self.attempt("RespondNexusTaskCompleted", task_token=task.task_token, response=response, **self.there)

    def succeed(self, task, value="done"):
        return self.answer(task, start_operation={"sync_success": {"payload": payload(value)}})

    def accept(self, task, **fields):
        return self.answer(task, start_operation={"async_success": {"operation_token": "job"} | fields})

    def fail(self, task, kind):
        return self.attempt("RespondNexusTaskFailed", task_token=task.task_token, failure=handler_error(kind), **self.there)

    def handler_request(self, task, **header):
        """Starts or joins the handler's workflow, as SDKs do."""
        start = task.request.start_operation
        callback = {"nexus": {"url": start.callback, "header": {**start.callback_header, "Nexus-Operation-Token": "job"} | header}}
        return self.start_request(
            **self.handler, **self.there, task_queue={"name": self.handler["workflow_id"]}, request_id=start.request_id,
            completion_callbacks=[callback], workflow_id_conflict_policy="WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING",
            on_conflict_options={"attach_request_id": True, "attach_completion_callbacks": True},
        )  # fmt: skip

    def start_handler(self, task, **fields):
        return self.call("StartWorkflowExecution", **self.handler_request(task) | fields)

    def handle(self, *commands):
        """Completes a task of the handler's workflow."""
        queue = {"name": self.handler["workflow_id"]}
        task = self.until(lambda task: task.task_token, "PollWorkflowTaskQueue", task_queue=queue, **self.there)
        self.complete(task, *commands, **self.there)

    def callbacks(self, condition=lambda callback: True):
        def is_ready(found):
            return all(map(condition, found.callbacks))

        return self.until(is_ready, "DescribeWorkflowExecution", execution=self.handler, **self.there).callbacks
