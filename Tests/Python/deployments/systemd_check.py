"""docs/operating/deploying.md as printed, on three machines with systemd: `make release-check PARTS=systemd`."""

import os

import pytest

from deployments.ledger import ledger
from deployments.machines import NODES, on, ssh, start_machines
from deployments.sandbox import HOME, printed, run, shell, until, until_success, wait_for_voters
from support.reference_data import REPOSITORY

ALONE = "[serve]\naddress = 127.0.0.1:6001\nbootstrap-expect = 1\npeers = 127.0.0.1:6001\ndata-dir = {folder}\n"


@pytest.fixture(scope="module")
def installed():
    machines = start_machines()
    shell(f"cp {REPOSITORY}/.build/packages/raftoral_*.deb .")
    steps = "".join(printed("deploying.md", f"{number}.") for number in range(1, 7))
    variables = shell(f"{{\n{steps}\n}} >steps.log\nenv | grep -E '^(RAFTORAL|TEMPORAL)_'")
    os.environ |= dict(line.split("=", 1) for line in variables.splitlines())
    return machines


@pytest.fixture
def machines(installed):
    settle()
    yield installed
    for machine in installed:
        machine.print_journal()


@pytest.fixture
def instance(installed):
    """Starts `raftoral@NAME` on node1, beside the cluster's node. Its value is the outcome of `systemctl start`."""

    def start(name, settings):
        shell(ssh("node1", f"cat >/etc/raftoral/{name}.conf"), stdin=settings)
        return run(ssh("node1", f"systemctl start raftoral@{name}"))

    yield start
    print(on("node1", "systemctl stop 'raftoral@*'; journalctl -n 40 -u 'raftoral@*'"))


def settle():
    for node in NODES:
        until_success(f"curl -fsS -m 10 http://{node}:9090/readyz")
    return wait_for_voters(3)


def load():
    return ledger(",".join(f"{node}:7233" for node in NODES), before=["env", "RAFTORAL_TOKEN_FILE=shop.token"])


def unit_property(node, unit, name):
    return on(node, f"systemctl show --value -p {name} {unit}")


def test_the_page_leads_to_a_secured_cluster_with_backups(machines):
    assert f"https://node1:5001/#token={(HOME / 'admin.token').read_text()}" in (HOME / "steps.log").read_text()
    assert not list(HOME.glob("node*/root/etc/raftoral/admin.token"))
    assert len(on("node3", "ls /var/backups/raftoral").split()) == 1
    shell("openssl verify -x509_strict -purpose sslserver -CAfile ca.pem node2.pem")
    as_worker = "unset RAFTORAL_ADDRESS RAFTORAL_TLS_CA RAFTORAL_TOKEN_FILE; export TEMPORAL_VERSION_CHECK_DISABLED=1"
    shell(f"{as_worker}; temporal workflow start --type Order --task-queue shop --workflow-id first; raftoral workflow describe first")
    assert run(f"{as_worker}; TEMPORAL_API_KEY= raftoral workflow list").returncode != 0


def test_a_reload_and_a_newer_package_restart_nothing(machines):
    shell("""
        dpkg-deb -R raftoral_*.deb next; sed -i 's/^Version: .*/&+1/' next/DEBIAN/control; dpkg-deb -Znone -b next next.deb
        for node in node1 node2 node3; do scp next.deb $node:/root/; done
    """)
    with load():
        for node in NODES:
            pid = unit_property(node, "raftoral", "MainPID")
            on(node, "systemctl reload raftoral; apt-get install -y /root/next.deb")
            settle()
            assert unit_property(node, "raftoral", "MainPID") == pid
            on(node, "systemctl restart raftoral")
            settle()


def test_the_watchdog_kills_a_frozen_node(machines):
    pid = unit_property("node2", "raftoral", "MainPID")
    with load():
        on("node2", "systemctl kill -s STOP raftoral")
        until("the node is a new process", lambda: unit_property("node2", "raftoral", "MainPID") not in ("0", pid))
        assert "Watchdog timeout" in on("node2", "journalctl -u raftoral")
        settle()


