"""Imports, exports and cold storage of a namespace that moves meanwhile."""

from groups import Groups
from temporal_player import Player
from test_cold_storage import EXPORT, FINISH, count, lines, wait_until_exported
from test_import_service import HELD, Importer, made_run


def test_an_import_and_an_export_continue_in_the_next_group(processes):
    groups = Groups(processes)
    importer = Importer(groups.entry)
    scope = ("--namespace", importer.namespace)
    assert importer.outcomes("ImportRuns", made_run("early")) == [HELD]
    second = groups.split(1, importer.namespace)
    assert importer.outcomes("ImportRuns", made_run("late")) == [HELD]
    importer.enter("RELEASING", "RELEASED", "DONE")
    assert importer.call("GetImport").released_count == 2

    groups.command("export", *scope, "--move", "--out", "moved")
    groups.split(second, importer.namespace)
    groups.command("import", "--from", "moved", "--namespace", "copy", "--yes")
    groups.command("export", *scope, "--finish", "moved", "--yes")
    assert (count(importer.player()), count(Player(groups.entry.channel, "", "copy"))) == (0, 2)


def test_cold_storage_has_the_runs_from_before_and_after_a_move(processes):
    cold = processes.directory / "cold"
    groups = Groups(processes, 1, "--min-retention", "1s", "--cold-storage", cold)
    spares, players = groups.spares(1), [Player(groups.entry.channel, name) for name in ("before", "during", "later")]
    groups.command(*EXPORT)
    players[0].run(FINISH)
    wait_until_exported(players[0])
    players[1].run(FINISH)
    groups.split(1, "default", nodes=spares)
    players[2].run(FINISH)
    wait_until_exported(players[0])
    assert all(player.history().archived for player in players)
    assert sorted(line["workflowId"] for line in lines(cold)) == [player.name for player in players]


def test_cold_storage_has_each_run_of_a_halved_namespace_once(processes):
    cold = processes.directory / "cold"
    groups = Groups(processes, 1, "--min-retention", "1s", "--cold-storage", cold)
    players = [Player(groups.entry.channel, f"w{number}") for number in range(10)]
    for player in players:
        player.run(FINISH)
    groups.halve(1, "default")
    groups.command(*EXPORT)
    wait_until_exported(players[0])
    assert all(player.history().archived for player in players)
    assert sorted(line["workflowId"] for line in lines(cold)) == [player.name for player in players]


def test_all_shards_are_exported_and_none_takes_an_import(processes):
    groups = Groups(processes)
    for number in range(10):
        Player(groups.entry.channel, f"w{number}").start()

    def held(cluster):
        return Player(cluster.entry.channel, "").call("CountWorkflowExecutions", query="WaitReason = 'Held'").count

    groups.command("export", "--move", "--out", "moved")
    groups.halve(1, "default")
    assert held(groups) == 10
    groups.command("export", "--undo", "--yes")
    assert held(groups) == 0
    for words in (("export", "--move", "--out", "refused"), ("import", "--from", "moved", "--yes")):
        code, _, err = processes.run(*words, "--address", groups.entry.address)
        assert code != 0 and "is spread over several groups" in " ".join(err.split()), err

    groups.command("export", "--out", "files")
    groups.command("backup", "--out", "backup")
    for source in ("files", "backup"):
        other = Groups(processes)
        other.command("import", "--from", source, "--yes")
        assert held(other) == 10
    other.halve(1, "default")
    other.command("import", "--held", "release", "--yes")
    assert held(other) == 0
