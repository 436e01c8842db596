"""A server on loopback that nodes call. The test answers each request when it chooses."""

import contextlib
import http.server
import json
import queue
import ssl
import threading
import urllib.parse

from support.nodes import PATIENCE


class Request:
    def __init__(self, handler):
        self.path, _, query = handler.path.partition("?")
        self.query = dict(urllib.parse.parse_qsl(query))
        self.headers, self.body = handler.headers, handler.rfile.read(int(handler.headers["content-length"]))
        self.answers = queue.Queue()

    @property
    def json(self):
        return json.loads(self.body)

    @property
    def callback_headers(self):
        prefix = "nexus-callback-"
        return {name.removeprefix(prefix): value for name, value in self.headers.items() if name.startswith(prefix)}

    def answer(self, status, body=b"", **headers):
        """A body of bytes goes as it is. Underscores in the names of headers are hyphens."""
        if not isinstance(body, bytes):
            body, headers = json.dumps(body).encode(), {"content_type": "application/json"} | headers
        self.answers.put((status, body, headers))
        return self


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        request = Request(self)
        self.server.seen.append(request)
        self.server.waiting.put(request)
        status, body, headers = request.answers.get(timeout=PATIENCE)
        # The node may have gone, or may read only a part.
        with contextlib.suppress(OSError):
            self.send_response(status)
            for name, value in (headers | {"content_length": len(body)}).items():
                self.send_header(name.replace("_", "-"), value)
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *_):
        pass


class URLServer(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, certificates=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.seen, self.waiting = [], queue.Queue()
        self.url = f"{'https' if certificates else 'http'}://127.0.0.1:{self.server_port}"
        if certificates:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificates / "node.pem", certificates / "node.key")
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def handle_error(self, *_):
        """Killed nodes reset their connections."""

    def next(self):
        return self.waiting.get(timeout=PATIENCE)

    def __exit__(self, *_):
        for request in self.seen:
            request.answer(503)
        self.shutdown()
        self.server_close()
