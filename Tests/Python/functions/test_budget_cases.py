"""What a worker keeps of its runs, in both languages. The functions print a line for each pass, also in replays."""

from functions.sites import Site, needs_raftoral, result


def pass_count(*workers):
    return sum(worker.out.text.count("pass\n") for worker in workers)


@needs_raftoral
def test_steps_on_another_worker_advance_its_copy_also_after_a_reset(processes, address, language):
    with Site(processes, address, language, cache=1000) as site:
        far = f"{site.queue}-far"
        site.worker(queues=[far], only=[site.queue])
        helper = site.worker(queues=[far], only=[far])
        run = site.start("tallied", 30, "far")
        assert result(run) == sum(range(30))
        assert pass_count(helper) <= 30
        site.reset(run, site.events(run, "activity_task_scheduled")[10].workflow_task_completed_event_id)
        (end,) = site.await_events(run, "workflow_execution_completed")
        assert int(end.result.payloads[0].data) == sum(range(30)) and pass_count(helper) <= 60


@needs_raftoral
def test_a_full_worker_goes_on_and_evicts_no_run_at_work(processes, address, language):
    with Site(processes, address, language, cache=1, cache_bytes=1_000) as site:
        worker = site.worker()
        runs = [site.start("laden", "x" * 2_000, "open") for _ in range(6)]
        site.await_effect("open begins", 6)
        assert site.result("tallied", 0, "near") == 0
        site.open_gate("open")
        assert [result(run) for run in runs] == [2_000] * 6
        assert pass_count(worker) < 2 * 6 - 1
