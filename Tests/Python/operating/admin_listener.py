"""Starts a node with an admin listener, and reads its probes and metrics."""

import http.client
import re

from support.nodes import wait_for

PATIENCE = 90


def admin_node(processes, *flags):
    node = processes.node("--admin-address", "127.0.0.1:0", *flags)

    def address():
        found = re.search(r"Admin server listening on http://127.0.0.1:(\d+)", node.out.text)
        assert found or node.is_running, node.err.text
        return found and int(found[1])

    node.admin_port = wait_for("the admin server listens", address, PATIENCE)
    return node


def ask(node, path, method="GET", body=None):
    connection = http.client.HTTPConnection("127.0.0.1", node.admin_port, timeout=PATIENCE)
    try:
        connection.request(method, path, body=body)
        response = connection.getresponse()
        return response.status, response.getheader("Content-Type"), response.read().decode()
    finally:
        connection.close()


def wait_until_ready(node):
    wait_for("the node is ready", lambda: ask(node, "/readyz")[0] == 200, PATIENCE)


def samples(text):
    """Names with labels, and their values."""
    return {line.rsplit(" ", 1)[0]: float(line.rsplit(" ", 1)[1]) for line in text.splitlines() if line[0] != "#"}
