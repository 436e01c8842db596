"""The shortest compose file, as the manual prints it: `make release-check PARTS=guide`."""

import pytest

from deployments.ledger import ledger
from deployments.podman import Project
from deployments.sandbox import printed, shell, until, until_success, wait_for_voters

SERVICES = ["raftoral-1", "raftoral-2", "raftoral-3"]
PORTS = "127.0.0.1:5001,127.0.0.1:5002,127.0.0.1:5003"


@pytest.fixture(scope="module")
def project():
    project = Project("guide", printed("containers.md", "The shortest compose file", "yaml"))
    project.up()
    return project


@pytest.fixture
def compose(project):
    try:
        wait_for_voters(3)
        yield project
    finally:
        project.print_logs()


def test_the_data_outlives_a_restart(compose):
    shell("raftoral variable put color green --address 127.0.0.1:5003")
    with ledger(PORTS):
        compose("restart")
        assert until_success("raftoral variable get color --address 127.0.0.1:5002") == "green"


def test_new_containers_finish_workflows_that_the_old_ones_began(compose):
    old = wait_for_voters(3)
    with ledger(PORTS):
        compose.up("--force-recreate")
        names = {compose.inspect(service, "{{.Config.Hostname}}") + ":5001" for service in SERVICES}
        assert names.isdisjoint(old)
        until_success(" && ".join(f"raftoral cluster members | grep -F {name}" for name in names))
        assert sorted(wait_for_voters(3).values()) == sorted(old.values())
    shell("podman exec guide-raftoral-2-1 raftoral cluster verify")


def test_a_lost_first_volume_founds_no_second_cluster(compose):
    """The manual's way back is to replace `--bootstrap`."""
    shell("raftoral variable put shade dark")
    compose("rm --stop --force --volumes raftoral-1")
    compose.up("--no-recreate")
    until("the first node refuses to found a cluster", lambda: compose.inspect("raftoral-1", "{{.State.Status}}") == "exited")
    said = shell("podman logs guide-raftoral-1-1 2>&1")
    assert "would begin a second cluster" in said and "Press Ctrl+C" not in said
    compose("restart raftoral-2 raftoral-3")
    assert until_success("raftoral variable get shade --address 127.0.0.1:5002") == "dark"

    shell("""sed -i 's/"--bootstrap"/"--peers", "raftoral-2:5001,raftoral-3:5001"/' guide/docker-compose.yml""")
    shell(f"cd guide; docker() {{ docker-compose \"${{@:2}}\"; }}\n{printed('containers.md', 'A lost volume')}")
    assert until_success("raftoral variable get shade") == "dark"
    shell("raftoral cluster replace 1 4 </dev/null")
    assert sorted(wait_for_voters(3).values()) == [2, 3, 4]
