"""`make bench NAME=disasters`: the pause of a planned switch, and an extract from a distant bucket. No time decides the result."""

import subprocess
import threading
import time

from backups.bucket_node import ARCHIVE, start, wait_for_uploads
from backups.manual_site import Site
from backups.memory_bucket import MemoryBucket
from backups.object_stores import with_variables


def test_pause_of_a_planned_switch(processes, monkeypatch):
    """The longest time that a client needs for a signal and for the query that shows it."""
    site, times, is_over = Site(processes, monkeypatch.setenv, "archive-lag-max = 10m"), [], threading.Event()
    site.payments.start(names := [f"order-{number}" for number in range(200)])
    site.follow("A standby")

    def use():
        while not is_over.wait(0.05):
            began = time.monotonic()
            site.payments.add(names[:8], str(len(times)))
            times.append(time.monotonic() - began)

    (user := threading.Thread(target=use, daemon=True)).start()
    time.sleep(2)
    site.send_clients_to("spare1")
    began = time.monotonic()
    site.follow("A planned switch, and back")
    command = time.monotonic() - began
    time.sleep(2)
    is_over.set()
    user.join()
    site.payments.finish(names)
    site.payments.close()
    print(f"\nplanned switch: the command took {command:.1f} s, and a client waited {max(times):.1f} s (target: under 5 s)")
    assert site.payments.ledger == dict.fromkeys(names, 1)


def test_extract_of_small_objects(processes):
    with MemoryBucket() as bucket:
        node = start(processes, bucket.variables, "--archive-lag-max", "4s")
        while (count := len(bucket.names("/log/"))) < 600:
            wait_for_uploads(processes, node, bucket)
        node.end()
        bucket.delay, began = 0.1, time.monotonic()
        flags = (*ARCHIVE, "--memory", "256MiB", "--out", processes.directory / "backup")
        subprocess.run([*with_variables(bucket.variables), processes.program, "archive", "extract", *flags], check=True, timeout=600)
        print(f"\nextract: {count / (time.monotonic() - began):.0f} of {count} objects a second (target: 100)")
