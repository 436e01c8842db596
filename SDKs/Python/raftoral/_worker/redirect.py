"""What an app needs to know of the test that serves it."""

import contextlib
from typing import Protocol

from .._client.blocking import Caller
from .._client.client import Client
from .._wire.settings import Settings
from .worker import ServeOptions


class Redirect(Caller, Protocol):
    def takes(self, settings: Settings, has_address: bool) -> bool: ...
    def replaces(self, client: Client) -> bool: ...
    def guest(self) -> Client: ...
    def block(self, options: ServeOptions | None) -> contextlib.AbstractAsyncContextManager[None]: ...
