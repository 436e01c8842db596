"""A codec server for the web UI. Its cipher reverses the bytes."""

import http.server
import threading

from google.protobuf import json_format
from temporalio.api.common.v1 import Payload, Payloads


def seal(payload, key=b"known"):
    return Payload(metadata={"encoding": b"binary/encrypted", "key": key}, data=payload.SerializeToString()[::-1])


def unseal(payload):
    return Payload.FromString(payload.data[::-1])


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, status, body=""):
        self.send_response(status)
        if self.server.fault != "no CORS":
            self.send_header("Access-Control-Allow-Origin", self.headers["Origin"])
            self.send_header("Access-Control-Allow-Headers", "content-type, x-namespace, authorization")
            self.send_header("Access-Control-Allow-Credentials", "true")
        if status == 307:
            self.send_header("Location", f"{self.path}/moved")
        self.end_headers()
        self.wfile.write(body.encode())

    def do_OPTIONS(self):
        self.answer(200)

    def do_POST(self):
        given = json_format.Parse(self.rfile.read(int(self.headers["Content-Length"])), Payloads()).payloads
        self.server.calls.append((self.path, self.headers))
        if isinstance(self.server.fault, tuple):
            return self.answer(*self.server.fault)
        if any(payload.metadata.get("key") == b"lost" for payload in given):
            return self.answer(500, "unknown key")
        convert = seal if self.path.endswith("/encode") else unseal
        return self.answer(200, json_format.MessageToJson(Payloads(payloads=map(convert, given))))

    def log_message(self, *_):
        pass


class CodecServer(http.server.ThreadingHTTPServer):
    """`fault` is None, "no CORS", or the status and body of every answer."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url, self.calls, self.fault = f"http://127.0.0.1:{self.server_port}", [], None
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
