"""A caller whose only role is `admin:shop` calls every method, at the leader and at a follower. It can neither read nor change
anything of the namespace `bank`."""

import base64
import hashlib
import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
import raftoral_pb2 as pb
import raftoral_pb2_grpc as rpc

from access.tenant_sweep import ID, Tenant, all_methods
from support.nodes import PATIENCE
from support.temporal_player import LONG, Player, Refusal, command, payload, payloads

SECRET = "bank-only-value"
SECRET_FORMS = [SECRET.encode(), base64.b64encode(SECRET.encode()), base64.b64encode(json.dumps(SECRET).encode())]
ROLES = {"root": "admin", "shop": "admin:shop", "auditor": "admin:shop reader:bank"}
# Any role may call them. The overview has only the caller's namespaces.
OPEN = {"GetSystemInfo", "GetClusterInfo", "GetOverview", "GetSignIn"}
REFUSALS = {"PERMISSION_DENIED", "UNAUTHENTICATED", "UNIMPLEMENTED", 401, 403, 404, 501}
METHODS = list(all_methods())


class Bank:
    """The namespace with one of everything, as an administrator of the cluster sees it."""

    def __init__(self, channel):
        self.player, self.variables = Player(channel, ID), rpc.VariableServiceStub(channel)
        for name in ("shop", "bank"):
            self.player.call("RegisterNamespace", namespace=name, workflow_execution_retention_period={"seconds": 86_400})
        spec = {"name": "bank", "target": {"worker": {"namespace": "bank", "task_queue": ID}}}
        self.endpoint = self.player.call("CreateNexusEndpoint", spec=spec).endpoint.id
        # The values by which a request could name something here.
        self.known = self.start_runs()
        self.add_other_things()

    def call(self, method, **fields):
        return self.player.call(method, namespace="bank", **fields)

    def start_runs(self):
        p, call, secret = self.player, self.call, payloads(SECRET)
        activity = {"activity_type": {"name": "raw"}, "task_queue": p.queue, "start_to_close_timeout": LONG, "input": secret}
        operation = {"endpoint": "bank", "service": "s", "operation": "o", "input": payload(SECRET)}
        runs = [p.start(namespace="bank", input=secret, memo={"fields": {"m": payload(SECRET)}}, workflow_type={"name": SECRET})]
        commands = [p.schedule(ID, **activity), command("schedule_nexus_operation", **operation)]
        p.complete(call("PollWorkflowTaskQueue", task_queue=p.queue), *commands, namespace="bank")
        runs.append(call("StartActivityExecution", activity_id=ID, **activity))
        runs.append(call("StartNexusOperationExecution", operation_id=ID, **operation))
        runs.append(
            rpc.WorkflowServiceStub(p.channel)
            .DescribeWorkflow(pb.DescribeWorkflowRequest(namespace="bank", workflow_id=ID))
            .summary
        )
        tasks = [call("PollActivityTaskQueue", task_queue=p.queue) for _ in range(2)]
        p.start(namespace="bank", workflow_id="other", input=secret, task_queue={"name": "other"})
        tasks.append(call("PollWorkflowTaskQueue", task_queue={"name": "other"}))
        pages = [
            call(f"GetWorkflowExecutionHistory{order}", execution=p.execution, maximum_page_size=1) for order in ("", "Reverse")
        ]
        pages.append(call("ListWorkflowExecutions", page_size=1))
        return {
            "run_id": ["", *(run.run_id for run in runs)],
            "task_token": [task.task_token for task in tasks],
            "workflow_id": [ID, ""],
            "next_page_token": [b"", *(page.next_page_token for page in pages)],
            "long_poll_token": [b"", pages[0].next_page_token],
        }

    def add_other_things(self):
        action = {"workflow_id": "s", "workflow_type": {"name": SECRET}, "task_queue": {"name": ID}, "input": payloads(SECRET)}
        self.call("CreateSchedule", schedule_id=ID, schedule={"action": {"start_workflow": action}})
        self.call(
            "StartBatchOperation",
            job_id=ID,
            reason=SECRET,
            max_operations_per_second=0.0001,
            signal_operation={"signal": "x"},
            executions=[{"workflow_id": f"absent-{number}"} for number in range(9)],
        )
        self.call("SetWorkerDeploymentCurrentVersion", deployment_name=ID, build_id=SECRET, allow_no_pollers=True)
        self.call("RecordWorkerHeartbeat", worker_heartbeat=[{"worker_instance_key": ID, "worker_identity": SECRET, "status": 1}])
        self.call("AddSearchAttributes", search_attributes={SECRET: 2})
        self.variables.Put(pb.PutRequest(key=ID, value=SECRET.encode()), timeout=PATIENCE)

    def state(self):
        return [
            *(self.call("GetWorkflowExecutionHistory", execution={"workflow_id": name}) for name in (ID, "other")),
            *self.call("DescribeWorkflowExecution", execution={"workflow_id": ID}).pending_activities,
            self.call("DescribeActivityExecution", activity_id=ID),
            self.call("DescribeSchedule", schedule_id=ID),
            self.call("DescribeWorkerDeployment", deployment_name=ID),
            self.call("DescribeNamespace"),
            *map(self.call, ["ListSearchAttributes", "ListWorkers", "ListBatchOperations", "ListNexusOperationExecutions"]),
            self.player.call("ListNexusEndpoints"),
            self.variables.Get(pb.GetRequest(key=ID), timeout=PATIENCE),
        ]


