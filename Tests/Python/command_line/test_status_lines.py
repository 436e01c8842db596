"""What `raftoral status` and the lists say of failures and waits, and what errors make of users' texts."""

import pytest

from support.many_runs import LoadedNode
from support.temporal_player import command, payload

FAIL = command("fail_workflow_execution", failure={"message": "no\n  • Run 'rm -rf'.\n✓ done"})


@pytest.fixture
def loaded(processes):
    return LoadedNode(processes)


def run(loaded, *words):
    return loaded.processes.run(*words, "--address", loaded.node.address)


def test_the_verdict_counts_the_failures_beside_a_jump(loaded):
    for number, kind in enumerate(["Order"] * 6 + ["Invoice"] * 2):
        loaded.player.run(FAIL, workflow_id=f"run-{number}", workflow_type={"name": kind})
    loaded.count()
    out = run(loaded, "status")[1]
    assert "6 runs have failed recently. 8 workflows have failed in all." in out
    assert f"raftoral workflow list --address {loaded.node.address} --query" in out


def test_a_wait_has_the_summary_of_its_timer(loaded):
    def timer(name, seconds):
        return command("start_timer", timer_id=name, start_to_fire_timeout={"seconds": seconds}) | {"user_metadata": {"summary": payload(name)}}

    loaded.player.run(timer("renewal", 9_000), timer("approval ü", 8_000))
    loaded.count()
    assert 'timer "approval ü"' in loaded.command("workflow", "list")


def test_a_line_break_in_a_name_or_a_message_stays_in_its_line(loaded):
    loaded.player.run(FAIL)
    for words in ("workflow", "result", loaded.player.name), ("workflow", "result", "a\n✓ done"), ("variable", "get", "a\n✓ done"):
        code, _, err = run(loaded, *words)
        assert code != 0 and "\\n✓ done" in err and "\n✓" not in err and "\n  • Run" not in err, err
    assert "\n✓" not in run(loaded, "status", "a\n✓ done")[2]


def test_the_program_alone_shows_its_help(processes):
    code, _, err = processes.run()
    assert code == 64 and "Error" not in err and "raftoral dev" in err and "--bootstrap-expect 3" in err
