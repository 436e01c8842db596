"""An encrypted archive in the test's folder. The fixture `bucket` prepares it."""

import json
from datetime import UTC, datetime

from support.commands import succeed
from support.nodes import wait_for

ARCHIVE = ("--archive", "bucket", "--archive-key-file", "key")
DOWN = "--old-cluster-is-down"


def archive(processes, *words):
    return json.loads(succeed(processes, "archive", *words, *ARCHIVE, "-o", "json"))


def archived_time(processes):
    """Returns a time after this call that all groups have archived."""
    now = datetime.now(UTC)

    def passed():
        code, out, _ = processes.run("archive", "list", *ARCHIVE, "-o", "json")
        ranges = code == 0 and json.loads(out)["ranges"]
        end = ranges and ranges[-1]["to"]
        return isinstance(end, str) and datetime.fromisoformat(end) > now and end

    return wait_for("all groups have archived the present", passed)
