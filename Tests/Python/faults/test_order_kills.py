"""An order service in Swift, whose nodes die by kill -9 all the time: every order ends, each is charged once, and refunded exactly
when it does not come to its end.

`make stress NAME=kills-orders` does 10,000 orders and 100 kills.
"""

import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from faults.order_clients import Shop, audit, kinds_of
from support import run_options

ORDERS = run_options.size(200, full=10_000)
KILLS = run_options.size(5, full=100)


def kill_nodes(services, nodes, chance, report):
    for number in range(KILLS):
        time.sleep(chance.uniform(0.2, 1.5))
        place = chance.randrange(len(nodes))
        port = nodes[place].port
        nodes[place].process.kill()
        nodes[place].wait()
        time.sleep(chance.uniform(0, 1))
        nodes[place] = services.node(port=port).wait_until_running()
        report(number + 1)


def test_orders_are_charged_once(services, tmp_path, capfd):
    nodes = services.cluster(3)
    (tmp_path / "world").touch()
    shop = Shop(nodes, (tmp_path / "world").open())
    ended, died = [], [0]

    def report(kills):
        died[0] = kills
        if kills % 10 == 0:
            with capfd.disabled():
                print(f"{kills} kills, {len(ended)} of {ORDERS} orders have ended", flush=True)

    killer = threading.Thread(target=kill_nodes, args=(services, nodes, random.Random(1), report))
    killer.start()
    kinds = kinds_of(range(ORDERS))

    def one(name):
        # As many orders between any two kills.
        while died[0] < len(ended) * KILLS // ORDERS:
            time.sleep(0.02)
        result = shop.order(name, kinds[name])
        ended.append(name)
        return name, result

    try:
        with ThreadPoolExecutor(60) as pool:
            results = dict(pool.map(one, kinds))
    finally:
        killer.join()

    audit(tmp_path / "world", kinds, results)
