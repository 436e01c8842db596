"""Scenarios of the official Python SDK begin on Temporal's server, are moved by `raftoral import`, and end with the same outcome.

`make stress NAME=import-scenarios` moves all, each after 3 of its steps. `--with=scenarios=PATTERNS` selects some by their names.
"""

import asyncio
import fnmatch
import functools
import json
import sys
import types
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.runtime import Runtime, TelemetryConfig
from temporalio.worker import PollerBehaviorSimpleMaximum, Worker

from migration.moves import Move, source_server
from migration.switchboard import Switchboard
from support import run_options
from support.grpc_proxy import Proxy
from support.nodes import PATIENCE
from support.reference_data import reference_folder

HANDFUL = "activity_heartbeat_details,child_result,update_accepted,uuid_and_random"
PATTERNS = (run_options.value("scenarios") or ("*" if run_options.IS_FULL else HANDFUL)).split(",")
POINT_COUNT = run_options.size(1, full=3)
CONCURRENT_PLAYS = 16
PLAY_COUNT_MAX = 3
CANNOT_PAUSE = dict.fromkeys(("connection", "health", "result_of_missing_workflow"), "it starts no workflow")
# This one reads the clock. The scenario could not end if it were wrong, because the policy's interval is stretched.
TIMED = "sooner_than_policy"
# The scenario looks for the second run, which must not end before that.
TASK_COUNTS_MAX = {"cron": 1}
WITH_ATTRIBUTES = {"continue_as_new", "memo_and_search_attributes"}


def obstacle(name, point, version):
    """Why a scenario cannot be moved after that step."""
    if (name, point) == ("history_long_poll", 2):
        return "its client holds a page token of the source"
    if (name, point) == ("timeout_schedule_to_close", 2):
        return "the length of the pause would decide whether the activity starts before its timeout"
    if (name, point) == ("query_no_worker", 2):
        return "its error depends on whether the server has seen a worker, and the target may not have"
    if (name, point) == ("signal_request_id", 2) and version < (1, 32):
        return "this server records no request ids of signals, so the repeated signal would act twice"
    return None


def stretched(seconds):
    """Durations must outlast a move. Within workflows and activities, those of 2 s and more are never meant to expire."""
    if not workflow.in_workflow() and not activity.in_activity():
        # Only the timeouts of workflows are that long.
        return seconds * (10 if seconds >= 2 else 1)
    return seconds * (60 if seconds >= 2 else 8 if seconds >= 1 else 1)


def load_scenarios(folder):
    def sleep(seconds):
        return asyncio.sleep(max(stretched(seconds), 3 if workflow.in_workflow() else 0))

    module = sys.modules["scenarios"] = types.ModuleType("scenarios")
    module.__file__ = str(folder / "scenarios.py")
    # An import would write into the reference data.
    exec(compile((folder / "scenarios.py").read_text(), module.__file__, "exec"), vars(module))  # noqa: S102
    module.MANY = 20
    module.sec = lambda seconds: timedelta(seconds=stretched(seconds))
    module.asyncio = types.SimpleNamespace(**vars(asyncio) | {"sleep": sleep})
    module.Worker = functools.partial(
        Worker,
        # The start of each attempt is then a step of its own.
        disable_eager_activity_execution=True,
        workflow_task_poller_behavior=PollerBehaviorSimpleMaximum(2),
        activity_task_poller_behavior=PollerBehaviorSimpleMaximum(1),
    )
    return module


def be_patient(service):
    """The call after which a namespace moves is answered after the move, and the SDK would wait only 30 s."""
    call = service._rpc_call
    service._rpc_call = lambda *words, timeout, **rest: call(*words, timeout=timeout or timedelta(seconds=PATIENCE), **rest)


