"""The order service as Swift workers."""

import logging
import signal
import threading

from support.nodes import Program, wait_for


class Fleet:
    """Three workers. As a process manager does, it starts each one again that ends."""

    def __init__(self, services, nodes):
        self.services, self.addresses = services, ",".join(node.address for node in nodes)
        self.release, self.exit_codes, self.is_over = 1, [], threading.Event()
        self.workers = [self.start() for _ in range(3)]
        self.manager = threading.Thread(target=self.manage)
        self.manager.start()

    def start(self):
        # The backtrace of Swift takes seconds.
        command = ["env", "SWIFT_BACKTRACE=enable=no", self.services.program, "--worker", self.addresses, "--release", str(self.release)]
        self.services.started.append(worker := Program(command, self.services.directory))
        return worker

    def manage(self):
        while not self.is_over.wait(0.05):
            for place, worker in enumerate(self.workers):
                if not worker.is_running:
                    self.exit_codes.append(worker.wait())
                    self.workers[place] = self.start()

    def await_all(self):
        wait_for("all workers serve", lambda: all(one.is_running and "takes runs" in one.err.text for one in self.workers))

    def replace(self, worker, how):
        """Returns its exit code."""
        worker.send(how)
        code = worker.wait()
        self.await_all()
        return code

    def take_trap_count(self):
        """Since the last call."""
        codes = [self.exit_codes.pop() for _ in range(len(self.exit_codes))]
        return sum(code not in (0, -signal.SIGKILL) for code in codes)

    def close(self):
        self.is_over.set()
        self.manager.join()
        # pytest shows this after a failure.
        for worker in self.services.started:
            logging.getLogger("worker").warning(worker.err.text[-2000:])
