"""Tells the worker of an app's first build why it gets no work."""

import contextlib
import shlex

from .._client.client import Client
from .._errors import CallError, log
from .._wire import schema as pb


async def warn_of_first_build(client: Client, queue: str, build: str) -> None:
    request = pb.DescribeTaskQueueRequest(task_queue={"name": queue}, task_queue_type=pb.TASK_QUEUE_TYPE_WORKFLOW)
    # The polls report what is wrong with the connection.
    with contextlib.suppress(CallError):
        routing = (await client.call(pb.DescribeTaskQueue, request)).versioning_info
        if not (routing.current_deployment_version.build_id or routing.ramping_deployment_version.build_id):
            words = shlex.join([queue, "--build", build, "--namespace", client.settings.namespace])
            log.warning(
                "the app '%s' has no current build, so this worker gets no new runs until: raftoral deployment set-current %s",
                queue, words,
            )  # fmt: skip
