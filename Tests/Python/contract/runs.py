"""The client's side of a round: it starts and disturbs the runs of cases, and asks the cluster about them."""

import asyncio
import contextlib
import re
import time

import diagnosis_pb2 as diagnosis
import grpc
import raftoral
import raftoral_pb2 as pb
from diagnosis_pb2_grpc import DiagnosisServiceStub

from contract import mending, programs
from contract.judge.evidence import Ending
from support.nodes import PATIENCE, wait_for

SWIFT_QUEUE = "raftoral/functions"
# The report of a check has at most 50 causes, so a queue has fewer functions than that.
FUNCTION_COUNT_MAX = 45
PAGE_SIZE = 1000
CASE_NAME = re.compile(r"case-\d+")
STATUSES = {"Cancelled": "cancelled", "TimedOut": "timed out", "Terminated": "terminated"}
CAUSES = {diagnosis.WAIT_REASON_WORKFLOW_TASK_FAILS: "stalled", diagnosis.WAIT_REASON_STEP_PAUSED: "paused"}


def case_name(run_id):
    """The id of a child or of an object's call contains that of its case."""
    return CASE_NAME.search(run_id)[0]


def is_far(wait):
    return wait.until_milliseconds > 1000 * time.time() + programs.HOUR_MS / 2


class Runs:
    def __init__(self, cases, is_swift, folder, ledger):
        self.cases, self.folder, self.ledger = cases, folder, ledger
        self.app, self.handles = raftoral.App("driver", lease=5), {}
        self.places = dict.fromkeys(cases, (SWIFT_QUEUE if is_swift else "contract-0", "program"))
        edited = [name for name, case in cases.items() if programs.edited(case["program"]) and not is_swift]
        for number, name in enumerate(edited):
            self.places[name] = f"contract-{number // FUNCTION_COUNT_MAX}", f"program-{number % FUNCTION_COUNT_MAX}"
        self.accounts = self.app.remote_object("Account", queue=SWIFT_QUEUE if is_swift else "contract-0")

    def plan(self, messages):
        """What the interpreters read. The first function and the first queue serve children and objects.

        `messages` has the stalls from which the mended code of a case gets its lines.
        """
        functions = sorted({("contract-0", "program"), *self.places.values()})
        cases = {
            name: {"isFed": self.is_fed(name)}
            | {one: programs.bodies(programs.version_of(case["program"], one)) for one in ("old", "new")}
            | {"mended": programs.bodies(mending.mended(case["program"], messages.get(name)))}
            for name, case in self.cases.items()
        }
        return {"queues": sorted({queue for queue, _ in functions}), "functions": functions, "cases": cases}

    def is_fed(self, name):
        return any(action["do"] == "feed" for action in self.cases[name]["script"])

    async def start(self, name, **options):
        queue, function = self.places[name]
        request = {"case": name, "body": "", "suffix": "", "seen": {}}
        deadline = time.monotonic() + PATIENCE
        while True:
            try:
                return await self.app.remote(function, queue=queue).options(id=name, **options).start(request)
            except raftoral.CallError as error:
                # The first node with Swift code tells the cluster about its types a moment after it has started.
                if error.reason != "UNKNOWN_WORKFLOW_TYPE" or time.monotonic() > deadline:
                    raise
            await asyncio.sleep(0.1)

    async def perform(self, name, action):
        """The ledger gets one entry before an action, and for some another when the cluster has acknowledged it."""
        case, gate = self.cases[name], action.get("gate")
        self.ledger.write(action["do"], case=name, gate=gate)
        match action["do"]:
            case "start":
                options = {"timeout": case["timeout"] / 1000} if "timeout" in case else {}
                options |= {"reuse": True, "signal": ("item", "first"), "signal_id": "first"} if self.is_fed(name) else {}
                self.handles[name] = await self.start(name, **options)
            case "feed":
                await self.start(name, reuse=True, signal=("item", "late"), signal_id="late")
            case "cancel":
                with self.unless_ended():
                    await self.handles[name].cancel()
                    self.ledger.write("cancelled", case=name)
            case "open":
                (self.folder / "gates" / f"{name} {gate}").touch()
                with self.unless_ended():
                    for number in range(1, programs.signal_counts(case["program"]).get(gate, 0) + 1):
                        await self.handles[name].signal(gate, str(number), id=f"{gate} {number}")
                    self.ledger.write("opened", case=name, gate=gate)

    @contextlib.contextmanager
    def unless_ended(self):
        try:
            yield
        except raftoral.CallError as error:
            if error.code != "NOT_FOUND":
                raise

    async def terminate(self, run_id):
        with self.unless_ended():
            await self.app.remote("program", queue="any").handle(run_id).terminate()

    def waits(self, node):
        """Why each open run waits, by its id. A run that has ended between the two calls has None."""

        def ask():
            request, runs = pb.ListWorkflowsRequest(status=pb.RUNNING, page_size=PAGE_SIZE), []
            while not runs or request.page_token:
                page = node.workflows.ListWorkflows(request, timeout=PATIENCE)
                runs.append(page.workflows)
                request.page_token = page.next_page_token
            waits = {run.workflow_id: None for page in runs for run in page}
            for page in filter(None, runs):
                asked = diagnosis.GetWaitsRequest(run_ids=[run.run_id for run in page])
                waits |= {
                    one.workflow_id: one for one in DiagnosisServiceStub(node.channel).GetWaits(asked, timeout=PATIENCE).waits
                }
            return waits

        def unless_away():
            try:
                return [ask()]
            except grpc.RpcError as error:
                if error.code() != grpc.StatusCode.UNAVAILABLE:
                    raise

        return wait_for("the cluster lists its runs", unless_away)[0]

    def skipped(self, name, node):
        """What the newest run of an ended case has skipped. An election hides that, which makes no case fail."""
        try:
            described = node.workflows.DescribeWorkflow(pb.DescribeWorkflowRequest(workflow_id=name), timeout=PATIENCE)
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.UNAVAILABLE:
                raise
            return ""
        found = described.search_attributes.get("RaftoralSkippedOperations")
        return found.data.decode() if found else ""

    async def ending(self, name, waits):
        """`waits` are those of the case's open runs."""
        children = tuple(sorted(run for run in waits if run != name))
        has_calls = any(node["op"] == "call" for node in programs.walk(self.cases[name]["program"]))
        state = await self.accounts.read(name) if has_calls else None
        common = {"open_children": children, "booked": tuple((state or {}).get("labels", ()))}
        if name in waits:
            wait = waits[name] or diagnosis.RunWait()
            cause = CAUSES.get(wait.reason, "stuck") if wait.is_stuck else "waiting"
            return Ending("running", wait=cause, message=wait.summary, **common)
        try:
            async with asyncio.timeout(PATIENCE):
                return Ending("completed", await self.handles[name].result(), **common)
        except raftoral.RunFailed as error:
            # A step whose last attempt was lost fails its run with the type of a run's timeout, too.
            is_step = error.type == "TimedOut" and await self.handles[name].status() != "timed out"
            return Ending("failed" if is_step else STATUSES.get(error.type, "failed"), message=str(error), **common)
