"""docker-compose.yml, by Docker's compose against podman: `make release-check PARTS=compose`."""

import sys

import pytest

from deployments.ledger import FOLDER, ledger
from deployments.podman import RUN_BASE, Project
from deployments.sandbox import HOME, shell, until, until_success, wait_for_voters
from support.reference_data import REPOSITORY

NODES = ["node1", "node2", "node3"]
HARDENED = "{read_only: true, cap_drop: [ALL], security_opt: [no-new-privileges], cpus: 0.5, mem_limit: 512m}"


@pytest.fixture(scope="module")
def project():
    project = Project("trial", (REPOSITORY / "docker-compose.yml").read_text())
    project.up()
    return project


@pytest.fixture
def compose(project):
    settle()
    yield project
    project.print_logs()


def settle():
    for node in NODES:
        # Without systemd, podman runs a health check only when asked.
        until_success(f"podman healthcheck run trial-{node}-1")
    return wait_for_voters(3)


def load():
    """The worker is a container in the project's network, with the name that stands for all nodes."""
    mounts = [f"--volume={path}:{path}:ro" for path in sorted({"/usr", sys.base_prefix, str(REPOSITORY)})]
    return ledger("raftoral:7233", before=["podman", "run", "--rm", "--network=trial_default", *mounts, f"-v={FOLDER}:{FOLDER}", RUN_BASE])


def test_both_published_ports_serve_the_web_ui(compose):
    for url in ("http://localhost:5001/", "http://127.0.0.1:7233/"):
        assert "<title>" in until_success(f"curl -fsS {url}")


def test_the_nodes_stop_and_restart_one_by_one(compose):
    ids = settle()
    with load():
        compose("stop node2")
        assert compose.inspect("node2", "{{.State.ExitCode}}") == "0"
        compose.up("--no-recreate")
        for node in NODES:
            assert settle() == ids
            compose(f"restart {node}")
        assert settle() == ids


def test_the_restart_policy_brings_back_killed_nodes(compose):
    def pids():
        return {compose.inspect(node, "{{.State.Pid}}") for node in NODES}

    ids, killed = settle(), pids()
    with load():
        shell(f"kill -KILL {' '.join(killed)}")
        until("all nodes are new processes", lambda: pids().isdisjoint({"0", *killed}))
        assert settle() == ids


def test_new_containers_find_each_other_at_new_addresses(compose):
    ids, addresses = settle(), [compose.address(node) for node in NODES]
    with load():
        compose("rm --stop --force")
        compose.up()
        assert settle() == ids and [compose.address(node) for node in NODES] != addresses


def test_a_node_that_loses_its_volume_joins_again(compose):
    ids = settle()
    with load():
        compose("rm --stop --force node1")
        shell("podman volume rm trial_node1")
        compose.up("--no-recreate")
        new = until("the member is replaced", lambda: (found := settle()) != ids and found)
        assert new == ids | {"node1:5001": max(ids.values()) + 1}


def test_the_nodes_run_read_only_without_capabilities_and_within_limits(compose):
    (HOME / "trial/docker-compose.override.yml").write_text("services:\n" + "".join(f"  {node}: {HARDENED}\n" for node in NODES))
    with load():
        compose.up()
        settle()
    assert compose.inspect("node1", "{{.HostConfig.Memory}} {{.HostConfig.ReadonlyRootfs}}") == f"{512 << 20} true"
    shell("podman exec trial-node2-1 raftoral backup --out /data/backup.sqlite")


def test_the_replicas_are_equal(compose):
    shell("podman exec trial-node1-1 raftoral cluster verify")


def test_the_data_outlives_down(compose):
    shell("raftoral variable put color green")
    compose("down")
    compose.up()
    settle()
    assert shell("raftoral variable get color") == "green"


def test_commands_reach_all_members_through_one_published_port(compose):
    until_success("raftoral cluster status | grep '3 of 3 nodes answer'")
    shell("raftoral cluster verify")


def test_a_command_as_pid_1_ends_at_sigterm(compose):
    start = "workflow start --type Order --task-queue nobody --id waiting --wait --address node1:5001"
    shell(f"podman run --detach --name waiting --network trial_default raftoral {start}")
    until_success("raftoral workflow describe waiting")
    assert shell("podman kill --signal TERM waiting >/dev/null; podman wait waiting") == "143"


@pytest.mark.parametrize(("flags", "has_warning"), [("", False), ("--memory 1GiB", True)])
def test_a_node_knows_the_memory_limit_of_its_container(project, flags, has_warning):
    name = shell(f"podman run --detach --network none --memory 256m raftoral --address 127.0.0.1:5001 --bootstrap {flags}")
    until_success(f"podman exec {name} raftoral variable put color green")
    assert ('limit="256 MiB"' in shell(f"podman stop {name}; podman logs {name} 2>&1")) == has_warning


def test_dev_names_the_flag_that_a_published_port_needs(project):
    without = shell("podman run --detach --network none raftoral dev")
    until_success(f"podman logs {without} 2>&1 | grep -F -e '--ip 0.0.0.0'")
    reachable = shell("podman run --detach --publish 127.0.0.1:8233:7233 raftoral dev --ip 0.0.0.0")
    until_success("raftoral variable put color green --address 127.0.0.1:8233")
    shell(f"podman stop {without} {reachable}")


def test_a_mounted_folder_must_belong_to_the_uid_that_the_node_names(project):
    node = f"--network none --volume {HOME}/folder:/data raftoral --address 127.0.0.1:5001 --bootstrap"
    assert "uid 5001" in shell(f"mkdir folder; ! podman run --rm {node} 2>&1")
    name = shell(f"install -d -o 5001 -m 700 folder; podman run --detach {node}")
    until_success(f"podman exec {name} raftoral variable put color green")
    shell(f"podman stop {name}; test -f folder/raftoral-data/*/identity")
