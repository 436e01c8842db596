"""A bucket in memory, with the distance and the habits of other providers."""

import hashlib
import hmac
import http.server
import re
import threading
import time
import urllib.parse


def error(status, code):
    return status, f"<Error><Code>{code}</Code></Error>".encode()


class MemoryBucket(http.server.ThreadingHTTPServer):
    """`MemoryBucket(other.objects)` is a second way to the same objects. `delay` is the time of a request in seconds."""

    request_queue_size = 256
    lock = threading.Lock()
    key_id, condition = "tester", ("if-none-match", "*")

    def __init__(self, objects=None, delay=0):
        super().__init__(("127.0.0.1", 0), _Request)
        self.objects, self.delay = {} if objects is None else objects, delay
        self.variables = {
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.server_port}", "AWS_REGION": "auto", "AWS_ACCESS_KEY_ID": self.key_id,
            "AWS_SECRET_ACCESS_KEY": "hush"}
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def handle_error(self, *_):
        """Nodes are killed in the middle of requests."""

    def names(self, part):
        return sorted(name for name in list(self.objects) if part in name)

    def answer(self, request, name, query, content):
        if "list-type" in query:
            after, count = query.get("continuation-token") or query.get("start-after", ""), int(query["max-keys"])
            names = [each for each in self.names("") if each.startswith(query.get("prefix", "")) and each > after]
            more = f"<NextContinuationToken>{names[count - 1]}</NextContinuationToken>" if len(names) > count else ""
            rows = "".join(f"<Contents><Key>{each}</Key></Contents>" for each in names[:count])
            return 200, f"<ListBucketResult><IsTruncated>{str(bool(more)).lower()}</IsTruncated>{more}{rows}</ListBucketResult>".encode()
        if request.command == "PUT":
            if name in self.objects and request.headers[self.condition[0]] == self.condition[1]:
                return error(412, "PreconditionFailed")
            self.objects[name] = content
            return 200, b""
        if name not in self.objects:
            return error(404, "NoSuchKey")
        if request.command == "DELETE":
            del self.objects[name]
            return 204, b""
        return 200, self.objects[name]


class R2(MemoryBucket):
    """Takes one write a second to a name, as the page "Limits" says."""

    def __init__(self):
        self.written = {}
        super().__init__()

    def answer(self, request, name, query, content):
        if request.command == "PUT":
            if time.monotonic() < self.written.get(name, -1) + 1:
                return error(429, "TooManyRequests")
            self.written[name] = time.monotonic()
        return super().answer(request, name, query, content)


class CloudStorage(R2):
    """Google's XML API has that limit, too. It knows only its own condition for a write, and no mix of its headers with Amazon's."""

    key_id, condition = "GOOG1TESTER", ("x-goog-if-generation-match", "0")

    def answer(self, request, name, query, content):
        vendors = {field.lower().split("-")[1] for field in request.headers if field.lower().startswith("x-")}
        if len(vendors) > 1:
            return error(400, "InvalidArgument")
        if vendors == {"goog"} and not self.is_signed(request, content):
            return error(403, "SignatureDoesNotMatch")
        return super().answer(request, name, query, content)

    @staticmethod
    def is_signed(request, content):
        names, signature = re.fullmatch(r"GOOG4-HMAC-SHA256 \S+, SignedHeaders=(\S+), Signature=(\w+)", request.headers["authorization"]).groups()
        path, _, query = request.path.partition("?")
        fields, date = "".join(f"{name}:{request.headers[name]}\n" for name in names.split(";")), request.headers["x-goog-date"]
        canonical = "\n".join([request.command, path, query, fields, names, hashlib.sha256(content).hexdigest()])
        scope, key = [date[:8], "auto", "storage", "goog4_request"], b"GOOG4hush"
        for text in [*scope, f"GOOG4-HMAC-SHA256\n{date}\n{'/'.join(scope)}\n{hashlib.sha256(canonical.encode()).hexdigest()}"]:
            key = hmac.digest(key, text.encode(), "sha256")
        return key.hex() == signature


class _Request(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self):
        url, size = urllib.parse.urlsplit(self.path), int(self.headers["content-length"] or 0)
        content = self.rfile.read(size)
        if len(content) < size:
            return
        time.sleep(self.server.delay / 2)
        with self.server.lock:
            status, body = self.server.answer(self, url.path[1:].partition("/")[2], dict(urllib.parse.parse_qsl(url.query)), content)
        time.sleep(self.server.delay / 2)
        self.wfile.write(b"HTTP/1.1 %d Mock\r\nETag: 1\r\nContent-Length: %d\r\n\r\n%b" % (status, len(body), body))

    do_GET = do_PUT = do_DELETE = serve
