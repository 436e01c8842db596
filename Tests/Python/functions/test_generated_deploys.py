"""Random apps take an edit under load: both versions serve side by side, then the new one, then the old one.

A safe edit stalls nothing. No edit gives a wrong effect, and one of the versions finishes each run, or its message names the line that will.
One worker serves many apps, so that a round needs few processes. The contract's suite deploys edits of steps and patches. These variants
add the edits of models, parameters, queues and calls of other runs.
"""

import collections
import contextlib
import itertools
import json
import random
import signal
import time

import diagnosis_pb2 as pb
import pytest
import raftoral
from diagnosis_pb2_grpc import DiagnosisServiceStub

from functions.generated_apps import KEYS, REMEDIES, SAFE_EDITS, Apps, check_order, check_states, lines, value
from functions.sites import NO_STALL, STEP_CALLS, Site, needs_raftoral, result
from support import run_options
from support.nodes import wait_for
from support.temporal_player import Player

pytestmark = [needs_raftoral, pytest.mark.variant]
ROUND_COUNT = run_options.size(1, 50)
OLD, NEW = 0, 1
RESTING = pb.WAIT_REASON_SIGNAL, pb.WAIT_REASON_CHILD, pb.WAIT_REASON_KEY
FAILED = "workflow_task_failed_event_attributes"


class Shop:
    """An app in two versions, and its orders by their cents."""

    def __init__(self, name, edits, versions):
        self.name, self.edits, self.versions = name, edits, versions
        self.orders, self.unsent = {}, []
        # The lines that messages have named, and those of them that are deployed.
        self.named, self.remedies = {}, {}

    def __str__(self):
        old, new = ([{key: one[key] for key in one.keys() - {"parts"}} for one in lines(app)] for app in self.versions)
        return f"{self.edits} in {self.name}\n  old: {[one for one in old if one not in new]}\n  new: {[one for one in new if one not in old]}"


