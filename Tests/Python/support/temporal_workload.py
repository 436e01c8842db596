"""A workload of an ordinary Temporal worker: orders with three activities, a signal and a timer each."""

import asyncio
import collections
import random
from datetime import timedelta

from temporalio import activity, workflow

# How often each activity of each order was carried out.
effects = collections.Counter()


@activity.defn
async def act(order: str, name: str) -> str:
    effects[order, name] += 1
    return f"{order}/{name}"


@workflow.defn(sandboxed=False)
class Order:
    def __init__(self):
        self.signals = []

    @workflow.run
    async def run(self, order: str) -> list[str]:
        options = {
            "start_to_close_timeout": timedelta(seconds=5),
            "retry_policy": None,
        }
        results = [await workflow.execute_activity(act, args=[order, "reserve"], **options)]
        await workflow.wait_condition(lambda: self.signals)
        await asyncio.sleep(0.2)
        results += await asyncio.gather(
            *(workflow.execute_activity(act, args=[order, name], **options) for name in ("charge", "ship"))
        )
        return [*results, *self.signals]

    @workflow.signal
    def approve(self, by: str) -> None:
        self.signals.append(by)


class Balancer:
    """One address that stands for several nodes, as any TCP balancer: each connection goes to a node that answers."""

    def __init__(self, addresses, in_order=False):
        self.addresses, self.in_order = list(addresses), in_order
        self.server = None

    async def start(self):
        self.server = await asyncio.start_server(self.serve, "127.0.0.1", 0)
        host, port = self.server.sockets[0].getsockname()[:2]
        return f"{host}:{port}"

    async def serve(self, reader, writer):
        for address in self.addresses if self.in_order else random.sample(self.addresses, len(self.addresses)):
            host, port = address.rsplit(":", 1)
            try:
                there = await asyncio.open_connection(host, int(port))
                break
            except OSError:
                continue
        else:
            writer.close()
            return
        await asyncio.gather(self.copy(reader, there[1]), self.copy(there[0], writer))

    @staticmethod
    async def copy(reader, writer):
        try:
            while data := await reader.read(65536):
                writer.write(data)
                await writer.drain()
        except OSError:
            pass
        finally:
            writer.close()

    def close(self):
        self.server.close()
