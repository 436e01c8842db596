"""A task that one worker cannot take reaches the other, however many polls the first has sent. Workers are played by hand."""

import uuid

import pytest

from support.nodes import wait_for
from support.temporal_player import Player
from workflow_features.played_orders import cluster  # noqa: F401

UNFIT, FIT = "unfit/raftoral-3", "fit/raftoral-3"
POLL_COUNT = 5


def stall_run(player, task):
    player.call("RespondWorkflowTaskFailed", task_token=task.task_token, failure={"message": "unknown method"})


def return_step(player, task):
    failure = {"message": "other code", "source": "raftoral/not-begun"}
    player.call("RespondActivityTaskFailed", task_token=task.task_token, failure=failure)


@pytest.mark.parametrize(("kind", "refuse"), [("Workflow", stall_run), ("Activity", return_step)])
def test_a_refused_task_goes_to_each_worker_in_turn(cluster, kind, refuse):  # noqa: F811
    player = Player(cluster[0].channel, f"turns-{uuid.uuid4()}")

    def poll(worker, identity, kind=kind):
        return player.begin(f"Poll{kind}TaskQueue", task_queue=player.queue, worker_instance_key=worker, identity=identity)

    def queue_poll(worker, identity):
        call = poll(worker, identity)
        player.until(
            lambda queue: identity in [one.identity for one in queue.pollers],
            "DescribeTaskQueue", task_queue=player.queue, task_queue_type=f"TASK_QUEUE_TYPE_{kind.upper()}",
        )  # fmt: skip
        return call

    player.start()
    steps = [player.schedule()] if kind == "Activity" else []
    player.complete(poll(UNFIT, "first", "Workflow").response(), *steps, sdk_metadata={"sdk_name": "raftoral-python", "lang_used_flags": [3]})
    if not steps:
        player.signal()
    task = poll(UNFIT, "first").response()
    waiting = [queue_poll(UNFIT, f"unfit-{number}") for number in range(POLL_COUNT)] + [fit := queue_poll(FIT, "fit")]

    for _ in range(2):
        refuse(player, task)
        waiting.remove(served := wait_for("a poll gets the task", lambda: next((one for one in waiting if one.future.done()), None)))
        if served is fit:
            break
        task = served.response()
    for call in waiting:
        call.future.cancel()
    assert served is fit and fit.response().task_token
