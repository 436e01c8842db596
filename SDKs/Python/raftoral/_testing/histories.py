"""Replays the runs of an export."""

import asyncio
import contextvars
import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from google.protobuf import json_format

from .._app import App
from .._errors import UsageError
from .._replay import internals
from .._replay.events import mismatch
from .._replay.history import OWN_ENDS, feed
from .._replay.objects.holder import grant_in
from .._replay.run import Run
from .._replay.waits import check_waits
from .._wire import schema as pb
from .._wire.codec import Codec, convert
from .._wire.pool import pool
from .._wire.settings import read_text
from .._wire.stores import Location, open_store
from .._wire.transfers import Transfers, survey


class _Host:
    lease = 10.0
    observer: Callable[[Run, str, object], None] | None = None

    def __init__(self, app: App) -> None:
        self.app, self.function = app, app._function
        self.variables = contextvars.copy_context()

    def check_payload(self, message: pb.Payloads, what: str) -> None:
        """The limits of the namespace are not known."""


async def _decode(history: pb.History, codec: Codec | None, store: Location | None) -> None:
    if codec:
        await convert(history, codec.decode)
    await Transfers(None if store is None else open_store(store), codec).fetch(survey(history.events), patience=0)


def _check(host: _Host, history: pb.History, codec: Codec | None, store: Location | None) -> None:
    asyncio.run(_decode(history, codec, store))
    events = list(history.events)
    # A call that has never had its key has run no code.
    if events[0].workflow_execution_started_event_attributes.workflow_type.name in host.app._objects and not grant_in(events):
        return
    run = Run(host, events[0].workflow_execution_started_event_attributes.workflow_id)
    run.is_copy = True
    try:
        feed(run, events)
        if not run.closing_command():
            if events[-1].event_type in OWN_ENDS:
                raise mismatch(run, len(events), "the end")
            check_waits(run)
    except Exception as error:
        error.add_note(f"In the run {run.workflow_id!r}.")
        raise
    finally:
        run.evict()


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
                thread.submit(_check, _Host(app), history, codec, store).result()
                count += 1
    if not count:
        raise UsageError(f"{path} has no run of the queue '{app.queue}'")
    return count
