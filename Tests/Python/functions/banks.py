"""A site whose workers serve python_objects.py, or its twins in TypeScript and Swift."""

import contextlib

import pytest
import raftoral
import raftoral_pb2 as pb
import raftoral_pb2_grpc as rpc

from functions.sites import Site, result
from support.nodes import PATIENCE, Processes, free_port, wait_for

RECEIVE = ["receive"]
SWIFT_QUEUE = "raftoral/functions"
# Where the code of Swift runs. A node joins the cluster as a non-voter.
SWIFT_WORKER, SWIFT_NODE = "swift_worker", "swift_node"
SWIFT = SWIFT_WORKER, SWIFT_NODE


def add(cents):
    return ["add", cents]


def call(key, *orders, **options):
    return ["call", key, options, orders]


def start(key, *orders, **options):
    return ["start", key, options, orders]


class Bank(Site):
    def __init__(self, processes, address, language, **options):
        super().__init__(processes, address, language, **{"program": "objects", "cache": 1000, **options})
        self.call_in(language)

    def call_in(self, language):
        """Further calls go to the workers of this language."""
        self.is_swift = language in SWIFT
        self.task_queue = SWIFT_QUEUE if self.is_swift else self.queue
        self.accounts = self.app.remote_object(self.queue, queue=self.task_queue)

    def worker(self, language=None, **options):
        if (language := language or self.language) not in SWIFT:
            return super().worker(language, **options)
        given = {"address": self.address, "queue": self.queue, **self.options, **options}
        if "replay" in given:
            flags = ["--check"]
        elif language == SWIFT_WORKER:
            flags = ["--worker", given["address"], "--namespace", given["namespace"]]
        else:
            flags = ["--address", f"127.0.0.1:{free_port()}", "--peers", self.address, "--non-voter"]
        host = self.launch([self.processes.program.with_name("order-service"), *flags, "--objects"], given)
        wait_for("the host serves", lambda: "takes runs" in host.err.text or "serves at" in host.out.text or not host.is_running)
        if "--non-voter" in flags:
            wait_for("the node has announced its code", self.takes_starts)
        return host

    def takes_starts(self):
        with contextlib.suppress(raftoral.CallError):
            return self.start("script", [])

    def function(self, name):
        """All Swift code has one queue, so its names tell the banks apart."""
        if not self.is_swift:
            return super().function(name)
        return self.app.remote(name if name == self.queue else f"{name}-{self.queue}", queue=SWIFT_QUEUE)

    def transfer(self, *arguments, **options):
        """A Swift workflow has one input."""
        return self.start("transfer", *([arguments] if self.is_swift else arguments), **options)

    def await_receive(self, run):
        """Waits until the code of the run waits for its first signal. A Swift run has no workflow tasks."""
        if not self.is_swift:
            return self.await_events(run, "workflow_task_completed")
        request = pb.DescribeWorkflowRequest(namespace=self.options["namespace"], workflow_id=run.id)
        describe = rpc.WorkflowServiceStub(self.channel).DescribeWorkflow
        return wait_for("the wait", lambda: any(one.key == "go" for one in describe(request, timeout=PATIENCE).checkpoints))

    def reset(self, run, **fields):
        """To the beginning. That of a Swift run is the event of its first call."""
        super().reset(run, 2 if self.is_swift else 4, **fields)

    def stall(self, run):
        if not self.is_swift:
            return super().stall(run)
        return wait_for("the stall", lambda: (wait := run.describe().wait) and wait.is_stuck and wait)

    def invoke(self, method, key, *arguments, **options):
        return self.client.start(self.accounts.remote_method(method).of(key).options(**options), *arguments)

    def begin(self, key, *orders, **options):
        return self.invoke("do", key, orders, **options)

    def do(self, key, *orders, **options):
        return result(self.begin(key, *orders, **options))

    def hold(self, key, *orders, **options):
        """A call that has obeyed the orders, and waits for the signal `go`."""
        self.await_receive(holder := self.begin(key, *orders, RECEIVE, **options))
        return holder

    def handle(self, key, id):
        return self.client.handle(self.accounts.remote_method("do").of(key), id)

    def script(self, *orders):
        return self.result("script", orders)

    def outside(self, action, key, *orders, **options):
        """Uses the client of the worker's language."""
        return self.script(["outside", action, key, options, orders])[0]

    def read(self, key):
        return self.client.read(self.accounts, key)

    def cents(self, *keys):
        return [(self.read(key) or {"cents": 0})["cents"] for key in keys]


@pytest.fixture(params=["python", "typescript", SWIFT_WORKER, pytest.param(SWIFT_NODE, marks=pytest.mark.variant)])
def language(request):
    """For the files whose cases hold in Swift, too."""
    return request.param


@pytest.fixture(scope="module")
def banks(program, address, tmp_path_factory):
    def served(language, cache_size):
        if (language, cache_size) not in made:
            made[language, cache_size] = stack.enter_context(Bank(processes, address, language, cache=cache_size))
            made[language, cache_size].worker()
        return made[language, cache_size]

    made, processes = {}, Processes(program, tmp_path_factory.mktemp("banks"))
    with contextlib.ExitStack() as stack:
        stack.callback(processes.end_all)
        yield served


@pytest.fixture
def bank(banks, language, cache_size):
    """The tests of a module share its worker, so each uses its own keys."""
    return banks(language, cache_size)
