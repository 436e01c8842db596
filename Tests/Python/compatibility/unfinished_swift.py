"""Calls the node of `unfinished/Swift` in the folder of a release, as its clients and its operator do."""

import json

import raftoral_pb2 as pb

from compatibility.releases import unpack
from compatibility.unfinished_runs import ledger
from support.nodes import PATIENCE, json_payload, wait_for

KINDS = [
    "ids", "positions", "values", "saga", "cancelled", "compensating", "children", "timers", "branches", "updates", "continued",
    "paused", "interrupted", "doubt", "held",
]  # fmt: skip
# A strict run stalls at a step that is repeated without an id.
STRICT_KINDS = [kind for kind in KINDS if kind != "positions"]
# For each release, the types of its program, and the kinds of their runs.
TYPES = {
    "c115e7a5": {"Strict": STRICT_KINDS, "Default": KINDS, "Closure": KINDS},
    "f52dc2b2": {
        "Default": [*STRICT_KINDS, "expires", "transfer"],
        "Lenient": ["positions", "values", "saga"],
        "Remote": [*STRICT_KINDS, "expires", "transfer", "queued"],
    },
}
INVOICE = {
    "due": 900_000_000.123456, "total": 1.5, "raw": "/wA=", "tags": ["c", "a", "b"],
    "sizes": {"1": {"small": {}}, "2": {"large": {"kilograms": 0.1}}},
}  # fmt: skip


def program_of(folder, program):
    """The target of Package.swift that has the code in this folder is built beside `raftoral`."""
    return program.parent / f"unfinished-runs-{folder.parent.name}"


def runs_of(folder):
    return {f"{type.lower()}-{kind}": (type, kind) for type, kinds in TYPES[folder.parent.name].items() for kind in kinds}


def signal(node, id, name, value=True):
    request = pb.SignalWorkflowRequest(workflow_id=id, name=name, value=json_payload(json.dumps(value)))
    node.workflows.SignalWorkflow(request, timeout=PATIENCE)


def donate(node, id, cents):
    """Returns the future of an update that acts once for each amount."""
    request = pb.UpdateWorkflowRequest(workflow_id=id, name="donate", input=json_payload(str(cents)), request_id=f"{id}-{cents}")
    return node.workflows.UpdateWorkflow.future(request, timeout=PATIENCE)


def command(processes, node, *words):
    code, out, error = processes.run(*words, "--address", node.address)
    assert code == 0, out + error
    return out


def begin(processes, services, folder):
    """Returns the node, and the calls that are still open."""
    node, calls = services.node("--bootstrap").wait_until_running(), []
    wait_for("the worker has registered", lambda: "Remote" in command(processes, node, "worker", "list"))
    for id, (type, kind) in runs_of(folder).items():
        scene = json_payload(json.dumps({"kind": kind, "invoice": INVOICE}))
        options = {"timeout_milliseconds": 60_000} if kind == "expires" else None
        node.workflows.StartWorkflow(pb.StartWorkflowRequest(workflow_id=id, workflow_type=type, input=scene, options=options), timeout=PATIENCE)
        if kind == "values":
            for _ in range(2):
                signal(node, id, "invoice", INVOICE)
        elif kind == "continued":
            signal(node, id, "earned", 7)
            signal(node, id, "next")
        elif kind == "updates":
            donate(node, id, 1).result()
            calls.append(donate(node, id, 20))
            wait_for("the handler has begun", lambda id=id: len(ledger(services)[id]) == 3)
            calls.append(donate(node, id, 300))
        elif kind == "held":
            wait_for("the first step has acted", lambda id=id: id in ledger(services))
            command(processes, node, "workflow", "pause", id, "--reason", "the bank is closed")
            signal(node, id, "go")
    return node, calls


def proceed(processes, node, id, kind):
    """Gives a run what it waits for, and returns the answers."""
    if kind in ("ids", "positions", "values", "saga", "branches", "updates", "continued"):
        signal(node, id, "go")
    if kind == "updates":
        return [json.loads(donate(node, id, cents).result().result.data) for cents in (1, 20, 300, 4000)]
    if kind == "cancelled":
        node.workflows.CancelWorkflow(pb.CancelWorkflowRequest(workflow_id=id, reason="too late"), timeout=PATIENCE)
    elif kind in ("paused", "compensating"):
        command(processes, node, "step", "retry", id)
    elif kind == "doubt":
        listing = "step", "list", "--query", f"WorkflowId = '{id}'", "--output", "json"
        [step] = wait_for(f"the step of {id} is in doubt", lambda: json.loads(command(processes, node, *listing)).get("steps"))
        command(processes, node, "step", "complete", id, "--pause", step["pauseID"], "--result", '"by hand"')
    elif kind == "held":
        command(processes, node, "workflow", "unpause", id)
    return []


def outcome(node, id):
    ended = node.workflows.GetWorkflowResult(pb.GetWorkflowResultRequest(workflow_id=id), timeout=PATIENCE)
    return json.loads(ended.result.data) if ended.status == pb.COMPLETED else [pb.WorkflowStatus.Name(ended.status), ended.failure]


def finish(processes, services, folder):
    """Opens the recording, and returns what its runs do until they have ended."""
    unpack(folder / "swift.tar.xz", services.directory)
    node, runs = services.node().wait_until_running(), runs_of(folder)
    answers = {id: proceed(processes, node, id, kind) for id, (_, kind) in runs.items()}
    results = {id: [*answers[id], outcome(node, id)] for id in runs}
    results |= {f"{id}/last": [outcome(node, f"{id}/last")] for id, (_, kind) in runs.items() if kind == "children"}
    return {"results": results, "effects": ledger(services)}
