"""A deploy that changes a declared schedule, while an operator pauses it."""

import uuid

from functions.sites import interpreter, needs_raftoral
from support.grpc_proxy import Proxy
from support.nodes import Program, wait_for
from support.temporal_player import Player

WORKERS = {
    "python": ("-c", "import raftoral\nasync def f(ctx): ...\napp = raftoral.App(%r)\napp.function(schedule=%r)(f)\napp.run(%r)"),
    "typescript": ("-e", "app = new (require('raftoral').App)(%r); app.function('f', async () => {}, { schedule: %r }); app.serve(%r)"),
}


@needs_raftoral
def test_a_pause_survives_a_simultaneous_deploy(processes, address, language):
    queue = uuid.uuid4().hex

    def pause_first(call):
        if call.method == "UpdateSchedule" and not described().state.paused:
            server.call("PatchSchedule", schedule_id=f"{queue}/f", patch={"pause": "stop"}, request_id=str(uuid.uuid4()))

    def described():
        return server.call("DescribeSchedule", schedule_id=f"{queue}/f").schedule

    with Proxy(address, pause_first) as proxy:
        server, (flag, source) = Player(proxy.channel, ""), WORKERS[language]
        action = {"start_workflow": {"workflow_id": queue, "workflow_type": {"name": "f"}, "task_queue": {"name": queue}}}
        server.call("CreateSchedule", schedule_id=f"{queue}/f", schedule={"spec": {}, "action": action}, request_id=queue)
        command = [*interpreter(language), flag, source % (queue, "0 0 1 1 * 2099", proxy.address)]
        processes.started.append(Program(command, processes.directory))
        wait_for("the declaration", lambda: described().action.start_workflow.memo.fields)
        assert described().state.paused
