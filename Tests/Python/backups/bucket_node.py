"""A node whose archive is in a mock of a bucket."""

from backups.object_stores import with_variables
from support.commands import succeed
from support.nodes import PATIENCE, wait_for

ARCHIVE = ("--archive", "s3://bucket/a", "--archive-plain")


def start(processes, variables, *flags, prefix=(), port=None):
    prefix = [*prefix, *with_variables(variables)]
    return processes.node("--bootstrap", "--data-dir", "data", *ARCHIVE, *flags, prefix=prefix, port=port).wait_until_running()


def wait_for_uploads(processes, node, bucket, count=1):
    for _ in range(count):
        known = bucket.names("/log/")
        succeed(processes, "variable", "put", "color", "blue", "--address", node.address, "--timeout", PATIENCE)
        wait_for("a further upload", lambda known=known: bucket.names("/log/") != known)
