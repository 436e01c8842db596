"""Other providers' stores, and a healthy store behind a failing name, address or credentials file."""

import socket
import subprocess

import pytest

from backups.bucket_node import ARCHIVE, start, wait_for_uploads
from backups.memory_bucket import R2, CloudStorage, MemoryBucket
from backups.object_stores import with_variables
from support.nodes import PATIENCE

pytestmark = pytest.mark.long


def with_hosts(hosts):
    """The command sees only these names."""
    (switch := hosts.with_name("nsswitch.conf")).write_text("hosts: files\n")
    script = f'mount --bind {hosts} /etc/hosts; mount --bind {switch} /etc/nsswitch.conf; RESOLV_MULTI=on exec "$@"'
    return ["unshare", "-rm", "sh", "-ec", script, "sh"]


@pytest.mark.parametrize("provider", [R2, CloudStorage])
def test_an_archive_begins_and_is_whole(processes, provider):
    with provider() as bucket:
        wait_for_uploads(processes, start(processes, bucket.variables), bucket, 2)
        subprocess.run([*with_variables(bucket.variables), processes.program, "archive", "verify", *ARCHIVE], check=True, timeout=PATIENCE)
        assert not bucket.names("probe/")


def test_uploads_pass_a_dead_address_and_outlast_the_name(processes):
    with MemoryBucket() as bucket, socket.socket() as dead:
        # It accepts connections, and never answers.
        dead.bind(("127.0.0.2", bucket.server_port))
        dead.listen()
        (hosts := processes.directory / "hosts").write_text("127.0.0.2 store.test\n")
        variables = bucket.variables | {"AWS_ENDPOINT_URL": f"http://store.test:{bucket.server_port}"}
        node = start(processes, variables, prefix=with_hosts(hosts))
        hosts.write_text("127.0.0.2 store.test\n127.0.0.1 store.test\n")
        wait_for_uploads(processes, node, bucket)
        hosts.write_text("")
        wait_for_uploads(processes, node, bucket, 7)


def test_a_member_starts_while_its_credentials_file_is_empty(processes):
    (file := processes.directory / "credentials").write_text(keys := "[own]\naws_access_key_id = a\naws_secret_access_key = b\n")
    with MemoryBucket() as bucket:
        variables = {"AWS_ENDPOINT_URL": bucket.variables["AWS_ENDPOINT_URL"], "AWS_SHARED_CREDENTIALS_FILE": file, "AWS_PROFILE": "own"}
        first = start(processes, variables)
        first.end()
        file.write_text("")
        node = start(processes, variables, "--cold-storage", "s3://bucket/cold", port=first.port)
        assert "cannot use the archive" in node.err.text
        file.write_text(keys)
        wait_for_uploads(processes, node, bucket)
