"""A relay on the loopback interface whose connections share one rate toward the server."""

import contextlib
import socket
import threading
import time


class SlowUplink(contextlib.AbstractContextManager):
    def __init__(self, target, bytes_per_second, delay_seconds=0):
        self.target, self.rate, self.delay = target.rsplit(":", 1), bytes_per_second, delay_seconds
        self.lock, self.free_at = threading.Lock(), 0
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16_384)
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.relay, args=self.listener.accept()[:1], daemon=True).start()

    def relay(self, near):
        with near, socket.create_connection(self.target) as far:
            (answers := threading.Thread(target=self.copy, args=(far, near, 1 << 20, lambda _: self.delay), daemon=True)).start()
            self.copy(near, far, 16_384, self.wait_of)
            answers.join()

    def wait_of(self, data):
        with self.lock:
            now = time.monotonic()
            self.free_at = max(self.free_at, now) + len(data) / self.rate
            return self.free_at - now

    @staticmethod
    def copy(source, sink, byte_count, wait_of):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(byte_count):
                time.sleep(wait_of(data))
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def __exit__(self, *_):
        with contextlib.suppress(OSError), self.listener:
            self.listener.shutdown(socket.SHUT_RDWR)
