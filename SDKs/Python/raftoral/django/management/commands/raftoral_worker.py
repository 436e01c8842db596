"""`manage.py raftoral_worker`."""

import argparse
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.db import connections

from ...._errors import CallError, UsageError
from ...._worker import databases
from ...._worker.worker import ServeOptions
from ... import _import_app, _options_for


class Command(BaseCommand):
    help = "Executes the durable functions of an app until SIGINT or SIGTERM, with the options of the setting RAFTORAL."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument("app", help="The dotted path of a raftoral.App, such as shop.functions.app.")
        parser.add_argument("--threads", type=int, help="How many plain def steps run at once. Default: 10, or fewer with a pool.")
        parser.add_argument("--only", action="append", metavar="QUEUE", help="Serve only this queue. May be repeated.")

    def handle(self, *_: object, **given: Any) -> None:
        app = _import_app(given["app"])
        options = _options_for(ServeOptions) | {name: given[name] for name in ("threads", "only") if given[name] is not None}
        options.setdefault("threads", databases.thread_count() or databases.THREAD_COUNT)
        # Imports and system checks may have opened connections, which this thread never uses again.
        connections.close_all()
        self.stdout.write(f"Starting a worker for '{app.queue}' with {options['threads']} threads.")
        self.stdout.flush()
        try:
            app.run(**options)
        except (CallError, UsageError, ValueError) as error:
            raise CommandError(str(error)) from error
