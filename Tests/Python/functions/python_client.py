"""Uses each call of the client on the conformance functions of a queue, as Tests/TypeScript/client.js does.

Its arguments are an address and that queue. It prints what `speaks` has emitted.
"""

import json
import sys

import pytest
import raftoral


def drive(address, queue):
    app = raftoral.App("callers")
    with app.connect_blocking(address) as client:

        def start(name, *arguments, **options):
            return client.start(app.remote(name, queue=queue).options(**options), *arguments)

        assert [start("partner", 1, id=queue).result() for _ in range(2)] == [{"got": 1}] * 2
        assert start("partner", "ü😀", id=queue, reuse=True, delay=0.01, priority=1, fairness_key="ada").result() == {"got": "ü😀"}
        with pytest.raises(raftoral.RunFailed) as raised:
            start("partner", "fail").result()
        assert (raised.value.type, raised.value.message, raised.value.details) == ("Declined", "no", ({"code": 7},))

        collector = start("collect", [1], 3, signal=("item", 2))
        collector.signal("item", 3)
        assert collector.result() == [1, 2, 3]
        with pytest.raises(raftoral.CallError, match="NOT_FOUND"):
            collector.signal("item", 4)

        counter = start("counter")
        assert [counter.update("add", 2, id="once") for _ in range(2)] == [2, 2]
        with pytest.raises(raftoral.RunFailed, match="validator"):
            counter.update("add", -1)
        counter.cancel()
        with pytest.raises(raftoral.RunFailed) as raised:
            counter.result()
        assert raised.value.type == "Cancelled"

        patient = start("patient", signal=("word", "hello"))
        assert patient.query("heard") == ["hello"]
        patient.terminate("enough")
        assert patient.status() == "terminated"
        return [chunk.value or chunk.kind for chunk in start("speaks").stream()]


if __name__ == "__main__":
    print(json.dumps(drive(*sys.argv[1:])))
