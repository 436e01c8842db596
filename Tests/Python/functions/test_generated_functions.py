"""Random functions on three shards, while workers and nodes are killed and frozen. A ledger of their effects judges them.

The contract's suite judges steps, sagas, races, children, cancellations and timeouts. This variant adds what only the SDKs have, or the
suite lacks: maps, limits, large values, lists, unawaited branches and shards. `--seed` chooses programs and faults.
"""

import asyncio
import collections
import itertools
import random
import signal
import time

import pytest
import raftoral

from functions.generated_programs import Generator, Judge, signals
from functions.sites import IS_LONG, STEP_CALLS, Site, needs_raftoral
from sharding.groups import Groups
from support import run_options
from support.nodes import PATIENCE, wait_for

COUNT, SEED, LEASE = 2_000 if IS_LONG else 100, run_options.SEED or 0, 3


async def run_all(site, programs, harm):
    generated, room = site.app.remote("generated", queue=site.queue), asyncio.Semaphore(COUNT // 8 + 40)

    async def run(name):
        drawn = random.Random(name)
        async with room, asyncio.timeout(4 * PATIENCE):
            limit = {"timeout": 0.2 + 3 * drawn.random()} if drawn.random() < 0.15 else {}
            started = await generated.options(id=name, **limit).start(programs[name])
            messages = signals(programs[name]) + [None] * (drawn.random() < 0.2)
            for message in drawn.sample(messages, len(messages)):
                await asyncio.sleep(drawn.random() / 2)
                try:
                    await (started.signal(message, message) if message else started.cancel())
                except raftoral.CallError as error:
                    assert error.code == "NOT_FOUND"
            try:
                return await started.result()
            except raftoral.RunFailed as error:
                assert error.type == "Cancelled" and None in messages or error.type == "TimedOut" and limit, name
                return "cancelled"

    async def run_or_explain(name):
        try:
            return await run(name)
        except TimeoutError:
            views = [site.processes.run(*words, "-n", "shop", "-a", site.address)[1] for words in (["status"], ["workflow", "describe", name])]
            raise AssertionError("\n".join([f"{name} has not ended", *views])) from None

    async with site.app.connect(site.address, namespace="shop", timeout=PATIENCE):
        results, faults = asyncio.gather(*map(run_or_explain, programs)), collections.Counter()
        for fault in itertools.islice(itertools.cycle(["kill worker", "kill node", "freeze worker", "freeze node"]), COUNT // 25):
            if not (await asyncio.wait([results], timeout=1))[0]:
                await asyncio.to_thread(harm, fault)
                faults[fault] += 1
        print(dict(faults))
        return dict(zip(programs, await results, strict=True))


@needs_raftoral
@pytest.mark.long
@pytest.mark.variant
def test_generated_functions_end_rightly_under_faults(processes, language):
    groups, drawn = Groups(processes, 3 if IS_LONG else 1), random.Random(SEED)
    groups.spread("shop", 3)
    programs = {f"run-{SEED}-{number}": Generator(drawn, has_new_calls=True).program() for number in range(COUNT)}
    with Site(processes, ",".join(node.address for node in groups.nodes), language, namespace="shop", lease=LEASE) as site:
        (store := site.folder / "store").mkdir()
        site.options |= {"store": store, "limits": True}
        workers = [site.worker(cache=cache) for cache in (1000, 0)]

        def harm(fault):
            victim = drawn.choice(groups.nodes if "node" in fault else [one for one in workers if one.is_running])
            if "freeze" in fault:
                victim.send(signal.SIGSTOP)
                time.sleep(LEASE + 1)
                victim.send(signal.SIGCONT)
            elif "node" in fault:
                groups.restart(victim)
            else:
                victim.end()
                workers.append(site.worker(cache=drawn.choice([1000, 1000, 10]), step_calls=drawn.choice(STEP_CALLS)))

        results = asyncio.run(run_all(site, programs, harm))
        running = ["workflow", "list", "-n", "shop", "--query", "ExecutionStatus = 'Running'"]
        wait_for("the children of lost races end", lambda: "run-" not in site.command(*running))
        entries = collections.defaultdict(list)
        for entry in site.ledger():
            entries[entry["id"].split("/")[0]].append(entry)
        listed = list(site.client.list(site.app.remote("generated", queue=site.queue)))
        assert programs.keys() <= {run.id for run in listed}
        for name, program in programs.items():
            (judge := Judge(program, entries[name])).check_effects()
            for run in listed:
                if run.id.split("/")[0] == name:
                    judge.check_listed(run, entries[name])
            assert results[name] == "cancelled" or results[name] == judge.expected(program), name
        assert any(store.iterdir())
        assert sum(one.is_running for one in workers) == 2 and not any("TMPRL1100" in one.err.text for one in workers)
        print(f"{COUNT} runs, {list(results.values()).count('cancelled')} cancelled, {len(site.ledger())} attempts")
