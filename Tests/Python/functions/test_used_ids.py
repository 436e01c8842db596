"""Conformance cases: the ids of a map's items, and a delay that has passed."""

import json

import pytest

from functions.sites import Site, needs_raftoral, result

pytestmark = needs_raftoral


@pytest.fixture
def site(processes, address, language):
    with Site(processes, address, language, program="ids") as opened:
        yield opened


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
