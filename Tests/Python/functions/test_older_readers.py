"""A run of another SDK gets no references. A worker of 0.5.0, which cannot read them, plays that SDK under another name."""

import pytest
import raftoral

from compatibility.release_folders import PREVIOUS_RELEASE
from compatibility.unfinished_runs import unpack_sdk
from functions.pauses import await_pause
from functions.sites import Site, failure, needs_raftoral, result
from support.grpc_proxy import Proxy

pytestmark = needs_raftoral
# Both would go to the store, and the cluster takes only the first.
FITTING, EXCESSIVE = 200_000, 2_200_000
REFUSAL = "began with another SDK"


@pytest.fixture
def new(processes, address, language, tmp_path):
    with Site(processes, address, language, program="large", lease=120, store=tmp_path) as site:
        site.configure({"store": tmp_path})
        site.worker()
        yield site


@pytest.fixture
def old(processes, address, language, tmp_path):
    """Only its client is of today, and has the store."""
    with Site(processes, address, language, program="large", lease=120) as site:
        site.configure({"store": tmp_path})
        yield site


@pytest.mark.parametrize("packages", ["daaa9716"], indirect=True)
def test_values_for_a_run_of_another_sdk_stay_in_its_history_or_are_refused(old, new, packages):
    def rename(call):
        if call.method == "RespondWorkflowTaskCompleted":
            call.request.sdk_metadata.sdk_name = "another"

    early = old.start("listens", signal=("text", "x" * FITTING))
    early.signal("text", "x" * FITTING)
    old.worker(packages=packages, address=old.enter_context(Proxy(old.address, rename)).address)
    assert result(early) == [FITTING, FITTING]

    run = old.start("listens")
    assert run.update("poke", "x" * FITTING) == FITTING
    for send in run.signal, run.update, lambda *signal: old.start("listens", id=run.id, signal=signal):
        with pytest.raises(raftoral.UsageError, match=REFUSAL):
            send("text", "x" * EXCESSIVE)
    assert REFUSAL in await_pause(new, new.start("tells", run.id, EXCESSIVE, True), "UsageError")
    assert REFUSAL in new.stall(new.start("tells", run.id, EXCESSIVE, False)).message
    for is_client in True, False:
        new.result("tells", run.id, FITTING, is_client)
    assert result(run) == [FITTING, FITTING]

    assert [old.result("asks", new.queue, FITTING, fails) for fails in (False, True)] == [FITTING, [FITTING]]
    [started] = old.await_events(old.start("asks", new.queue, EXCESSIVE, False), "child_workflow_execution_started")
    assert REFUSAL in new.stall(new.start("gives", EXCESSIVE, False, id=started.workflow_execution.workflow_id)).message


@pytest.mark.parametrize("packages", ["daaa9716"], indirect=True)
@pytest.mark.parametrize("release", [None, PREVIOUS_RELEASE], ids=["today", "previous"])
def test_a_stored_run_of_0_5_0_gets_references_from_a_client(old, language, packages, release, tmp_path):
    old.configure({"store": tmp_path}, lease=2)
    released, run = old.worker(packages=packages), old.start("listens")
    old.await_events(run, "workflow_task_completed")
    released.end()
    old.worker(packages=release and unpack_sdk(release, language, old.folder / release), store=tmp_path)
    for _ in range(2):
        run.signal("text", "x" * EXCESSIVE)
    assert result(run) == [EXCESSIVE, EXCESSIVE]


def test_newer_runs_get_references_and_are_kept_from_older_workers(new):
    for is_client in True, False:
        run = new.start("listens", signal=("text", "x" * EXCESSIVE))
        assert "raftoral-format-2" in new.events(run, "workflow_execution_started")[0].header.fields
        new.result("tells", run.id, EXCESSIVE, is_client)
        assert result(run) == [EXCESSIVE, EXCESSIVE]
    assert new.result("asks", new.queue, EXCESSIVE, False) == EXCESSIVE
    assert failure(new.start("tells", run.id, EXCESSIVE, False)).type == "NotDelivered"


def test_a_batch_is_kept_from_older_workers_without_a_store_too(processes, address, language):
    with Site(processes, address, language, program="large", lease=120) as site:
        site.worker()
        [batch] = site.await_events(site.start("maps", 1), "start_child_workflow_execution_initiated")
        assert "raftoral-format-4" in batch.header.fields
