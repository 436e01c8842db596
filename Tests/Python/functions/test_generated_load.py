"""A worker takes only what it can begin: under random bursts, pool sizes, slow links and SIGTERM, each body runs once.

Some jobs occupy the pool for longer than the timeout of the others, whose bodies take no time. So only a wait can use that up.
"""

import collections
import concurrent.futures
import itertools
import random
import signal
import time

import raftoral

from functions.sites import IS_LONG, STEP_CALLS, Site, interpreter, needs_raftoral, result
from functions.slow_uplink import SlowUplink
from support.nodes import PATIENCE

pytestmark = needs_raftoral
SEEDS = range(100 if IS_LONG else 2)
TIMEOUT_SECONDS = 3
SLOW_BYTES_PER_SECOND = 250_000


def burst(chance, names, queues):
    """The stages of some runs."""

    def job():
        kind = {"gate": "free"} if chance.random() < 0.3 else {"timeout": TIMEOUT_SECONDS}
        queue = {"queue": chance.choice(queues)} if queues and chance.random() < 0.4 else {}
        return {"name": next(names), "thread": chance.random() < 0.7, "attempts": chance.choice([1, 1, 3]), **kind, **queue}

    return [[[job() for _ in range(chance.randint(1, 8))] for _ in range(chance.randint(1, 2))] for _ in range(chance.randint(1, 5))]


def outcome(run):
    try:
        return result(run)
    except raftoral.RunFailed as error:
        return str(error)


def check_pool(entries, size):
    assert max(itertools.accumulate(1 if one["what"] == "begins" else -1 for one in entries), default=0) <= size


def play(site, seed, packages=None):
    chance, names = random.Random(seed), (f"job-{number}" for number in itertools.count())
    queues, is_slow = [f"{site.queue}-{number}" for number in range(chance.randint(0, 2))], seed % 2
    link = site.enter_context(SlowUplink(site.address, SLOW_BYTES_PER_SECOND if is_slow else 1e9, chance.choice([0, 0.005, 0.03])))
    pools, runs = {}, []

    def serve():
        pool = {"slots": chance.choice([1, 2, 5, 1000]), "threads": chance.choice([1, 2, 4, 100])}
        drawn = {"cache": chance.choice([0, 1000, 1000]), "step_calls": chance.choice(STEP_CALLS)}
        worker = site.worker(packages=packages, address=link.address, queues=queues, **drawn, **pool)
        pools[worker.process.pid] = pool
        return worker

    def start(plans):
        runs.extend((site.start("stages", *stages), stages) for stages in plans)

    start(burst(chance, names, queues))
    old = serve()
    if is_slow:
        start([[[{"name": next(names), "timeout": TIMEOUT_SECONDS, "size": SLOW_BYTES_PER_SECOND * (TIMEOUT_SECONDS + 1)}]]])
    start(burst(chance, names, queues))
    site.await_effect("begins")
    time.sleep(TIMEOUT_SECONDS + 0.3)
    events = [serve, lambda: old.send(signal.SIGTERM), lambda: site.open_gate("free"), lambda: start(burst(chance, names, queues))]
    for event in chance.sample(events, len(events)):
        if worker := event():
            site.callback(worker.end)
        time.sleep(chance.choice([0, 0.02, 0.2]))

    for run, stages in runs:
        assert outcome(run) == [[job.get("size", 0) for job in jobs] for jobs in stages]
        begun = collections.Counter((one["name"], one["attempt"]) for one in site.ledger(run) if one["what"] == "begins")
        assert begun == {(job["name"], 1): 1 for jobs in stages for job in jobs}
    assert old.wait() == 0
    for pid, pool in pools.items():
        check_pool(entries := [one for one in site.ledger() if one["pid"] == pid], pool["slots"])
        check_pool([one for one in entries if one.get("thread")], pool["threads"])
    return site.effects().count("begins")


def test_without_a_crash_each_body_runs_once(processes, address, language):
    def attempt(seed):
        with Site(processes, address, language, program="jobs", lease=60, grace=PATIENCE) as site:
            try:
                return play(site, seed)
            except AssertionError as error:
                error.add_note(f"with the seed {seed}")
                raise

    # It builds the SDK, which the threads must not do at once.
    interpreter(language)
    with concurrent.futures.ThreadPoolExecutor(5) as threads:
        print(f"{sum(threads.map(attempt, SEEDS))} bodies in {len(SEEDS)} scenarios")
