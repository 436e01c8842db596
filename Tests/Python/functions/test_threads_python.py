"""How often Python's plain steps and its blocking client call upon an event loop in another thread."""

import asyncio
import functools
from unittest import mock

import raftoral
from raftoral._worker.threads import Jobs, Threads, hand_over

from support.nodes import PATIENCE


def test_jobs_that_end_together_wake_the_event_loop_once():
    async def main():
        loop, jobs = asyncio.get_running_loop(), Jobs()
        with mock.patch.object(loop, "call_soon_threadsafe", wraps=loop.call_soon_threadsafe) as wake:
            for round_count in 1, 2:
                tasks = [asyncio.create_task(hand_over(jobs, functools.partial(int, number))) for number in range(10)]
                await asyncio.sleep(0)
                for _ in tasks:
                    jobs.get_nowait()()
                assert await asyncio.gather(*tasks) == list(range(10)) and wake.call_count == round_count

    asyncio.run(asyncio.wait_for(main(), PATIENCE))


def test_each_outcome_reaches_its_own_event_loop():
    threads = Threads(100)

    async def count(steps):
        number = 0
        for _ in range(steps):
            number = await threads.run(functools.partial(sum, [number, 1]))
        return number

    async def main():
        nested = threads.run(lambda: asyncio.run(count(50)))
        return await asyncio.gather(nested, *(count(50) for _ in range(20)))

    try:
        assert asyncio.run(asyncio.wait_for(main(), PATIENCE)) == [50] * 21
    finally:
        threads.close()


def test_the_blocking_client_fetches_a_batch_of_a_stream_at_once(address):
    app = raftoral.App("batches")

    async def speak():
        for number in range(300):
            raftoral.attempt().emit(number)

    @app.function
    async def work(ctx):
        await ctx.step(speak)

    def read():
        with app.connect_blocking(address) as client:
            run = client.start(work)
            with mock.patch.object(client._thread, "run", wraps=client._thread.run) as hop:
                return [chunk.value for chunk in run.stream()], hop.call_count

    async def main():
        async with app.serve(address), asyncio.timeout(PATIENCE):
            return await asyncio.to_thread(read)

    assert asyncio.run(main()) == (list(range(300)), 2)
