"""A model on loopback, with OpenAI's Chat Completions and Responses. The user's last message is its script.

Each turn of a script is a text or a list of calls. After the last turn, the model answers with the results of all calls.
"""

import contextlib
import itertools
import json
import re
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def call(name, id="unique", **arguments):
    return {"name": name, "id": id, "arguments": json.dumps(arguments)}


def script(*turns):
    return json.dumps({"script": uuid.uuid4().hex, "turns": turns})


def _words(text):
    return re.findall(r"\S+\s*", text)


def _chat(text, calls):
    """The whole response, and its events."""
    head, reason = {"id": "chat", "created": 1, "model": "scripted"}, "tool_calls" if calls else "stop"
    usage = {"prompt_tokens": 7, "completion_tokens": 3, "total_tokens": 10}
    calls = [
        {"index": index, "id": one["id"], "type": "function", "function": {"name": one["name"], "arguments": one["arguments"]}}
        for index, one in enumerate(calls)
    ]
    choice = {"index": 0, "finish_reason": reason, "message": {"role": "assistant", "content": text or None, "tool_calls": calls}}
    deltas = [{"role": "assistant"}, *({"content": word} for word in _words(text)), *({"tool_calls": [one]} for one in calls)]
    chunks = [{"choices": [{"index": 0, "delta": delta}]} for delta in deltas]
    chunks.append({"choices": [{"index": 0, "delta": {}, "finish_reason": reason}], "usage": usage})
    whole = head | {"object": "chat.completion", "choices": [choice], "usage": usage}
    return whole, [head | {"object": "chat.completion.chunk"} | chunk for chunk in chunks]


def _responses(text, calls):
    output = [{"type": "function_call", **one, "id": f"fc_{index}_{one['id']}", "call_id": one["id"]} for index, one in enumerate(calls)]
    content = [{"type": "output_text", "text": text, "annotations": []}]
    message = {"type": "message", "id": f"msg_{uuid.uuid4().hex}", "role": "assistant", "status": "completed", "content": content}
    usage = {"input_tokens": 7, "output_tokens": 3, "total_tokens": 10}
    head = {"id": f"resp_{uuid.uuid4().hex}", "object": "response", "created_at": 1, "model": "scripted"}
    whole = head | {"status": "completed", "output": output or [message], "usage": usage}
    position = {"item_id": message["id"], "output_index": 0, "content_index": 0, "logprobs": []}
    events = [{"type": "response.created", "response": head | {"status": "in_progress", "output": []}}]
    events += ({"type": "response.output_item.added", "output_index": index, "item": one} for index, one in enumerate(output))
    events += ({"type": "response.output_text.delta", "delta": word, **position} for word in _words(text))
    events.append({"type": "response.completed", "response": whole})
    return whole, [event | {"sequence_number": number} for number, event in enumerate(events)]


class _Handler(BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        items = request.get("messages") or request["input"]
        start = max(index for index, one in enumerate(items) if str(one.get("content")).startswith('{"script"'))
        prompt, later = items[start]["content"], items[start + 1 :]
        sides = itertools.groupby(one.get("role") == "assistant" or one.get("type") == "function_call" for one in later)
        number, turns = sum(is_own for is_own, _ in sides), self.server.replaced.get(prompt) or json.loads(prompt)["turns"]
        results = [one.get("output") or one["content"] for one in later if one.get("role") == "tool" or "output" in one]
        turn = turns[number] if number < len(turns) else " | ".join(results)
        text, calls = (turn, []) if isinstance(turn, str) else ("", turn)
        calls = [one | {"id": f"call_{uuid.uuid4().hex}"} if one["id"] == "unique" else one for one in calls]
        whole, events = (_chat if "messages" in request else _responses)(text, calls)
        self.server.requests.append((prompt, number, request))
        fault = (self.server.faults.get(prompt) or [None]).pop(0)
        if callable(fault):
            fault()
        if fault == "error":
            return self.reply(503, "application/json", '{"error": {"message": "overloaded"}}')
        if not request.get("stream"):
            return self.reply(200, "application/json", json.dumps(whole))
        lines = [f"data: {json.dumps(event)}\n\n" for event in events] + ["data: [DONE]\n\n"]
        self.reply(200, "text/event-stream", "".join(lines[:2] if fault == "cut" else lines))

    def reply(self, status, kind, text):
        with contextlib.suppress(ConnectionError):
            self.send_response(status)
            self.send_header("content-type", kind)
            self.send_header("x-should-retry", "false")
            self.end_headers()
            self.wfile.write(text.encode())


class ModelServer(ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.requests = []
        # By scripts: what happens to their next requests ("error", "cut" or a function), and the turns that the model takes instead.
        self.faults, self.replaced = {}, {}
        self.variables = {
            "OPENAI_BASE_URL": f"http://127.0.0.1:{self.server_port}/v1",
            "OPENAI_API_KEY": "none",
            "OPENAI_AGENTS_DISABLE_TRACING": "1",
            "PYDANTIC_AI_NO_BANNER": "1",
            "DO_NOT_TRACK": "1",
            "no_proxy": "127.0.0.1",
        }
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def server_close(self):
        self.shutdown()
        super().server_close()

    def turns(self, prompt):
        return [number for asked, number, _ in self.requests if asked == prompt]

    def last(self, prompt):
        return json.dumps([request for asked, _, request in self.requests if asked == prompt][-1])
