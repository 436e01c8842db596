"""Finds lines in the log of a node that logs in JSON."""

import json

from support.nodes import wait_for


def lines(node, message, **fields):
    found = [json.loads(line) for line in node.err.text.split("\n")[:-1]]
    return [line for line in found if line["message"] == message and fields.items() <= line.items()]


def logged(node, message, **fields):
    wait_for(f"'{message}' with {fields} in the log", lambda: lines(node, message, **fields))
