"""`manage.py raftoral_check`."""

import argparse
from typing import Any

from django.core.management.base import BaseCommand

from ...._worker.worker import ServeOptions
from ... import _import_app, _options_for


class Command(BaseCommand):
    help = "Prints which open runs and states of an app this code would stall, with the options of the setting RAFTORAL."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument("app", help="The dotted path of a raftoral.App, such as shop.functions.app.")

    def handle(self, *_: object, **given: Any) -> None:
        _import_app(given["app"]).check(**_options_for(ServeOptions))
