"""Examples/Python: an ordinary Temporal worker and a client of it."""

import re
import sqlite3
import sys

from support.namespaces import SLOW_PROXY
from support.nodes import PATIENCE, Program, free_port, leader_and_followers, wait_for
from support.reference_data import REPOSITORY

PRINTED = (
    r"started order-\S+\n"
    r"nobody approved it in time: the workflow sent a reminder\n"
    r"approved it\n"
    r"12 chairs: approved by Ada, 1188\.00 paid\n"
)


def launch(processes, name, address, prefix=()):
    """One of the two programs, with the settings of its SDK in the environment."""
    settings = [f"TEMPORAL_ADDRESS={address}", "TEMPORAL_CONFIG_FILE=/dev/null"]
    script = REPOSITORY / "Examples/Python" / name
    program = Program(
        [*prefix, "env", "--unset=PYTHONDONTWRITEBYTECODE", *settings, sys.executable, script], processes.directory
    )
    processes.started.append(program)
    return program


def start_worker(processes, address, prefix=()):
    worker = launch(processes, "worker.py", address, prefix)
    wait_for("the worker polls", lambda: "waiting for tasks" in worker.out.text or not worker.is_running)
    assert worker.is_running, worker.err.text


def expect_result(processes, starter):
    assert starter.wait() == 0, starter.err.text
    assert re.fullmatch(PRINTED, starter.out.text)
    payments = sqlite3.connect(processes.directory / "payments.sqlite")
    assert payments.execute("SELECT cents FROM payments").fetchall() == [(118_800,)]
    payments.close()


def test_one_node(processes):
    node = processes.node("--bootstrap").wait_until_running()
    start_worker(processes, node.address)
    expect_result(processes, launch(processes, "starter.py", node.address))


def name_for(processes, nodes):
    """A name with an address for each node, the command that lets a program know it, and what listens there for each node.
    Needs root."""
    port, proxies = free_port(), {}
    hosts = processes.directory / "hosts"
    hosts.write_text("".join(f"127.0.0.{number} cluster\n" for number in range(2, 2 + len(nodes))))
    for number, node in enumerate(nodes, start=2):
        words = [f"127.0.0.{number}", port, "127.0.0.1", node.port, 0]
        proxy = Program([sys.executable, SLOW_PROXY, *map(str, words)], processes.directory)
        processes.started.append(proxy)
        proxies[node] = proxy
        wait_for("the proxy listens", lambda proxy=proxy: "ready" in proxy.out.text)
    mount = 'mount --bind "$0" /etc/hosts && exec "$@"'
    return f"cluster:{port}", ["unshare", "--mount", "sh", "-c", mount, hosts], proxies


def test_leader_is_lost(processes):
    nodes = processes.cluster(3)
    address, prefix, proxies = name_for(processes, nodes)
    start_worker(processes, address, prefix)
    starter = launch(processes, "starter.py", address, prefix)
    wait_for("the order is started", lambda: "started" in starter.out.text, PATIENCE)
    leader, _ = leader_and_followers(nodes)
    leader.process.kill()
    proxies[leader].process.kill()
    expect_result(processes, starter)


def test_the_program_of_the_readme_prints_what_its_session_shows(processes):
    node = processes.node("--bootstrap").wait_until_running()
    hello = launch(processes, "hello.py", node.address)
    assert hello.wait() == 0, hello.err.text
    session = re.search(r"hello\.py &\n(.*)\n\$ kill .*\n✓ .*\n(.*)\n", (REPOSITORY / "README.md").read_text())
    assert hello.out.text.splitlines() == list(session.groups())


def test_recipes(processes):
    """The workflows of docs/temporal/python.md."""
    node = processes.node("--bootstrap").wait_until_running()
    recipes = launch(processes, "recipes.py", node.address)
    assert recipes.wait() == 0, recipes.err.text
    assert recipes.out.text == (
        "three items cost 2745\nNoTrip: the trip is cancelled\n1229 primes below 10,000\n"
    )


def test_workflows_are_found_on_two_servers(processes):
    """The program of docs/temporal/moving.md, while one order is on the old server and one on the new cluster."""
    old = processes.node("--bootstrap", "--data-dir", "old").wait_until_running()
    new = processes.node("--bootstrap", "--data-dir", "new").wait_until_running()
    for node in (old, new):
        start_worker(processes, node.address)
        starter = launch(processes, "starter.py", node.address)
        wait_for("the order has ended", lambda starter=starter: not starter.is_running)
        order = re.match(r"started (\S+)\n", starter.out.text)[1]
        addresses = ["env", f"OLD_ADDRESS={old.address}", f"NEW_ADDRESS={new.address}"]
        program = Program([*addresses, sys.executable, REPOSITORY / "Examples/Python/two_servers.py", order], processes.directory)
        processes.started.append(program)
        assert program.wait() == 0, program.err.text
        assert program.out.text == "12 chairs: approved by Ada, 1188.00 paid\n"
