"""How long the workflows of an ordinary Temporal worker stand still when the leader of three nodes dies by kill -9: the longest time
without a completed workflow after each death. Client and worker are connected to a node that survives. Part of `make bench NAME=workflows`;
its argument is the number of deaths."""

from __future__ import annotations

import asyncio
import itertools
import json
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

from harness.measure import PROGRAMS, Server, table, wait_until
from temporalio import workflow
from temporalio.client import Client
from temporalio.service import RPCError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

PORTS = [7701, 7702, 7703]
AT_ONCE = 10


@workflow.defn
class Greeting:
    @workflow.run
    async def run(self, name: str) -> str:
        return f"hello {name}"


def node(folder: pathlib.Path, port: int, *, is_first: bool) -> Server:
    command: list[object] = [PROGRAMS / "raftoral", "--address", f"127.0.0.1:{port}", "--data-dir", folder / str(port)]
    command += ["--bootstrap"] if is_first else ["--peers", ",".join(f"127.0.0.1:{other}" for other in PORTS if other != port)]
    server = Server("raftoral", command, stdout=subprocess.DEVNULL)
    server.port = port
    wait_until(f"the node at port {port} listens", server.listens)
    return server


def leader(asked: int) -> int | None:
    """The port of the leader, as the node at port `asked` knows it."""
    command = [str(PROGRAMS / "raftoral"), "cluster", "members", "--address", f"127.0.0.1:{asked}", "--output", "json"]
    done = subprocess.run(command, check=False, capture_output=True, text=True, timeout=30)
    if done.returncode != 0:
        return None
    known = json.loads(done.stdout)
    leaders = {group["leaderNodeID"] for group in known["groups"] if group["groupID"] == 1}
    ports = [int(member["address"].rsplit(":", 1)[1]) for member in known["members"] if member["nodeID"] in leaders]
    return ports[0] if ports else None


async def pauses(folder: pathlib.Path, count: int) -> list[float]:
    servers = {port: node(folder, port, is_first=port == PORTS[0]) for port in PORTS}
    await asyncio.sleep(3)
    found: list[float] = []
    for number in range(count):
        dying = leader(PORTS[0])
        while dying is None:
            await asyncio.sleep(0.2)
            dying = leader(PORTS[0])
        surviving = next(port for port in PORTS if port != dying)
        client = await Client.connect(f"127.0.0.1:{surviving}")
        queue, ended, times = f"queue-{number}", asyncio.Event(), [time.monotonic()]

        async def work(
            place: int, client: Client = client, queue: str = queue, ended: asyncio.Event = ended,
            times: list[float] = times,
        ) -> None:  # fmt: skip
            count = 0
            while not ended.is_set():
                count += 1
                try:
                    await client.execute_workflow(Greeting.run, "ada", id=f"{queue}-{place}-{count}", task_queue=queue)
                    times.append(time.monotonic())
                except RPCError:
                    await asyncio.sleep(0.01)

        async with Worker(client, task_queue=queue, workflows=[Greeting], workflow_runner=UnsandboxedWorkflowRunner()):
            workers = [asyncio.create_task(work(place)) for place in range(AT_ONCE)]
            await asyncio.sleep(2)
            servers[dying].end()
            died = time.monotonic()
            await asyncio.sleep(4)
            ended.set()
            await asyncio.wait(workers, timeout=20)
        after = [died, *(moment for moment in times if moment > died)]
        found.append(max(later - earlier for earlier, later in itertools.pairwise(after)))
        servers[dying] = node(folder, dying, is_first=False)
        await asyncio.sleep(3)
    for server in servers.values():
        server.end()
    return found


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="raftoral-bench-") as folder:
        found = sorted(asyncio.run(pauses(pathlib.Path(folder), int(sys.argv[1]))))
    cells = [f"{value * 1000:.0f}" for value in (statistics.median(found), found[0], found[-1])]
    table(["the leader dies", "median ms", "least", "most"], [[f"{len(found)} times", *cells]])


if __name__ == "__main__":
    main()
