"""Conformance cases: the ids of removed runs, of children and calls behind a codec, and of a map's items."""

import json
import signal

import pytest
import raftoral

from functions.callers import caller, callers  # noqa: F401
from functions.sealing import Salted
from functions.sites import Site, failure, needs_raftoral, result
from support.nodes import wait_for

# ruff: noqa: F811
pytestmark = needs_raftoral
TAKEN = "stays taken"


@pytest.fixture
def site(processes, address, language):
    with Site(processes, address, language, program="ids") as opened:
        yield opened


def test_the_id_of_a_deleted_run_stays_taken_until_a_start_reuses_it(site, caller):
    site.worker()
    name = site.queue
    first = result(site.start("keyed", 1, id=name))
    site.command("workflow", "delete", name)
    for options in {}, {"signal": ["go", 1]}:
        refusal = caller(site.address, "start", name, arguments=[1], options=options)
        assert refusal.startswith(f"IdInUse {name}: ") and TAKEN in refusal
    for options in {}, {"join": True}:
        refusal = site.result("asks", "child", {"id": name} | options, 1)
        assert refusal.startswith("NotStarted: ") and "removed" in refusal
    assert result(site.start("keyed", 1, id=name, reuse=True)) != first


def test_only_a_run_that_has_not_completed_keeps_its_id_after_its_expiry_and_a_restart(processes):
    flags = "--bootstrap", "--data-dir", "data", "--min-retention", "1s"
    node = processes.node(*flags).wait_until_running()
    with Site(processes, node.address, "python", program="ids") as site:
        site.worker()
        first = result(site.start("keyed", 1, id="completed"))
        failure(site.start("keyed", "fail", id="failed"))
        site.command("namespace", "update", "default", "--retention", "1s")
        wait_for("both runs expire", lambda: site.command("workflow", "count").split()[0] == "0")
        site.command("namespace", "update", "default", "--retention", "1h")
        node.send(signal.SIGTERM)
        assert node.wait() == 0
        processes.node(*flags, "--address", node.address).wait_until_running()
        with pytest.raises(raftoral.IdInUse, match=TAKEN):
            site.start("keyed", "fail", id="failed")
        assert result(site.start("keyed", 1, id="completed")) == first


def test_a_function_compares_what_a_codec_hides_from_the_node(site):
    site.configure({"codec": Salted()}, salted=True)
    site.worker()
    for kind, options in ("call", {"id": "pay"}), ("child", {"id": site.queue, "join": True}):
        first = site.result("asks", kind, options, {"customer": "ada", "cents": 5})
        assert not str(first).startswith("NotStarted")
        assert site.result("asks", kind, options, {"cents": 5, "customer": "ada"}) == first
        assert site.result("asks", kind, options, {"customer": "ada", "cents": 7}).startswith("NotStarted: ")
    # No answer can carry this input, so nobody can tell that the second call is the same.
    large = [site.result("asks", "call", {"id": "large"}, "x" * 70_000) for _ in range(2)]
    assert large[0] == 2 and large[1].startswith("NotStarted: ")


def test_the_keys_of_items_with_ids_outlast_their_values_and_no_two_share_an_id(site):
    def offer(*items):
        (site.folder / "items").write_text(json.dumps(items))

    site.worker()
    offer({"number": 1}, {"number": 2})
    keys = result(run := site.start("maps"))
    offer({"number": 3}, {"number": 2, "note": ""}, {"number": 1, "note": ""})
    site.reset(run)
    added, *former = result(site.client.handle(site.function("maps"), run.id))
    assert former == keys[::-1] and len({added, *keys}) == 3
    offer({"number": 1}, {"number": 1, "note": ""})
    assert "two items of keyed have the id '1'" in site.stall(site.start("maps")).message


def test_a_negative_delay_means_now(site):
    site.worker()
    assert len(site.result("asks", "child", {"delay": -3_600}, 1)) == len(result(site.start("keyed", 1, delay=-3_600))) == 36