class Round:
    def __init__(self, site, seed, dealt=None, packages=None):
        self.site, self.packages, self.chance = site, packages, random.Random(seed)
        apps = Apps(self.chance, has_ids=not packages)
        self.shops = [Shop(f"{site.queue}-{number}-", edits, apps.versions(edits)) for number, edits in enumerate(dealt or apps.deal())]
        self.workers, self.version_of, self.shop_of = {}, {}, {}
        self.player = Player(site.channel, site.queue)

    def serve(self, version):
        (self.site.folder / "apps.json").write_text(json.dumps({shop.name: shop.versions[version] | shop.remedies for shop in self.shops}))
        # Without a cache, the versions take turns with a run.
        drawn = {"cache": self.chance.choice([0, 1000]), "step_calls": self.chance.choice(STEP_CALLS)}
        worker = self.workers[version] = self.site.worker(packages=self.packages, apps="apps.json", **drawn)
        assert worker.is_running, worker.err.text
        self.version_of[worker.process.pid] = version

    def stop(self, version):
        self.workers[version].send(signal.SIGTERM)
        assert self.workers.pop(version).wait() == 0

    def load(self, share, starts=True):
        """Each shop gets an order, and this share of the signals that are due, from clients of the versions that serve."""
        for shop in self.shops:
            if starts:
                cents = 10 * (len(shop.orders) + 1)
                sent = value(shop.versions[self.chance.choice(list(self.workers))], cents)
                shop.orders[cents] = self.site.start(shop.name, sent, id=f"{shop.name}{cents}")
                shop.unsent += [(cents, name) for name in sorted({line["name"] for app in shop.versions for line in lines(app, "signal")})]
            for cents, name in [one for one in shop.unsent if self.chance.random() < share]:
                shop.unsent.remove((cents, name))
                first = self.chance.choice(list(self.workers))
                line = next(line for app in (shop.versions[first], shop.versions[1 - first]) for line in lines(app) if line["name"] == name)
                self.send(shop.orders[cents], name, value(line, cents))

    def send(self, run, name, sent):
        """A run may have ended under a version that lacks the signal."""
        try:
            run.signal(name, sent)
        except raftoral.CallError:
            if run.status() == "running":
                raise

    def runs(self, condition=""):
        query, token = f"TaskQueue = '{self.site.queue}'{condition}", b""
        while token is not None:
            page = self.player.begin("ListWorkflowExecutions", query=query, page_size=1000, next_page_token=token).peek()
            for run in page.executions:
                names = run.type.name + run.execution.workflow_id + run.parent_execution.workflow_id
                self.shop_of[run.execution.workflow_id] = next(shop for shop in self.shops if shop.name in names)
                yield run.execution
            token = page.next_page_token or None

    def waits(self):
        ids = [run.run_id for run in self.runs(" AND ExecutionStatus = 'Running'")]
        return DiagnosisServiceStub(self.site.channel).GetWaits(pb.GetWaitsRequest(run_ids=ids)).waits if ids else []

    def stalls(self, run, are_past=True):
        """The messages of all stalls, or only of those that no code has ended."""
        found = []
        for event in self.player.begin("GetWorkflowExecutionHistory", execution={"workflow_id": run.workflow_id}).peek().history.events:
            if event.HasField("workflow_task_completed_event_attributes") and not are_past:
                found.clear()
            elif event.HasField(FAILED) and (failed := getattr(event, FAILED)).cause != NO_STALL:
                found.append(f"{run.workflow_id}: {failed.failure.message or failed.cause}")
        return found

    def busy(self):
        """Yields the runs that go on without a signal or a deploy."""
        for wait in self.waits():
            is_far = wait.reason == pb.WAIT_REASON_TIMER and wait.until_milliseconds > 1000 * (time.time() + 600)
            if not (wait.reason in RESTING or wait.is_stuck or is_far or self.stalls(wait, are_past=False)):
                yield wait

    def settle(self):
        wait_for("all runs rest", lambda: not any(self.busy()))

    def has_finished(self):
        """Whether runs are left only in shops where both versions have stalled a run, and have named a line that they lack."""
        waits = self.waits()
        # A history lacks the message of the second version that stalls.
        logs = [[line for line in worker.err.text.splitlines() if "waits for a fix" in line] for worker in self.workers.values()]
        for wait in waits:
            messages = [next((line for line in reversed(log) if wait.workflow_id in line), "") for log in logs]
            if wait.is_stuck and all(messages):
                shop = self.shop_of[wait.workflow_id]
                shop.named |= {field: True for words, field in REMEDIES.items() if words in "".join(messages)}
        return all(shop.named != shop.remedies for shop in (self.shop_of[wait.workflow_id] for wait in waits))

    def deploy(self):
        """Each worker starts and stops while the runs are busy."""
        self.serve(OLD)
        self.load(0.3)
        self.settle()
        self.serve(NEW)
        self.load(0.3)
        self.settle()
        self.load(0.2)
        self.stop(OLD)
        self.load(0.3)
        self.settle()
        self.serve(OLD)
        self.load(0.2, starts=False)
        self.stop(NEW)
        self.load(1, starts=False)
        self.settle()

    def finish(self):
        """Both versions serve what the old one has left. Then the lines that the messages name are deployed."""
        while self.waits():
            if NEW in self.workers:
                for shop in self.shops:
                    shop.remedies = dict(shop.named)
                self.stop(NEW)
                self.stop(OLD)
                self.serve(OLD)
            self.serve(NEW)
            try:
                wait_for("the runs end", self.has_finished)
            except AssertionError:
                # `faults` tells of the runs that are left.
                return

    def faults(self):
        """Yields each shop with what is wrong in it."""
        self.stalled, ledger = collections.defaultdict(list), self.site.ledger()
        for run in self.runs():
            self.stalled[self.shop_of[run.workflow_id]] += self.stalls(run)
        waits = self.waits()
        for shop in self.shops:
            left = [wait for wait in waits if self.shop_of[wait.workflow_id] is shop]
            if shop.edits[0] in SAFE_EDITS and self.stalled[shop]:
                yield shop, f"a safe edit has stalled {self.stalled[shop][0]}"
            elif left:
                messages = [message for wait in left for message in self.stalls(wait, are_past=False)]
                yield shop, f"no version continues {messages[:3] or left}"
            else:
                try:
                    self.check_effects(shop, [entry for entry in ledger if entry["app"] == shop.name])
                except (AssertionError, raftoral.RunFailed) as error:
                    yield shop, error

    def check_effects(self, shop, entries):
        def may_lose_note(line, is_ignored):
            """A reader may ignore the keys of plain JSON, as clients and TypeScript write it."""
            is_plain = self.site.language == "typescript" or line.startswith(("app", "signal"))
            return "retiresNotes" in shop.remedies or (is_ignored and is_plain)

        for cents, run in shop.orders.items():
            own = [entry for entry in entries if abs(entry["cents"]) // 10 == cents // 10]
            check_order(shop.versions, cents, result(run), own, may_lose_note)
        accounts = self.site.app.remote_object(f"{shop.name}Account", queue=self.site.queue)
        check_states({key: self.site.client.read(accounts, key) for key in KEYS}, entries)

    def shared_count(self):
        """Of the orders for which both versions have acted."""
        versions = collections.defaultdict(set)
        for entry in self.site.ledger():
            versions[entry["app"], abs(entry["cents"]) // 10].add(self.version_of[entry["pid"]])
        return sum(len(found) == 2 for found in versions.values())


@contextlib.contextmanager
def deployed(processes, address, language, *arguments):
    with Site(processes, address, language, program="deploys", lease=60) as site:
        played = Round(site, *arguments)
        try:
            played.deploy()
            yield played
        finally:
            for worker in played.workers.values():
                worker.end()


def test_a_safe_edit_stalls_nothing_and_no_edit_gives_a_wrong_effect_or_strands_a_run(processes, address, language):
    counts = collections.Counter()
    for seed in itertools.islice(itertools.count(run_options.seed(usual=0)), ROUND_COUNT):
        with deployed(processes, address, language, seed) as played:
            played.finish()
            faults = [f"{shop}\n  {error}" for shop, error in played.faults()]
            if faults:
                pytest.fail(f"with --seed={seed}:\n" + "\n".join(faults), pytrace=False)
            counts.update(orders=sum(len(shop.orders) for shop in played.shops), shared=played.shared_count())
            counts.update(stalled=sum(map(bool, played.stalled.values())), remedies=sum(bool(shop.remedies) for shop in played.shops))
            print(f"seed {seed}: {dict(counts)}", flush=True)
    assert counts["shared"] > counts["orders"] / 4 and counts["stalled"]


@pytest.mark.parametrize("packages", ["c115e7a5"], indirect=True)
def test_the_judge_finds_that_safe_edits_break_release_0_6(processes, address, language, packages):
    dealt = [["length of a wait", "unset field"]] * 4
    with deployed(processes, address, language, 0, dealt, packages) as played:
        assert any("a safe edit has stalled" in str(error) for _, error in played.faults())
