"""Random workflows of a real worker fail at random steps, and are repaired. A ledger of their effects judges the previews.

`--seed` chooses the first workflow.
"""

import asyncio
import collections
import logging
import random
import re

import diagnosis_pb2 as pb
import diagnosis_pb2_grpc as rpc
import pytest
from temporalio.client import Client, WorkflowFailureError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from functions import repaired_functions
from support import run_options
from support.nodes import PATIENCE
from workflow_features import generated_workflows as flows

COUNT = run_options.size(40, full=1_000)
SEED = run_options.seed(0)


def listed(plan, *effects):
    return {item.name.partition(" in the child ")[0] for change in plan.changes if change.effect in effects for item in change.items}


class Trial:
    """One program runs twice: without a failure, and with one that is repaired."""

    def __init__(self, client, repairs, seed, sdk):
        self.client, self.repairs, self.name = client, repairs, f"seed-{seed}"
        self.sdk = sdk
        self.random = random.Random(seed)
        self.generator = flows.Generator(self.random)
        self.program = self.generator.sequence(2)
        self.paths = {path[-1]["name"]: path for path in flows.paths(self.program)}
        self.ledger = flows.LEDGERS[self.name]
        # A function that fails cancels its open children, so they may compensate. Temporal's SDK terminates them.
        if sdk == "functions" and any(name.startswith("child") and self.around(name, "race") for name in self.paths):
            self.generator.is_plain = False

    def choose_failures(self):
        path = self.random.choice([path for path in self.paths.values() if path[-1]["kind"] == "step"])
        self.ledger.failing = {path[-1]["name"]}
        if path[-2]["kind"] in ("fan", "all"):
            self.ledger.failing.add(self.random.choice([part for part in path[-2]["parts"] if part["kind"] == "step"])["name"])
        # A function's step that raises `Failed` gets no retry, so the message of a parallel step may follow its failure.
        parallel = [part for node in path if node["kind"] in ("fan", "all") for part in node["parts"] if part is not path[-1]]
        if self.sdk == "functions" and any(part.get("extra") in ("signal", "update") for part in parallel):
            self.generator.is_plain = False

    def around(self, name, *kinds):
        return {node["name"] for node in self.paths[name][:-1] if node["kind"] in kinds}

    async def start(self, name):
        return await self.client.execute_workflow("Root", self.program, id=name, task_queue="generated")

    async def count(self, query):
        return (await self.client.count_workflows(f"WorkflowId STARTS_WITH '{self.name}/' AND {query}")).count

    async def fail(self):
        try:
            await self.start(self.name)
        except WorkflowFailureError:
            # Attempts that the workflow has left behind end before the repair, so that the ledger can tell them from new ones.
            while self.ledger.busy_count or await self.count("ExecutionStatus = 'Running'"):
                await asyncio.sleep(0.05)
            await asyncio.sleep(0.3)
            self.ledger.failing = set()
        else:
            raise AssertionError("the workflow has not failed")

    async def plan(self, **options):
        return await asyncio.to_thread(self.repairs.PlanRepair, pb.PlanRepairRequest(workflow_id=self.name, **options))

    async def choose_options(self):
        """Returns the outcome's name for the report, and the options."""
        plan = await self.plan()
        failed = {name for name in self.ledger.failed if name.startswith("step")}
        names = failed.union(*(self.around(name, "child") for name in failed))
        if not plan.obstacle and not names & listed(plan, "staysFailed"):
            return "repaired without a flag", {}
        assert not self.generator.is_plain, plan
        reason = re.sub(r"In child workflow \w+: |(local )?activity \w+ |child workflow \w+ |timer \w+ ", "", (plan.risks or ["A failure stays."])[0])
        # An operator knows whether the code reacts to a failure.
        reacts = any(self.around(name, "saga", "reminder") for name in failed)
        if not reacts and self.random.random() < 0.7 and not (await self.plan(steps=names)).obstacle:
            return f"repaired with --step: {reason}", {"steps": names}
        return f"repaired with --allow-repeats: {reason}", {"allows_repeats": True}

    async def run(self):
        expected = await self.start(f"{self.name}-well")
        self.choose_failures()
        await self.fail()
        if self.sdk == "functions":
            plan = await self.plan(allows_repeats=True)
            compensations = {name for name, *_ in self.ledger.attempts if name.startswith("saga")}
            assert compensations & listed(plan, "forgotten") <= listed(plan, "compensated") <= compensations, plan
            if listed(plan, "compensated"):
                assert plan.obstacle and not plan.needs_repeats, plan
                return "refused: a saga has compensated"
        outcome, options = await self.choose_options()
        plan = await self.plan(**options)
        if options and "SDKs replay them in the wrong order" in plan.obstacle:
            return "refused: an update and a later signal would arrive together"
        assert not plan.obstacle, plan
        old_count = len(self.ledger.attempts)
        await asyncio.to_thread(self.repairs.RepairRun, pb.RepairRunRequest(workflow_id=self.name, confirmed=plan, **options))
        try:
            result = await self.client.get_workflow_handle(self.name).result()
        except WorkflowFailureError:
            assert options.get("allows_repeats") and listed(plan, "staysFailed"), plan
            result = None
        await self.check(plan, options, old_count, result, expected)
        return outcome

    async def check(self, plan, options, old_count, result, expected):
        old, new = self.ledger.attempts[:old_count], self.ledger.attempts[old_count:]
        old_names, new_names = {attempt[0] for attempt in old}, {attempt[0] for attempt in new}
        forgotten = listed(plan, "forgotten")
        anew = {name for name in self.paths if name in forgotten or self.around(name, "child") & forgotten}
        named = anew | listed(plan, "retried")
        assert old_names & new_names <= named, plan
        assert options.get("allows_repeats") or not forgotten, plan
        # A retried step has the key and the arguments of its earlier attempt.
        assert {attempt for attempt in new if attempt[0] in old_names - anew} <= set(old), plan
        if result is None:
            return

        # Only a compensation may vanish.
        assert {name for name in named if name.startswith(("step", "handled"))} <= new_names, plan
        reset = {run.workflow_type async for run in self.client.list_workflows(f"WorkflowId STARTS_WITH '{self.name}/' AND RaftoralHasSuccessor = true")}
        assert reset - anew == listed(plan, "revived"), plan
        well = flows.LEDGERS[f"{self.name}-well"].effects
        assert all(name.startswith("saga") for name, _ in self.ledger.effects.keys() - well.keys()) and well.keys() <= self.ledger.effects.keys(), plan
        repeated = {name for (name, _), count in self.ledger.effects.items() if count > 1}
        assert all(name in anew or any(f" {name} " in warning for warning in plan.warnings) for name in repeated), plan
        if not options:
            assert self.ledger.effects == well, plan
        if not (listed(plan, "arrivesAgain") and forgotten) and not any(self.around(name, "child") & forgotten for name in self.ledger.sent):
            assert result == expected, plan


