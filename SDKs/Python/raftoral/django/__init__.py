"""Durable functions in Django. docs/functions/frameworks.md is the manual.

With "raftoral.django" in `INSTALLED_APPS`, `manage.py raftoral_worker shop.functions.app` runs a worker,
and `manage.py raftoral_check shop.functions.app` checks the code before a deploy.
"""

import copy
import uuid
from typing import Any, ParamSpec

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import CommandError
from django.db import transaction
from django.utils.module_loading import import_string

from .._app import App, Function
from .._client.blocking import BlockingClient
from .._client.starts import pack_input, start
from .._wire.settings import ConnectOptions
from .._worker.worker import ServeOptions

__all__ = ["client", "start_on_commit"]
P = ParamSpec("P")
# For how long a view retries a call by default. Gunicorn kills a process whose request takes 30 s.
_TIMEOUT_SECONDS = 10
_clients: dict[App, BlockingClient] = {}


def _options_for(kind: type) -> dict[str, Any]:
    """The setting `RAFTORAL` has the address, and the options of `App.serve`."""
    given, known = {"lazy": True, **getattr(settings, "RAFTORAL", {})}, ["address", *ServeOptions.__annotations__]
    if unknown := given.keys() - known:
        raise ImproperlyConfigured(f"the setting RAFTORAL has no option '{min(unknown)}': use one of {', '.join(known)}")
    return {name: value for name, value in given.items() if name == "address" or name in kind.__annotations__}


def _import_app(path: str) -> App:
    remedy = "give the dotted path of a raftoral.App, such as shop.functions.app"
    try:
        app = import_string(path)
    except ImportError as error:
        raise CommandError(f"cannot import {path} ({error}): {remedy}") from error
    if not isinstance(app, App):
        raise CommandError(f"{path} is a {type(app).__name__}: {remedy}")
    return app


def client(app: App) -> BlockingClient:
    """The app's shared client, with the options of the setting `RAFTORAL`: `client(app).handle(buy, "order-7").status()`."""
    if app not in _clients:
        options: dict[str, Any] = {"timeout": _TIMEOUT_SECONDS} | _options_for(ConnectOptions)
        made = app.connect_blocking(**options)
        # Django's tests replace the database of the settings, and so the cluster, too.
        made._find_test = lambda: next(reversed(app._tests), None)
        _clients.setdefault(app, made)
    return _clients[app]


def start_on_commit(function: Function[P, Any], /, *args: P.args, **kwargs: P.kwargs) -> str:
    """Starts a run once the default database commits, or at once outside a transaction. Returns the run's id.

    A rollback starts nothing. The arguments and options are read at once, so one that cannot be stored raises before the commit.
    A failed start raises `CallError` after the commit. That, or a crash in between, leaves the committed rows without a run.
    `IdInUse` comes after the commit, too, so derive a chosen id from the rows that make the input.
    """
    run_id = function._options.get("id", f"{function.name}-{uuid.uuid4()}")
    shared, packed = client(function._app), pack_input(function, args, kwargs)
    function._start_fields(packed.key)
    if signal := function._options.get("signal"):
        function._rules.pack_all([signal[1]], f"the signal {signal[0]}")
    chosen = function.options(**copy.deepcopy(function._options)).options(id=run_id)

    def begin() -> None:
        caller = shared._thread
        caller.run(start(caller.client, chosen, packed))

    transaction.on_commit(begin)
    return run_id
