"""Versioned workers and their operator, played by hand with raw calls."""

from temporalio.api.enums.v1 import WorkerDeploymentVersionStatus

from support.nodes import wait_for
from support.temporal_player import Player, Refusal

PINNED, AUTO_UPGRADE = "VERSIONING_BEHAVIOR_PINNED", "VERSIONING_BEHAVIOR_AUTO_UPGRADE"


class VersionedPlayer(Player):
    """Its worker deployment has the name of the scene, too. The build "" is a worker without a version."""

    def version(self, build):
        return {"deployment_name": self.name, "build_id": build}

    def options(self, build):
        return self.version(build) | {"worker_versioning_mode": "WORKER_VERSIONING_MODE_VERSIONED"} if build else None

    def pin(self, build):
        return {"pinned": {"behavior": "PINNED_OVERRIDE_BEHAVIOR_PINNED", "version": self.version(build)}}

    def poll(self, build, kind="Workflow", queue=None, **fields):
        """The call on its way."""
        return self.begin(
            f"Poll{kind}TaskQueue", task_queue=queue or self.queue, deployment_options=self.options(build), **fields
        )

    def join(self, *builds, kinds=("Workflow", "Activity"), queue=None):
        """Each version polls once, and its worker shuts down. So no poll is left that could take a task."""
        name = (queue or self.queue)["name"]
        for build in builds:
            key = f"{self.name}-{next(self.numbers)}"

            def has_joined(build=build, key=key):
                polls = [self.poll(build, kind, queue, worker_instance_key=key) for kind in kinds]
                wait_for("the version has its queues", lambda: any(p.future.done() for p in polls) or has_queues(build))
                return has_queues(build) and polls

            def has_queues(build):
                found = self.begin("DescribeWorkerDeploymentVersion", deployment_version=self.version(build)).peek()
                return not isinstance(found, Refusal) and sum(each.name == name for each in found.version_task_queues) >= len(
                    kinds
                )

            polls = wait_for("the cluster takes versioned polls", has_joined)
            self.call("ShutdownWorker", task_queue=name, sticky_task_queue=key, worker_instance_key=key)
            assert not any(poll.peek().task_token for poll in polls)

    def route(self, build, percentage=None, **fields):
        if percentage is None:
            return self.attempt("SetWorkerDeploymentCurrentVersion", **self.version(build), **fields)
        return self.attempt("SetWorkerDeploymentRampingVersion", **self.version(build), percentage=percentage, **fields)

    def take(self, build, kind="Workflow", queue=None):
        task = self.poll(build, kind, queue).response()
        assert task.task_token
        return task

    def answer(self, task, build, behavior, *commands, **fields):
        versioning = {"deployment_options": self.options(build), "versioning_behavior": behavior}
        return self.call("RespondWorkflowTaskCompleted", task_token=task.task_token, commands=commands, **versioning, **fields)

    def work(self, build, behavior, *commands, **fields):
        """Completes the next workflow task of the version, and returns that task."""
        task = self.take(build)
        self.answer(task, build, behavior, *commands, **fields)
        return task

    def set_options(self, path, **options):
        change = {"workflow_execution_options": options, "update_mask": {"paths": [path]}}
        return self.attempt("UpdateWorkflowExecutionOptions", workflow_execution=self.execution, **change)

    def status(self, build):
        info = self.call("DescribeWorkerDeploymentVersion", deployment_version=self.version(build)).worker_deployment_version_info
        return WorkerDeploymentVersionStatus.Name(info.status).rpartition("_")[2]

    def backlog(self, build):
        """The tasks that wait for the version."""
        found = self.call("DescribeWorkerDeploymentVersion", deployment_version=self.version(build), report_task_queue_stats=True)
        return sum(queue.stats.approximate_backlog_count for queue in found.version_task_queues)
