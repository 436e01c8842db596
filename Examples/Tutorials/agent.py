"""An agent that reads server logs until its model can answer a question."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta

from temporalio import activity, converter, workflow
from temporalio.client import Client
from temporalio.worker import Worker

TIMEOUT = timedelta(minutes=2)


@dataclass
class Conversation:
    question: str
    notes: list[str] = field(default_factory=list)
    tool_output: str = ""


@dataclass
class Reply:
    text: str
    server_to_read: int | None = None


@activity.defn
async def ask_model(conversation: Conversation) -> Reply:
    """A scripted model: it asks for one log after another until it sees an error."""
    server = len(conversation.notes)
    if "ERROR" in conversation.tool_output:
        return Reply(f"The disk of server {server} is full.")
    return Reply(f"Nothing so far. I will read the log of server {server + 1}.", server + 1)


@activity.defn
async def read_log(server: int) -> str:
    """The agent's tool. Each log has about 3 MB."""
    log = f"INFO server {server:02} answered a call\n" * 100_000
    return log + "ERROR disk full\n" if server == 20 else log


@workflow.defn
class Agent:
    @workflow.run
    async def run(self, conversation: Conversation) -> str:
        while not workflow.info().is_continue_as_new_suggested():
            reply = await workflow.execute_activity(ask_model, conversation, start_to_close_timeout=TIMEOUT)
            if reply.server_to_read is None:
                return reply.text
            conversation.notes.append(reply.text)
            conversation.tool_output = await workflow.execute_activity(
                read_log, reply.server_to_read, start_to_close_timeout=TIMEOUT
            )
        workflow.continue_as_new(conversation)


async def main() -> None:
    data_converter = converter.DataConverter()
    client = await Client.connect("127.0.0.1:7233", data_converter=data_converter)
    async with Worker(client, task_queue="agents", workflows=[Agent], activities=[ask_model, read_log]):
        print("The worker is running. Press Ctrl+C to stop it.", flush=True)
        await asyncio.Future()


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        asyncio.run(main())
