"""Calls and states of objects in `features-log`, from protocol level 10 on."""

import grpc

from compatibility.recorded_features import register
from compatibility.recorded_run import CENTURY, Run, child, command, continue_as_new, fail, finish, payload, span
from compatibility.recorded_swift import propose
from compatibility.releases import OBJECTS
from support.public_api import encoded

SCENARIOS = []
NAMESPACE = "objects"
# Of `ExecutionCommand`.
DECIDE_OBJECTS = 609


def scenario(function):
    SCENARIOS.append(function)
    return function


def storing(*state):
    """Without a value it clears the state."""
    return command("record_marker", marker_name="raftoral/state", details={"state": {"payloads": list(map(payload, state))}})


def saga(origin):
    return {"header": {"fields": {"raftoral-keys": {"data": b"same"}, "raftoral-saga": {"data": origin}}}}


class Call(Run):
    """A call of an object of the class `Account`."""

    def __init__(self, recorder, key, name, namespace=NAMESPACE):
        super().__init__(recorder, f"raftoral/object/Account/{key}/{name}", namespace)
        self.object = {"namespace": namespace, "object_class": "Account", "key": key}

    def start_request(self, **fields):
        return super().start_request(workflow_type={"name": "Account"}, **fields)

    def as_child(self, **attributes):
        return child(self.name, workflow_type={"name": "Account"}, **attributes)

    def store(self, *state, task=None):
        """Ends the call, which holds its key."""
        assert not isinstance(self.complete(task or self.poll(), storing(*state), finish()), grpc.RpcError)

    def read(self):
        return self.recorder.ask(OBJECTS, "ReadObject", **self.object)


@scenario
def calls_in_line(recorder):
    register(recorder, NAMESPACE)
    names = ("stores", "fails", "is terminated", "is cancelled", "reads", "continues", "holds", "waits")
    calls = {name: Call(recorder, "ada", name) for name in names}
    Call(recorder, "ada", "delayed").start(workflow_start_delay=CENTURY)
    for call in calls.values():
        call.start()
    calls["is cancelled"].cancel()
    calls["stores"].store(1)
    calls["fails"].step(storing(2), fail())
    calls["is terminated"].terminate()
    calls["reads"].step(finish())
    calls["continues"].step(continue_as_new())
    calls["continues"].terminate()
    calls["holds"].step()
    calls["holds"].reset(5)
    for name in ("stores", "waits"):
        assert not calls[name].start(request_id="joins").started
    calls["fails"].reset(5)
    assert calls["stores"].read().state.data == b"1"
    recorder.view("ada", OBJECTS, "DescribeObject", **calls["stores"].object)
    soon = Call(recorder, "bob", "delayed briefly")
    soon.start(workflow_start_delay=span(0.2))
    soon.store(3)


@scenario
def removed_states(recorder):
    for key in ("cleared", "deleted", "busy"):
        call = Call(recorder, key, "first")
        call.start()
        call.store(1)
        version = call.read().version
        if key != "deleted":
            Call(recorder, key, "second").start()
        if key == "cleared":
            Call(recorder, key, "second").store()
        for each in ("another", version, version):
            recorder.call(OBJECTS, "DeleteObject", **call.object, version=each)
    recorder.view("all", OBJECTS, "ListObjects", namespace=NAMESPACE)


@scenario
def calls_of_workflows(recorder):
    shared = Call(recorder, "shared", "once")
    callers = [Run(recorder, name, NAMESPACE).begin(shared.as_child()) for name in ("calls", "joins")]
    shared.store(1)
    Run(recorder, "joins after the end", NAMESPACE).begin(shared.as_child())
    callers[0].reset(4)
    callers[0].step(shared.as_child())
    shared.delete()
    callers[1].reset(4)
    debit = Call(recorder, "saga", "debit")
    parent = Run(recorder, "parent of a saga", NAMESPACE).begin(child("saga"))
    Run(recorder, "saga", NAMESPACE).step(debit.as_child(**saga(b"first")))
    debit.store(-1)
    Run(recorder, "another saga", NAMESPACE).begin(debit.as_child(**saga(b"second")))
    assert isinstance(parent.reset(4), grpc.RpcError)


@scenario
def key_of_an_ended_parent(recorder):
    """The entry that ends the holder has not fetched the next call, so the leader grants the key in another one."""
    holder, waiter = (Call(recorder, "freed", name) for name in ("holds", "waits"))
    parent = Run(recorder, "ends with its call", NAMESPACE).begin(holder.as_child(parent_close_policy=1))
    waiter.start()
    parent.terminate()
    waiter.store(1)


@scenario
def late_decision(recorder):
    """`upgraded-log` has the decision that counts."""
    for is_enabled in (1, 0):
        propose(recorder, execution={"command": encoded(DECIDE_OBJECTS, encoded(1, is_enabled))})
