"""Replays the runs of an export."""

import asyncio
import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from google.protobuf import json_format

from .._app import App
from .._check.verdicts import Replayer
from .._errors import UsageError
from .._replay import internals
from .._wire import schema as pb
from .._wire.codec import Codec, convert
from .._wire.pool import pool
from .._wire.settings import read_text
from .._wire.stores import Location, open_store
from .._wire.transfers import Transfers, survey


async def _decode(history: pb.History, codec: Codec | None, store: Location | None) -> None:
    if codec:
        await convert(history, codec.decode)
    await Transfers(None if store is None else open_store(store), codec).fetch(survey(history.events), patience=0)


def _check(replayer: Replayer, history: pb.History, codec: Codec | None, store: Location | None) -> None:
    asyncio.run(_decode(history, codec, store))
    workflow_id = history.events[0].workflow_execution_started_event_attributes.workflow_id
    if error := replayer.verdict(workflow_id, list(history.events)):
        error.add_note(f"In the run {workflow_id!r}.")
        raise error


def replay_file(app: App, path: str | Path, codec: Codec | None, store: Location | None) -> int:
    internals.check()
    count = 0
    # The caller may be a task, within which no run can execute.
    with ThreadPoolExecutor(1) as thread:
        for number, line in enumerate(read_text(path).split("\n"), 1):
            try:
                fields = json.loads(line.strip() or "{}").get("history", {})
                history = json_format.ParseDict(fields, pb.History(), True, pool)
            except (ValueError, AttributeError, json_format.ParseError) as error:
                raise UsageError(f"{path}, line {number}: {error}. Use a file from 'raftoral export --format lines'") from None
            if history.events and history.events[0].workflow_execution_started_event_attributes.task_queue.name == app.queue:
                thread.submit(_check, Replayer(app), history, codec, store).result()
                count += 1
    if not count:
        raise UsageError(f"{path} has no run of the queue '{app.queue}'")
    return count
