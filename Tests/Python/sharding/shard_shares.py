"""How the groups share a spread namespace, and workflow ids to fill its shards."""

import json

IDS = [f"run-{number:02}" for number in range(16)]


def shards(groups, namespace):
    """The first hash and the share of each group."""
    listed = json.loads(groups.command("group", "list", "-o", "json"))["groups"]
    return {each["groupID"]: (int(s["firstHash"], 16) / 2**64, s["fraction"]) for each in listed for s in each["shards"] if s["namespace"] == namespace}
