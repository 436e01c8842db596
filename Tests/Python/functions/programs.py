"""Runs the test programs that end by themselves, and returns what they have printed."""

import collections
import json
import subprocess

from functions.sites import IS_LONG, command_of
from support.nodes import PATIENCE

SCALE = 50 if IS_LONG else 1


def output(folder, *command):
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=4 * SCALE * PATIENCE, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def probe(language, address, **options):
    """In each of `rounds`, a new channel sends messages of `sizes` at once, and with `beats` small ones meanwhile. Counts the ends of the calls."""
    command = [*command_of(language, "probe"), json.dumps({"address": address, **options})]
    done = subprocess.run(command, capture_output=True, text=True, timeout=5 * PATIENCE, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    return collections.Counter(done.stdout.split())
