"""Clients that never rest, and a worker with a ledger of its effects. Both can be switched between two servers."""

import asyncio
import collections
import concurrent.futures
import itertools
import threading
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from support.nodes import PATIENCE, wait_for
from support.temporal_player import Refusal, payloads

ACCOUNTS = [f"account-{number}" for number in range(5)]


@workflow.defn
class Payment:
    @workflow.run
    async def run(self, name: str):
        await workflow.execute_activity("book", name, start_to_close_timeout=timedelta(seconds=20))


@workflow.defn
class Account:
    def __init__(self):
        self.deposits = []

    @workflow.signal
    def deposit(self, name: str):
        self.deposits.append(name)

    @workflow.run
    async def run(self):
        while True:
            await workflow.wait_condition(lambda: bool(self.deposits))
            await Payment().run(self.deposits.pop(0))


def start_request(player, kind, request_id, **fields):
    options = {"task_queue": {"name": "bank"}, "workflow_task_timeout": {"seconds": 10}, "request_id": request_id}
    return player.start_request(workflow_type={"name": kind}, **options, **fields)


def pay(side, name):
    """A repetition has the same request id, as that of an SDK."""
    return side(name).attempt("StartWorkflowExecution", **start_request(side(name), "Payment", name, input=payloads(name)))


def deposit(side, name):
    player = side(ACCOUNTS[sum(name.encode()) % len(ACCOUNTS)])
    fields = start_request(player, "Account", name, signal_name="deposit", signal_input=payloads(name))
    return player.attempt("SignalWithStartWorkflowExecution", **fields)


class Bank:
    """A side is `Move.there` or `Move.here`."""

    def __init__(self, side, address):
        self.ledger, self.acknowledged, self.worker = collections.Counter(), [], None
        self.loop, self.is_over, self.calling = asyncio.new_event_loop(), threading.Event(), threading.Lock()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        self.switch(side, address)
        self.clients = concurrent.futures.ThreadPoolExecutor(1).submit(self._keep_calling)

    @activity.defn
    async def book(self, name: str):
        self.ledger[name] += 1

    def _keep_calling(self):
        for number, call in enumerate(itertools.cycle([pay, deposit])):
            outcome = None
            while outcome is None or isinstance(outcome, Refusal):
                if self.is_over.wait(0.1):
                    return
                with self.calling:
                    outcome = call(self.side, name := f"{call.__name__}-{number}")
            self.acknowledged.append(name)

    async def _work_for(self, address):
        if self.worker:
            await self.worker.shutdown()
        if address:
            self.worker = Worker(
                await Client.connect(address, namespace=self.side().namespace), task_queue="bank", workflows=[Payment, Account],
                activities=[self.book], workflow_runner=UnsandboxedWorkflowRunner(), graceful_shutdown_timeout=timedelta(seconds=20))
            self.running = asyncio.ensure_future(self.worker.run())

    def switch(self, side, address):
        with self.calling:
            self.side = side
        asyncio.run_coroutine_threadsafe(self._work_for(address), self.loop).result(PATIENCE)
        self.address = address

    def wait_for_work(self):
        count = len(self.acknowledged) + 10
        wait_for("further calls have acted", lambda: len(self.acknowledged) >= count and set(self.acknowledged[:count]) <= set(self.ledger))

    def stop_clients(self):
        self.is_over.set()
        self.clients.result()

    def close(self):
        self.stop_clients()
        self.switch(self.side, None)
