"""Checks that all replicas have applied the same entries."""

import collections

from support.nodes import wait_for


def check_digests(nodes):
    def applied():
        groups = collections.defaultdict(dict)
        for node in nodes:
            for group in node.status().groups:
                groups[group.group_id][node.address] = (group.applied_index, group.applied_digest)
        same = all(len(seen) == len(nodes) and len({index for index, _ in seen.values()}) == 1 for seen in groups.values())
        return groups if same and len(groups) == 2 else None

    for group, seen in wait_for("all nodes have applied the same entries", applied).items():
        assert len(set(seen.values())) == 1, (group, seen)