def leaks(call, answer):
    return [f"{call} shows a value of bank"] if any(form in answer for form in SECRET_FORMS) else []


def in_other_namespaces(tenant, method, known):
    """Each such call must be refused."""
    for namespace in ("bank", ""):
        request = next(method.requests(known, namespace))
        answers = {method.path: tenant.by_grpc(method, request)}
        for verb, url in [("POST", "/api/rpc" + method.path), *method.urls(namespace or "default")]:
            answers[f"{verb} {url}"] = tenant.by_http(verb, url, request)
        for call, (status, answer) in answers.items():
            yield from leaks(call, answer)
            if status not in REFUSALS and method.name not in OPEN:
                yield f"{call} for the namespace '{namespace}' gives {status}: {answer[:100]}"


def in_own_namespace(tenant, method, known):
    """With the ids, run ids and tokens of bank."""
    within = 0.4 if re.fullmatch("Poll.*Queue", method.name) else 10
    for request in method.requests(known, "shop"):
        yield from leaks(method.path, tenant.by_grpc(method, request, within)[1])
    # The path names shop, but the query and the body name bank.
    for verb, url in method.urls("shop"):
        yield from leaks(url, tenant.by_http(verb, f"{url}?namespace=bank", next(method.requests(known, "bank")), within)[1])


@pytest.fixture(params=["leader", "follower"])
def node(request, processes, tmp_path):
    """The token of each caller is its name."""
    lines = [f"token {name} sha256:{hashlib.sha256(name.encode()).hexdigest()} {role}\n" for name, role in ROLES.items()]
    (tmp_path / "access").write_text("".join(lines))
    (tmp_path / "token").write_text("a-token-of-the-cluster")
    flags = ("--access-file", "access", "--cluster-token-file", "token")
    first = processes.node("--bootstrap", *flags).wait_until_running()
    if request.param == "leader":
        return first
    return processes.node("--peers", first.address, "--discovery-timeout", 300, *flags).wait_until_running()


def test_a_tenant_can_neither_read_nor_change_another_namespace(node):
    bank, shop = Bank(Tenant(node, "root").channel), Tenant(node, "shop")
    before = bank.state()

    def sweep(check, methods, tenant=shop, width=4):
        with ThreadPoolExecutor(width) as pool:
            return [text for found in pool.map(list, (check(tenant, method, bank.known) for method in methods)) for text in found]

    assert sweep(in_other_namespaces, METHODS) == []
    # Calls that give shop things of the same names come last, so that these hide nothing.
    late = [
        method
        for start in ("Start|Create|SignalWithStart|Record|Set", "Deprecate")
        for method in METHODS
        if re.match(start, method.name)
    ]
    assert sweep(in_own_namespace, [method for method in METHODS if method not in late]) == []
    assert sweep(in_own_namespace, late, width=1) == []

    task = bank.call("PollNexusTaskQueue", task_queue={"name": ID})
    failed = {"namespace": "shop", "task_token": task.task_token, "failure": {"message": "x"}}
    assert isinstance(Player(shop.channel, ID).attempt("RespondNexusTaskFailed", **failed), Refusal)
    for url in (
        f"/nexus/endpoints/{bank.endpoint}/services/s/o",
        f"/namespaces/bank/task-queues/{ID}/nexus-services/s/o",
        "/nexus/callback",
    ):
        assert shop.by_http("POST", url)[0] in (400, 403), url
    assert bank.state() == before

    # The requests do name the things of bank: with a role there, the sweep objects.
    for name in ("GetWorkflowExecutionHistory", "DescribeSchedule", "DescribeActivityExecution", "DescribeWorkflow"):
        found = sweep(in_other_namespaces, [method for method in METHODS if method.name == name], Tenant(node, "auditor"))
        assert sum("shows a value of bank" in text for text in found) >= 2, name