async def run_trials(node, sdk):
    client = await Client.connect(node.address)
    repairs, room = rpc.RepairServiceStub(node.channel), asyncio.Semaphore(8)

    async def run(seed):
        async with room:
            try:
                return await asyncio.wait_for(Trial(client, repairs, seed, sdk).run(), PATIENCE)
            except Exception as error:
                error.add_note(f"--seed={seed} begins with this workflow")
                raise

    code = {"workflows": [flows.Interpreter], "activities": [flows.perform], "workflow_runner": UnsandboxedWorkflowRunner()}
    async with Worker(client, task_queue="generated", **code) if sdk == "temporal" else repaired_functions.app.serve(node.address):
        return collections.Counter(await asyncio.gather(*map(run, range(SEED, SEED + COUNT))))


@pytest.mark.parametrize("sdk", ["temporal", "functions"])
def test_a_repair_does_what_its_preview_says_and_nothing_else(processes, caplog, sdk):
    caplog.set_level(logging.ERROR, logger="raftoral")
    caplog.set_level(logging.CRITICAL, logger="temporalio")
    flows.LEDGERS.clear()
    outcomes = asyncio.run(run_trials(processes.node("--bootstrap", "--in-memory").wait_until_running(), sdk))
    print("", *(f"{count:5} {outcome}" for outcome, count in outcomes.most_common()), sep="\n")
    assert outcomes.total() == COUNT
