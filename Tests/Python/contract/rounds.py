"""Plays many cases at once on one cluster. They share the disturbances of its processes, which come in stages."""

import asyncio
import collections
import contextlib
import dataclasses
import json
import signal
import time

import diagnosis_pb2 as diagnosis

from contract import mending, programs
from contract.fleet import LONG_LEASE_SECONDS, SHORT_LEASE_SECONDS, Fleet
from contract.judge import rules
from contract.judge.evidence import Evidence
from contract.ledger import Ledger
from contract.runs import Runs, case_name, is_far
from support.nodes import PATIENCE

CONCURRENCY = 16
POLL_SECONDS = 0.25
# Runs that do not rest delay the script for this long without any progress. That changes what a case covers, and never its verdict.
REST_SECONDS_MAX = 8
# A run that should end counts as stopped when no run of the round has made progress for this long.
PROGRESS_SECONDS_MAX = 2 * LONG_LEASE_SECONDS
RESTING = diagnosis.WAIT_REASON_SIGNAL, diagnosis.WAIT_REASON_CHILD, diagnosis.WAIT_REASON_KEY


@dataclasses.dataclass(frozen=True)
class Result:
    case: dict
    evidence: Evidence
    violation: object


class Round:
    def __init__(self, runtime, program, folder, cases, voter_count=1, cache=1000):
        """With one voter, the stage `leader` restarts the whole cluster. `cache` is the option of the SDKs' workers."""
        self.runtime, self.voter_count = runtime, voter_count
        self.cases = {f"case-{number}": case for number, case in enumerate(cases)}
        # The names of each case and its companions, its own first.
        self.families = [[name] for name in self.cases]
        for family, case in zip(self.families, cases, strict=True):
            for companion in mending.companions(case):
                family.append(f"case-{len(self.cases)}")
                self.cases[family[-1]] = companion
        self.plan_path, self.cache = folder / "plan.json", cache
        (folder / "gates").mkdir(parents=True)
        self.ledger = Ledger(folder / "ledger")
        self.fleet = Fleet(runtime, program, folder, self.ledger)
        self.runs = Runs(self.cases, runtime.startswith("swift"), folder, self.ledger)
        self.write_plan()
        self.results, self.version = {}, "old"
        # The cases whose scripts have ended, and which have no verdict yet. An edited one may wait for the other version.
        self.finishing = set()

    def write_plan(self):
        """The mended code follows the last message of each case's own run on the new code."""
        messages = {}
        for family in self.families:
            checks = [entry for entry in self.ledger.by_case[family[0]] if entry["event"] == "checked"]
            messages |= dict.fromkeys(family, checks[-1]["message"]) if checks and len(family) > 1 else {}
        self.plan_path.write_text(json.dumps(self.runs.plan(messages) | {"cache": self.cache}))

    def result_of(self, family):
        """A companion's violation counts for its case, which alone can be stored and shrunk."""
        results = [self.results[name] for name in family]
        return dataclasses.replace(next((one for one in results if one.violation), results[0]), case=results[0].case)

    def play(self):
        """The result of each case, in their order."""
        named = {stage for case in self.cases.values() for stage in case["stages"]}
        if any(programs.edited(case["program"]) for case in self.cases.values()):
            named |= {"deploy", "rollback", "redeploy"}
        try:
            self.fleet.start_voters(self.voter_count if "leader" in named else 1)
            asyncio.run(self.play_stages([stage for stage in programs.STAGES if stage in named]))
        finally:
            self.fleet.end()
            self.ledger.close()
        return [self.result_of(family) for family in self.families]

    async def play_stages(self, stages):
        async with self.runs.app.connect(self.fleet.addresses, timeout=PATIENCE):
            for stage in stages:
                if len(self.results) == len(self.cases):
                    return
                self.ledger.write("stage", name=stage)
                lease = SHORT_LEASE_SECONDS if stage in programs.LOSSES else LONG_LEASE_SECONDS
                if not self.fleet.workers or self.fleet.lease != lease:
                    self.fleet.lease = lease
                    await asyncio.to_thread(self.fleet.stop, slots=list(self.fleet.workers))
                    await asyncio.to_thread(self.fleet.start, self.version)
                await self.perform(f"{stage} ahead")
                await self.rest()
                await self.perform(f"{stage} busy")
                async with self.disturbance(stage):
                    await self.perform(f"{stage} during")
                await self.rest()
                await self.finish(stage)

    @contextlib.asynccontextmanager
    async def disturbance(self, stage):
        fleet, wait = self.fleet, asyncio.to_thread
        if stage == "freeze":
            fleet.workers[0].send(signal.SIGSTOP)
            lease_end = asyncio.create_task(asyncio.sleep(SHORT_LEASE_SECONDS + 2))
            yield
            await lease_end
            fleet.workers[0].send(signal.SIGCONT)
        elif stage == "leader":
            await wait(fleet.restart_leader)
            yield
        elif stage == "beside":
            await wait(fleet.stop, slots=[1])
            await wait(fleet.start, "new", slots=[1])
            yield
            await self.rest()
            await wait(fleet.stop, slots=[1])
            await wait(fleet.start, "old", slots=[1])
        elif stage == "calm":
            yield
        else:
            await wait(fleet.stop, signal.SIGKILL if stage == "kill" else signal.SIGTERM)
            if stage in programs.DEPLOYS:
                self.version = {"rollback": "old", "mend": "mended"}.get(stage, "new")
                if stage == "mend":
                    self.write_plan()
                await self.check()
            yield
            fleet.lease = LONG_LEASE_SECONDS
            await wait(fleet.start, self.version)

    async def check(self):
        """No worker serves meanwhile, so the check sees the histories that the next workers get."""
        findings = {case_name(run): finding for run, finding in (await asyncio.to_thread(self.fleet.check, self.version)).items()}
        for name, waits in (await self.observe()).items():
            if name in waits:
                verdict, message = findings.get(name, ("continues", ""))
                self.ledger.write("checked", case=name, version=self.version, verdict=verdict, message=message)

    async def each(self, names, work):
        pending = iter(names)

        async def take_turns():
            for name in pending:
                await work(name)

        await asyncio.gather(*(take_turns() for _ in range(CONCURRENCY)))

    async def perform(self, moment):
        async def perform_actions(name):
            for action in self.cases[name]["script"]:
                if action["at"] == moment and name not in self.results:
                    await self.runs.perform(name, action)

        await self.each(self.cases, perform_actions)

    async def observe(self):
        """The waits of the open runs, by their cases. The ledger is read afterwards, so it has all that led to them."""
        self.fleet.assert_alive()
        found = collections.defaultdict(dict)
        for run, wait in (await asyncio.to_thread(self.runs.waits, self.fleet.voters[0])).items():
            found[case_name(run)][run] = wait
        self.ledger.read()
        return found

    async def polls(self, seconds):
        """Yields observations, each with whether it equals the former one, until nothing has changed for so long."""
        former, since = None, time.monotonic()
        while time.monotonic() - since < seconds:
            began = time.monotonic()
            found = await self.observe()
            took, progress = time.monotonic() - began, (self.ledger.step_count, sum(map(len, found.values())))
            since = since if progress == former else time.monotonic()
            yield found, progress == former
            former = progress
            await asyncio.sleep(max(POLL_SECONDS, 3 * took))

    def is_resting(self, name, run, wait):
        """Whether only the script can advance the run."""
        steps = self.ledger.steps[run].values()
        nodes = {node["label"]: node for node in programs.walk(self.cases[name]["program"])}
        for entry in steps:
            node, outcome = nodes.get(programs.base_label(entry["label"]), {}), entry.get("outcome")
            if not outcome and node.get("does") == "overrun":
                return wait.is_stuck or entry["worker"] not in self.fleet.pids
            is_held = not outcome and node.get("does") == "hold" or outcome == "error" and node.get("does") == "outage"
            if is_held and entry["worker"] in self.fleet.pids or outcome == "delay" and node["ms"] >= programs.HOUR_MS:
                return True
        is_overlapped = any(nodes.get(programs.base_label(entry["label"]), {}).get("does") == "overrun" for entry in steps)
        return wait.reason in RESTING or wait.is_stuck or is_far(wait) or is_overlapped

    async def rest(self):
        async for found, is_unchanged in self.polls(REST_SECONDS_MAX):
            runs = [(name, run, wait) for name, waits in found.items() for run, wait in waits.items()]
            busy = {run: wait and wait.summary for name, run, wait in runs if not (wait and self.is_resting(name, run, wait))}
            if not runs or is_unchanged and not busy:
                break
        for name, _, wait in runs:
            if wait and wait.reason == diagnosis.WAIT_REASON_ACTIVITY and is_far(wait):
                self.ledger.write("delay shown", case=name)
        self.ledger.write("rest", busy=busy)

    async def finish(self, stage):
        """Opens the other gates of the cases whose scripts end here, and waits until each has its verdict or needs the other version."""

        async def release(name):
            opened = {action.get("gate") for action in self.cases[name]["script"]}
            for node in programs.walk(self.cases[name]["program"]):
                if programs.is_gate(node) and node["label"] not in opened:
                    await self.runs.perform(name, {"do": "open", "gate": node["label"]})

        async def settle(name, is_final=False):
            if await self.settle(name, found.get(name, {}), stage, is_final):
                pending.remove(name)

        ended = [name for name, case in self.cases.items() if case["stages"][-1] == stage]
        await self.each(ended, release)
        self.finishing = {name for name in [*self.finishing, *ended] if name not in self.results}
        pending = set(self.finishing)
        async for found, is_unchanged in self.polls(PROGRESS_SECONDS_MAX):
            await self.each([name for name in pending if is_unchanged or name not in found], settle)
            if not pending:
                return
        await self.each(list(pending), lambda name: settle(name, is_final=True))

    async def settle(self, name, waits, stage, is_final):
        """Returns whether the case is done for this stage. A run that is open gets its time, unless it is right to be open."""
        case, ending = self.cases[name], await self.runs.ending(name, waits)
        if self.runtime == "typescript" and not waits:
            ending = dataclasses.replace(ending, skipped=await asyncio.to_thread(self.runs.skipped, name, self.fleet.voters[0]))
        self.ledger.read()
        checks = [entry for entry in self.ledger.by_case[name] if entry["event"] == "checked"]
        check = checks[-1] if checks and stage in programs.DEPLOYS and checks[-1]["version"] == self.version else None
        if check and (is_final or not waits):
            self.ledger.write("settled", case=name, check=check["index"], status=ending.status, wait=ending.wait)
            self.ledger.read()
        evidence = Evidence(self.runtime, case, self.ledger.entries(name), ending)
        violation = rules.broken_invariant(evidence)
        if waits and not violation:
            needs_other_version = programs.edited(case["program"]) and check and check["verdict"] != "continues"
            if needs_other_version and stage not in ("redeploy", "mend") and ending.wait in ("stalled", "stuck"):
                return True
        if waits and not (violation or is_final) and rules.verdict(evidence):
            return False
        self.results[name] = Result(case, evidence, violation or rules.verdict(evidence))
        for run in waits:
            await self.runs.terminate(run)
        return True
