"""The setting `RAFTORAL`: the address, and the options of `App.serve`."""

from typing import Any

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

from .._worker.worker import ServeOptions


def options_for(kind: type) -> dict[str, Any]:
    given, known = {"lazy": True, **getattr(settings, "RAFTORAL", {})}, ["address", *ServeOptions.__annotations__]
    if unknown := given.keys() - known:
        raise ImproperlyConfigured(f"the setting RAFTORAL has no option '{min(unknown)}': use one of {', '.join(known)}")
    return {name: value for name, value in given.items() if name == "address" or name in kind.__annotations__}
