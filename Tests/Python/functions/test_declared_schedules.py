"""Declared schedules follow the code, and keep their times. The drills `declared…` of the simulator have the rules of agreement."""

import json
import uuid

import grpc
import pytest

from functions.sites import interpreter, needs_raftoral
from support.grpc_proxy import Proxy, channel_to
from support.nodes import PATIENCE, Program, wait_for
from support.temporal_player import Player

WORKERS = {
    "python": ("-c", "import raftoral\nasync def f(ctx): ...\napp = raftoral.App(%r)\napp.function(schedule=%r, overlap='wait')(f)\napp.run(%r)"),
    "typescript": ("-e", "app = new (require('raftoral').App)(%r); app.function('f', async () => {}, { schedule: %r, overlap: 'wait' }); app.serve(%r)"),
}


@needs_raftoral
def test_a_pause_survives_a_simultaneous_deploy_on_a_server_that_takes_no_declarations(processes, address, language):
    queue = uuid.uuid4().hex

    def pause_first(call):
        if call.method == "Declare":
            call.fail(grpc.StatusCode.UNIMPLEMENTED)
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


APPS = {
    "python": """
import json, sys, raftoral
queue, address, functions = json.loads(sys.argv[1])
def note(time): print(time.timestamp(), raftoral.attempt().scheduled_time.timestamp(), flush=True)
async def idle(ctx, is_continued=False):
    if "/tell" not in ctx.id: await ctx.sleep(3600)
    if not is_continued: ctx.continue_as_new(True)
    await ctx.step(note, ctx.scheduled_time)
app = raftoral.App(queue)
for name, options in functions.items(): app.function(name=name, **options)(idle)
app.run(address)""",
    "typescript": """
const [queue, address, functions] = JSON.parse(process.argv[1]), app = new (require("raftoral").App)(queue);
async function idle(ctx, isContinued) {
  if (!ctx.id.includes("/tell")) await ctx.sleep("1h");
  if (!isContinued) return ctx.continueAsNew(true);
  await ctx.step("note", (attempt) => console.log(`${ctx.scheduledTime / 1000} ${attempt.scheduledTime / 1000}`));
}
for (const [name, options] of Object.entries(functions)) app.function(name, idle, options);
app.serve(address)""",
}


class Deploys:
    def __init__(self, processes, address, language):
        self.processes, self.address, self.language, self.queue = processes, address, language, uuid.uuid4().hex
        self.server = Player(channel_to(address.split(",")[0]), "")

    def worker(self, **functions):
        given = json.dumps([self.queue, self.address, functions])
        command = [*interpreter(self.language), WORKERS[self.language][0], APPS[self.language], given]
        self.processes.started.append(worker := Program(command, self.processes.directory))
        return worker

    def command(self, *words):
        return self.processes.run(*words, "--address", self.address)[1]

    def has(self, name):
        return f"{self.queue}/{name}" in self.command("schedule", "describe", f"{self.queue}/{name}")

    def described(self, name):
        wait_for(name, lambda: self.has(name))
        return self.server.call("DescribeSchedule", schedule_id=f"{self.queue}/{name}")


@needs_raftoral
def test_the_overlap_decides_which_times_wait_behind_an_open_run(processes, language):
    deploys = Deploys(processes, processes.node("--bootstrap").wait_until_running().address, language)
    choices = {"bill": "wait", "refresh": "once", "poll": "skip"}
    deploys.worker(**{name: {"schedule": "@every 1s", "overlap": overlap} for name, overlap in choices.items()})
    wait_for("waiting times", lambda: deploys.described("bill").info.buffer_size >= 2)
    wait_for("skipped times", lambda: deploys.described("poll").info.overlap_skipped >= 2)
    billing = deploys.described("bill").info
    assert (billing.action_count, billing.overlap_skipped, deploys.described("poll").info.buffer_size) == (1, 0, 0)
    wait_for("replaced times", lambda: deploys.described("refresh").info.overlap_skipped >= 2)
    assert deploys.described("refresh").info.buffer_size == 1

    def seconds_to_next_run(name):
        running = deploys.described(name).info.running_workflows[0]
        deploys.server.call("TerminateWorkflowExecution", workflow_execution={"workflow_id": running.workflow_id})
        recent = wait_for("the next run", lambda: len(found := deploys.described(name).info.recent_actions) == 2 and found)
        return recent[1].schedule_time.seconds - recent[0].schedule_time.seconds

    assert seconds_to_next_run("bill") == 1
    assert seconds_to_next_run("refresh") >= 3


@needs_raftoral
def test_a_late_run_and_its_attempts_know_their_time_also_after_continuing_as_new(processes, address, language):
    deploys, time = Deploys(processes, address, language), {"seconds": 86_400 * 365}
    worker = deploys.worker(tell={"schedule": "@every 365d", "overlap": "wait"})
    deploys.described("tell")
    patch = {"backfill_request": [{"start_time": time, "end_time": time}]}
    deploys.server.call("PatchSchedule", schedule_id=f"{deploys.queue}/tell", patch=patch, request_id=deploys.queue)
    told = wait_for("the step", lambda: len(words := worker.out.text.split()) == 2 and words)
    assert list(map(float, told)) == [time["seconds"]] * 2


@needs_raftoral
def test_no_worker_starts_with_a_schedule_that_lacks_its_overlap(processes, address, language):
    deploys = Deploys(processes, address, language)
    worker = deploys.worker(bill={"schedule": "@daily"})
    assert worker.wait() == 1 and all(word in worker.err.text for word in ("bill is scheduled", '"wait"', '"once"', '"skip"'))
    assert not deploys.has("bill")


@needs_raftoral
@pytest.mark.long
def test_a_deploy_changes_and_removes_all_but_an_override_and_a_pause(processes, language):
    deploys = Deploys(processes, processes.node("--bootstrap").wait_until_running().address, language)
    yearly = {"schedule": "@every 365d", "overlap": "wait"}
    old = deploys.worker(removed=yearly | {"limit": 3}, changed=yearly, pinned={"limit": 3})
    deploys.described("removed"), deploys.described("changed")
    for name in "changed", "removed":
        deploys.command("schedule", "pause", f"{deploys.queue}/{name}")
    deploys.command("limit", "set", "9", "--type", "pinned")
    old.end()
    deploys.worker(removed={}, changed=yearly | {"schedule": "@every 700d"}, pinned={"limit": 1})
    wait_for("the removal", lambda: not deploys.has("removed"), 35 + PATIENCE)
    changed = deploys.described("changed").schedule
    assert changed.state.paused and changed.spec.interval[0].interval.seconds == 700 * 86_400

    def limits():
        return {one["type"]: one["limit"] for one in json.loads(deploys.command("limit", "list", "--output", "json"))["limits"]}

    assert limits() == {"pinned": 9}
    status = deploys.command("status")
    assert "function/pinned/limit is 9 in the cluster, and 1 in the code" in " ".join(status.split())
    assert "raftoral override lift" in status
    deploys.command("override", "lift", "function/pinned/limit")
    wait_for("the code's limit", lambda: limits() == {"pinned": 1})
    deploys.worker(removed=yearly)
    assert deploys.described("removed").schedule.state.paused