def test_all_machines_crash_and_boot(machines):
    ids = settle()
    with load():
        for machine in machines:
            machine.crash()
        for machine in machines:
            machine.boot()
        assert settle() == ids


def test_a_node_that_loses_its_disk_joins_again(machines):
    ids = settle()
    with load():
        on("node3", "systemctl stop raftoral; rm -r /var/lib/raftoral; systemctl start raftoral")
        new = until("the member is replaced", lambda: (found := settle()) != ids and found)
        assert new == ids | {"node3:5001": max(ids.values()) + 1}


def test_removing_the_package_stops_the_node_and_keeps_its_data(machines):
    ids = settle()
    with load():
        on("node2", "apt-get remove -y raftoral")
        assert run(ssh("node2", "pidof raftoral")).returncode == 1
        on("node2", "apt-get install -y /root/next.deb; systemctl start raftoral")
        assert settle() == ids


def test_the_replicas_are_equal_and_the_weekly_check_runs(machines):
    shell("raftoral cluster verify")
    on("node1", "systemctl start raftoral-verify")


@pytest.mark.parametrize("parent", ["/home", "/var/tmp", "/tmp"])
def test_a_data_directory_outlives_a_restart_wherever_it_is(instance, parent):
    on("node1", f"install -d -o raftoral -m 700 {parent}/alone")
    assert instance("alone", ALONE.format(folder=f"{parent}/alone")).returncode == 0
    until_success(ssh("node1", "raftoral variable put color green --address 127.0.0.1:6001"))
    on("node1", f"systemctl restart raftoral@alone; test -f {parent}/alone/identity")
    assert until_success(ssh("node1", "raftoral variable get color --address 127.0.0.1:6001")) == "green"


def test_the_installed_settings_get_advice_and_no_restart(instance):
    settings = (REPOSITORY / "deploy/raftoral.conf").read_text().replace("/var/lib/raftoral", "/var/lib/raftoral-new")
    assert instance("new", settings.replace(":5001", ":6001").replace(":7233", ":6233")).returncode != 0
    assert [unit_property("node1", "raftoral@new", name) for name in ("ExecMainStatus", "ActiveState")] == ["64", "failed"]
    until_success(ssh("node1", "journalctl -u raftoral@new | grep bootstrap-expect"))


def test_the_journal_knows_warnings_and_has_no_noise(machines):
    def lines(flags):
        return on("node1", f"journalctl -q -o cat _SYSTEMD_UNIT=raftoral.service {flags}").splitlines()

    on("node2", "systemctl stop raftoral")
    on("node3", "systemctl stop raftoral")
    until("the node warns of its lost majority", lambda: lines("-p warning"))
    for node in NODES:
        on(node, "systemctl start raftoral")
    assert len(lines("-p warning")) < len(lines("")) and not [line for line in lines("") if "thread priority" in line]


def test_a_trap_leaves_a_backtrace_in_the_journal(instance):
    assert instance("trap", ALONE.format(folder="/var/lib/raftoral-trap")).returncode == 0
    on("node1", "systemctl kill -s ILL raftoral@trap")
    until_success(ssh("node1", "journalctl -o cat _SYSTEMD_UNIT=raftoral@trap.service | grep -E '0x[0-9a-f]{4,}'"))


def test_a_purge_keeps_data_backups_and_keys_but_no_link(machines):
    on("node3", "systemctl enable raftoral@other raftoral-verify.timer; apt-get purge -y raftoral")
    assert run(ssh("node3", "pidof raftoral")).returncode == 1
    on("node3", "ls /var/lib/raftoral/identity /var/backups/raftoral/*.sqlite /etc/raftoral/node.key")
    assert on("node3", "find /etc/systemd -name 'raftoral*'") == ""