def spread(points):
    return sorted({points[(2 * part + 1) * len(points) // (2 * POINT_COUNT)] for part in range(POINT_COUNT)})


class Trial:
    def __init__(self, processes):
        self.processes, self.folder = processes, reference_folder("temporal")
        self.scenarios = load_scenarios(self.folder)
        node = processes.node("--bootstrap")
        # The server would run workers of its own for each namespace.
        self.sides = source_server(processes, settings=["worker.perNamespaceWorkerCount=0"]), node.wait_until_running().address
        default = Move(processes, *self.sides, "default")
        self.version = default.there().call("GetSystemInfo").server_version
        default.close()
        self.runtime = Runtime(telemetry=TelemetryConfig(logging=None), worker_heartbeat_interval=None)
        self.slots, self.problems, self.move_count = asyncio.Semaphore(CONCURRENT_PLAYS), [], 0

    def prepare(self, name, point, number):
        move = Move(self.processes, *self.sides, f"{name}-{point or 0}-{number}").register()
        if name in WITH_ATTRIBUTES:
            kinds = {"KeyA": "INDEXED_VALUE_TYPE_KEYWORD", "NumA": "INDEXED_VALUE_TYPE_INT"}
            move.there().call("AddSearchAttributes", search_attributes=kinds)
            move.until_listed(0, "KeyA='a' AND NumA=1")
        return move

    async def play(self, name, point=None, number=1):
        """The outcome, and the switchboard that has seen the calls."""
        async with self.slots:
            move = await asyncio.to_thread(self.prepare, name, point, number)
            board = Switchboard(move, point, TASK_COUNTS_MAX.get(name))
            with Proxy(move.source, board) as proxy:
                client = await Client.connect(proxy.address, namespace=move.namespace, runtime=self.runtime)
                be_patient(client.service_client)
                try:
                    seen, problem = await self.scenarios.perform(name, client, client, proxy.address, PATIENCE)
                except asyncio.CancelledError:
                    seen, problem = None, "its worker has failed"
                while board.is_closed:
                    await asyncio.sleep(0.1)
            is_spoiled = await asyncio.to_thread(board.source_has_lost_task)
            move.close()
        if is_spoiled and number < PLAY_COUNT_MAX:
            print(f"{name} is played again, because the source has lost a task")
            return await self.play(name, point, number + 1)
        for text in filter(None, [*board.problems, problem]):
            self.fail(name, point, text)
        return seen and seen["outcome"], board

    def fail(self, name, point, text):
        self.problems.append(f"{name}, {f'moved after step {point}' if point else 'not moved'}: {text}")
        print("FAIL", self.problems[-1], flush=True)

    async def check(self, name):
        if name in CANNOT_PAUSE:
            print(f"{name} cannot be moved: {CANNOT_PAUSE[name]}")
            return
        unmoved, counted = await self.play(name)
        if unmoved is None:
            return
        version, points = tuple(map(int, self.version.split(".")[:2])), []
        for point in range(1, counted.step_count + 1):
            if reason := obstacle(name, point, version):
                print(f"{name} cannot be moved after step {point}: {reason}")
            else:
                points.append(point)
        # After the last step, most scenarios have no running workflow.
        points = points if len(points) <= POINT_COUNT else spread(points[:-1])
        recorded = json.loads((self.folder / f"reference/{name}.json").read_text())["outcome"]
        running = {}
        for point, (outcome, board) in zip(points, await asyncio.gather(*(self.play(name, p) for p in points)), strict=True):
            if board.report:
                running[point] = board.report["running"]
            elif not board.has_moved:
                print(f"{name} has ended before step {point} this time")
            for key in (recorded.keys() | outcome.keys()) - {TIMED} if outcome is not None else ():
                if (name, key) == ("async_completion_by_token", "a_second_time") and board.target_has_got_source_token:
                    # A token of the source never gets NOT_FOUND, after which its holder would drop the result.
                    if "complete it by id" not in str(outcome[key]):
                        self.fail(name, point, f"the used token of the source got {outcome[key]}")
                    continue
                # An older server words some errors differently, and either side may have given this answer.
                if key not in outcome or outcome[key] not in [one.get(key) for one in (recorded, unmoved)]:
                    self.fail(name, point, f"{key} is {outcome.get(key)} instead of {recorded.get(key)}")
        if not any(running.values()):
            self.fail(name, None, "no move found a running workflow")
        self.move_count += len(running)
        print(f"{name}: {counted.step_count} steps; running workflows by the step of the move: {running}", flush=True)


def test_moved_scenarios_end_with_the_same_outcome(processes):
    trial = Trial(processes)
    names = [name for name in trial.scenarios.SCENARIOS if any(fnmatch.fnmatch(name, pattern) for pattern in PATTERNS)]
    assert names, f"no scenario matches {PATTERNS}"

    async def check_all():
        await asyncio.gather(*map(trial.check, names))

    # `asyncio.run` would wait for the workers of a scenario that hangs.
    loop = asyncio.new_event_loop()
    loop.run_until_complete(check_all())
    loop.close()
    print(f"Temporal {trial.version}: {trial.move_count} moves of {len(set(names) - set(CANNOT_PAUSE))} scenarios")
    assert not trial.problems, "\n".join(trial.problems)
