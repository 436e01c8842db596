"""Every node reads and lists the objects of all shards."""

from sharding.groups import Groups, answered
from support.object_player import ObjectPlayer


def test_a_list_continues_across_a_halving_and_reads_follow_their_keys(processes):
    groups = Groups(processes, 1, "--no-busy-wait")
    groups.command("namespace", "create", "bank")
    accounts = ObjectPlayer(groups.entry.channel, namespace="bank")
    keys = [f"k/{number:02}" for number in range(16)]
    for key in keys:
        accounts.put(key, key)
    holders = {key: accounts.send(key, "set", 0) for key in keys[::2]}
    first = accounts.ask("ListObjects", page_size=3)
    groups.halve(1, "bank")

    readers = [ObjectPlayer(node.channel, namespace="bank") for node in groups.nodes]
    for reader in readers:
        rest = answered(lambda reader=reader: reader.ask("ListObjects", page_token=first.next_page_token))
        assert [one.key for one in (*first.objects, *rest.objects)] == keys
        for size in (1, 5, 15, 16):
            assert reader.keys(page_size=size) == keys
        assert reader.keys(only_busy=True, page_size=3) == list(holders)
        assert [reader.read(key) for key in keys] == keys
        assert {key: reader.ask("DescribeObject", key=key).holder.workflow_id for key in holders} == holders

    for key in keys[1::2]:
        readers[1].ask("DeleteObject", key=key, version=accounts.ask("ReadObject", key=key).version)
    assert accounts.keys() == list(holders)
    code, _, err = groups.run("limit", "set", 1, "--type", "Account", "--namespace", "bank")
    assert code == 1 and "class of objects" in err
