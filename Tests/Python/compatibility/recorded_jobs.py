"""The schedules and batch jobs of `features-log`. recorded_features.py says what a scenario may leave."""

from datetime import UTC, datetime

import grpc

from compatibility.recorded_features import set_limit
from compatibility.recorded_run import AT_ONCE, NEVER_AGAIN, Run, activity, continue_as_new, fail, finish, span
from compatibility.recorded_temporal import let_pass
from compatibility.releases import TEMPORAL
from support.nodes import wait_for

SCENARIOS = []
BUFFER_ALL, ALLOW_ALL = 3, 6
EACH_SECOND = {"interval": [{"interval": span(1)}]}


def scenario(function):
    SCENARIOS.append(function)
    return function


class Schedule(Run):
    """Creates a schedule, whose workflows have a task queue of the same name."""

    def __init__(self, recorder, name, spec, state=None, **policies):
        super().__init__(recorder, name)
        action = self.start_request(retry_policy={"maximum_attempts": 1})
        del action["identity"]
        self.definition = {"spec": spec, "action": {"start_workflow": action}, "policies": policies, "state": state}
        self.order("Create", schedule=self.definition)

    def order(self, verb, **fields):
        return self.call(f"{verb}Schedule", schedule_id=self.name, **fields)

    def patch(self, **patch):
        self.order("Patch", patch=patch)

    def change(self, **parts):
        self.order("Update", schedule=self.definition | parts)

    def wait_until(self, condition):
        wait_for(self.name, lambda: condition(self.recorder.ask(TEMPORAL, "DescribeSchedule", schedule_id=self.name)))


@scenario
def overlaps(recorder):
    schedules = [Schedule(recorder, f"overlap {policy}", EACH_SECOND, overlap_policy=policy) for policy in range(1, 7)]
    let_pass(recorder, 3)
    for schedule in schedules:
        schedule.change(spec={})
        schedule.step(finish())
    schedule = Schedule(recorder, "deleted schedule", {})
    for _ in range(2):
        schedule.order("Delete")


@scenario
def buffered_actions(recorder):
    paused, changed, failing = schedules = [
        Schedule(recorder, name, EACH_SECOND, overlap_policy=BUFFER_ALL, pause_on_failure=True)
        for name in ("short pause", "changed to skip", "pause on failure")]
    for schedule in schedules:
        schedule.wait_until(lambda found: found.info.buffer_size >= 2)
    paused.patch(pause="a moment")
    paused.patch(unpause="over")
    paused.patch(pause="for good")
    changed.change(spec={}, policies={"overlap_policy": 1})
    changed.step(finish())
    failing.step(fail())
    failing.wait_until(lambda found: found.schedule.state.paused)
    jittered = Schedule(recorder, "jitter", {"interval": [{"interval": span(2)}], "jitter": span(2)}, overlap_policy=ALLOW_ALL)
    for _ in range(5):
        jittered.patch(unpause="over")
        let_pass(recorder, 0.7)
        jittered.patch(pause="a moment")


@scenario
def triggers(recorder):
    schedule = Schedule(recorder, "triggered", {}, overlap_policy=ALLOW_ALL)
    for _ in range(5):
        schedule.patch(trigger_immediately={})
    schedule = Schedule(recorder, "two actions", EACH_SECOND, {"limited_actions": True, "remaining_actions": 2}, overlap_policy=ALLOW_ALL)
    schedule.wait_until(lambda found: found.info.action_count == 2)


@scenario
def calendars(recorder):
    def day(month, number):
        return {"seconds": int(datetime(2025, month, number, tzinfo=UTC).timestamp())}

    spec = {"cron_string": ["30 2 * * *"], "timezone_name": "Europe/Berlin"}
    for name, month, number in [("repeated time", 10, 26), ("skipped time", 3, 30)]:
        schedule = Schedule(recorder, name, spec, {"paused": True}, overlap_policy=ALLOW_ALL)
        schedule.patch(backfill_request=[{"start_time": day(month, number - 1), "end_time": day(month, number + 1)}])
        schedule.wait_until(lambda found: found.info.action_count)
    # Summer time begins on one of these days.
    for number in range(25, 32):
        Run(recorder, f"cron on March {number}").start(cron_schedule=f"CRON_TZ=Europe/Berlin 30 2 {number} 3 *")
    Run(recorder, "cron on the last day").start(cron_schedule="0 0 L * *")
    Schedule(recorder, "reversed range", {"structured_calendar": [{"hour": [{"start": 22, "end": 2}]}]}, {"paused": True})


def start_job(recorder, name, prefix, **fields):
    """False if the job is refused."""
    query = f"WorkflowId STARTS_WITH '{prefix}'"
    answer = recorder.call(TEMPORAL, "StartBatchOperation", job_id=name, reason="why", visibility_query=query, **fields)
    return not isinstance(answer, grpc.RpcError)


def wait_for_job(recorder, name):
    wait_for(name, lambda: recorder.ask(TEMPORAL, "DescribeBatchOperation", job_id=name).HasField("close_time"))
    recorder.view(name, TEMPORAL, "DescribeBatchOperation", job_id=name)


@scenario
def batch_operations(recorder):
    for name, fields in {
        "signal": {"signal": "tick"}, "cancellation": {}, "termination": {}, "deletion": {},
        "reset": {"options": {"last_workflow_task": {}}}, "unpause_activities": {"match_all": True},
        "update_activity_options": {"type": "work", "restore_original": True, "activity_options": {"heartbeat_timeout": span(5)}},
    }.items():
        Run(recorder, f"batch {name}, open").begin(activity("1"))
        Run(recorder, f"batch {name}, new").start()
        Run(recorder, f"batch {name}, continued").begin(continue_as_new())
        Run(recorder, f"batch {name}, retried").begin(fail(), retry_policy=AT_ONCE).step(finish())
        if start_job(recorder, name, f"batch {name},", **{f"{name}_operation": fields}):
            wait_for_job(recorder, name)
    start_job(recorder, "stopped", "batch signal", signal_operation={"signal": "tick"}, max_operations_per_second=0.001)
    recorder.call(TEMPORAL, "StopBatchOperation", job_id="stopped", reason="enough")


@scenario
def successors_during_a_job(recorder):
    for name in ("termination", "deletion"):
        retried, continued, reset, *_ = runs = [Run(recorder, f"slow {name} {number}") for number in range(5)]
        for run in runs:
            run.begin(retry_policy=NEVER_AGAIN).signal()
        tasks = continued.poll(), retried.poll()
        start_job(recorder, f"slow {name}", f"slow {name}", max_operations_per_second=0.5, **{f"{name}_operation": {}})
        reset.reset(4)
        continued.complete(tasks[0], continue_as_new())
        retried.complete(tasks[1], fail())
        wait_for_job(recorder, f"slow {name}")


@scenario
def batch_reset_under_a_limit(recorder):
    set_limit(recorder, workflow_type="Again")
    for number in range(3):
        Run(recorder, f"again {number}").begin(fail(), workflow_type={"name": "Again"})
    start_job(recorder, "again", "again", reset_operation={"options": {"first_workflow_task": {}}})

    def has_ended():
        """Each reset waits for the slot of the one before it."""
        let_pass(recorder, 0.5)
        for number in range(3):
            Run(recorder, f"again {number}").terminate()
        return recorder.ask(TEMPORAL, "DescribeBatchOperation", job_id="again").HasField("close_time")

    wait_for("the job ends", has_ended)
    wait_for_job(recorder, "again")
