"""A reader that follows the manual ends with the values of the attempts that count, wherever it resumes.

The test is the worker: it plays random attempts, continues as new and resets.
"""

import itertools
import json
import random

import pytest

from functions.callers import callers, player  # noqa: F401
from functions.sites import IS_LONG, needs_raftoral
from support.temporal_player import command

# ruff: noqa: F811
pytestmark = needs_raftoral
AT_ONCE = {"initial_interval": {"nanos": 1_000_000}, "backoff_coefficient": 1}


class Story:
    def __init__(self, player, drawn):
        self.player, self.drawn, self.numbers = player, drawn, itertools.count()
        # The values that count, and for each workflow task of this run, its completion and the values and steps before it.
        self.kept, self.points, self.step_count = [], [], 0

    def emit(self, task):
        emitted = []
        for sequence in range(1, self.drawn.randint(1, 3)):
            label = {"step": task.activity_id, "began": task.started_time.ToMilliseconds(), "attempt": task.attempt, "sequence": sequence}
            emitted += (values := [next(self.numbers) for _ in range(self.drawn.randint(1, 2))])
            parts = {b"raftoral/stream": label, b"json/plain": values}
            batch = [{"metadata": {"encoding": name}, "data": json.dumps(part).encode()} for name, part in parts.items()]
            # A batch whose answer is lost is sent again.
            for _ in range(self.drawn.choice([1, 1, 2])):
                self.player.call("RecordActivityTaskHeartbeat", task_token=task.task_token, details={"payloads": batch})
        return emitted

    def steps(self):
        player, count = self.player, self.drawn.randint(1, 2)
        self.points.append(((task := player.task()).started_event_id + 1, list(self.kept), self.step_count))
        player.complete(task, *(player.schedule(f"say#{self.step_count + index}", retry_policy=AT_ONCE) for index in range(count)))
        self.step_count += count
        for task in sorted((player.activity_task() for _ in range(count)), key=lambda one: one.activity_id):
            self.finish(self.fail_some(task))

    def fail_some(self, task):
        for _ in range(self.drawn.randrange(3)):
            self.emit(task)
            self.player.call("RespondActivityTaskFailed", task_token=task.task_token, failure={"application_failure_info": {}})
            task = self.player.activity_task()
        return task

    def finish(self, task):
        self.kept += self.emit(task)
        self.player.call("RespondActivityTaskCompleted", task_token=task.task_token)

    def continue_as_new(self):
        self.player.complete(self.player.task(), command("continue_as_new_workflow_execution"))
        self.points, self.step_count = [], 0

    def reset_to(self, event_id):
        self.player.call("ResetWorkflowExecution", workflow_execution=self.player.execution, reason="again", workflow_task_finish_event_id=event_id)

    def reset(self):
        del self.points[self.drawn.randint(1, len(self.points)) :]
        event_id, self.kept, self.step_count = self.points.pop()
        self.reset_to(event_id)

    def reset_within_a_step(self):
        player = self.player
        player.complete(player.task(), player.schedule(f"say#{self.step_count}", retry_policy=AT_ONCE))
        self.step_count += 1
        self.emit(player.activity_task())
        player.signal()
        player.complete(task := player.task())
        self.reset_to(task.started_event_id + 1)
        self.finish(player.activity_task())


@pytest.mark.parametrize("seed", range(300 if IS_LONG else 6))
def test_a_reader_keeps_the_values_of_the_attempts_that_count(callers, address, player, seed):
    story = Story(player, drawn := random.Random(seed))
    beginning = f"{player.start().run_id}:0:0"
    for _ in range(4):
        story.steps()
        drawn.choice([story.steps, story.continue_as_new, story.reset, story.reset_within_a_step])()
    player.complete(player.task(), command("complete_workflow_execution"))

    readings, kept = {language: caller(address, "stream", player.name, after=beginning) for language, caller in callers.items()}, {}
    for language, chunks in readings.items():
        shown = []
        for chunk in chunks:
            shown = [one for one in shown if one["step"] != chunk["step"]] if chunk["kind"] == "restart" else [*shown, chunk]
        kept[language] = [chunk["value"] for chunk in shown]
    assert kept == dict.fromkeys(callers, story.kept)
    for language, chunks in readings.items():
        assert [chunk["cursor"] for chunk in chunks] == [chunk["cursor"] for chunk in readings["python"]]
        for index in drawn.sample(range(len(chunks)), min(4, len(chunks))):
            assert callers[language](address, "stream", player.name, after=chunks[index]["cursor"]) == chunks[index + 1 :]
