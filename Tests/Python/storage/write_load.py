"""A load of large variables on nodes whose disks may fail."""

import itertools
import os
import threading
import time

import grpc
import raftoral_pb2 as pb

from support.nodes import wait_for

VALUE = 20_000
# A call that a full or slow disk may cost; whoever calls tries again.
PASSING = {
    grpc.StatusCode.UNAVAILABLE,
    grpc.StatusCode.DEADLINE_EXCEEDED,
    grpc.StatusCode.RESOURCE_EXHAUSTED,
}


class Load:
    """Puts one key after the other through all nodes in turn, and remembers what was acknowledged."""

    def __init__(self, nodes):
        self.nodes, self.acknowledged, self.refusals = nodes, {}, []
        self._stop = threading.Event()
        self.error = None
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def _run(self):
        try:
            for number in itertools.count():
                if self._stop.is_set():
                    return
                key, node = f"key-{number}", self.nodes[number % len(self.nodes)]
                value = b"%d:" % number + os.urandom(VALUE)
                try:
                    node.variables.Put(pb.PutRequest(key=key, value=value, request_id=key), timeout=30)
                    self.acknowledged[key] = value
                except grpc.RpcError as error:
                    if error.code() not in PASSING:
                        raise
                    self.refusals.append((error.code(), error.details()))
                    time.sleep(0.02)
        except Exception as error:  # noqa: BLE001 — told to the test's own thread
            self.error = error

    def goes_on(self):
        """Waits until more is acknowledged than now."""
        goal = len(self.acknowledged) + 10
        wait_for("more is acknowledged", lambda: self.error or len(self.acknowledged) >= goal)
        assert self.error is None, self.error

    def is_refused(self):
        """Waits until a put is refused because of a full disk."""
        begin = len(self.refusals)

        def refused():
            return self.error or any(
                code == grpc.StatusCode.RESOURCE_EXHAUSTED and "full" in details
                for code, details in self.refusals[begin:])

        wait_for("a refusal", refused)
        assert self.error is None, self.error

    def stop(self):
        self._stop.set()
        self._thread.join()
        assert self.error is None, self.error
