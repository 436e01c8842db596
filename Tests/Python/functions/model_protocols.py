"""The wire formats of the providers of models: what a request says, and an answer as a whole and as a stream."""

import dataclasses
import json
import re
import uuid
from typing import NamedTuple

INPUT_TOKENS, OUTPUT_TOKENS = 7, 3
_TOO_LONG = "context_length_exceeded"


class Part(NamedTuple):
    """Of a request. Its kind is "own" if the model has written it, "result" for that of a tool, and otherwise "text"."""

    kind: str
    text: str = ""


@dataclasses.dataclass
class Answer:
    text: str = ""
    calls: list = dataclasses.field(default_factory=list)
    # "stop", "length" (the token limit), "filter" (the provider's content filter) or "refusal" (the model declines).
    end: str = "stop"
    thought: str = ""
    cached_tokens: int = 0


class Response(NamedTuple):
    whole: dict
    events: list
    # The events from the one that gives the reason for the end. A stream without them is cut.
    closing: list


def _words(text):
    return re.findall(r"\S+\s*|\s+", text)


def _halves(text):
    return [text[: len(text) // 2], text[len(text) // 2 :]]


class Chat:
    """OpenAI's Chat Completions."""

    def parts(self, request):
        for item in request.get("messages") or request["input"]:
            if item.get("role") == "assistant" or item.get("type") in ("function_call", "reasoning"):
                yield Part("own")
            elif item.get("role") == "tool" or "output" in item:
                yield Part("result", str(item.get("output", item.get("content"))))
            else:
                yield Part("text", str(item.get("content")))

    def response(self, request, answer):
        head = {"id": "chat", "created": 1, "model": request["model"]}
        reason = {"length": "length", "filter": "content_filter"}.get(answer.end, "tool_calls" if answer.calls else "stop")
        usage = {"prompt_tokens": INPUT_TOKENS, "completion_tokens": OUTPUT_TOKENS, "total_tokens": INPUT_TOKENS + OUTPUT_TOKENS}
        if answer.cached_tokens:
            usage["prompt_tokens_details"] = {"cached_tokens": answer.cached_tokens}
        field = self.text_field(answer)
        message, deltas = {"role": "assistant", "content": None, field: answer.text or None}, [{"role": "assistant"}]
        if answer.thought:
            message["reasoning"] = answer.thought
            deltas += ({"reasoning": word} for word in _words(answer.thought))
        deltas += ({field: word} for word in _words(answer.text))
        for index, one in enumerate(answer.calls):
            call = {"id": one["id"], "type": "function", "function": {"name": one["name"], "arguments": one["arguments"]}}
            message.setdefault("tool_calls", []).append(call)
            deltas += ({"tool_calls": [{"index": index} | piece]} for piece in self.pieces(call))
        whole = head | {"object": "chat.completion", "choices": [{"index": 0, "finish_reason": reason, "message": message}], "usage": usage}
        head["object"] = "chat.completion.chunk"
        events = [head | {"choices": [{"index": 0, "delta": delta}]} for delta in deltas]
        last = head | {"choices": [{"index": 0, "delta": {}, "finish_reason": reason}]}
        return Response(whole, events, [*self.with_usage(request, last, usage), "[DONE]"])

    def text_field(self, answer):
        return "refusal" if answer.end == "refusal" else "content"

    def pieces(self, call):
        first, second = _halves(call["function"]["arguments"])
        return [call | {"function": call["function"] | {"arguments": first}}, {"function": {"arguments": second}}]

    def with_usage(self, request, last, usage):
        is_asked = (request.get("stream_options") or {}).get("include_usage")
        return [last, last | {"choices": [], "usage": usage}] if is_asked else [last]

    def error(self, status, code):
        kind = "server_error" if status >= 500 else "invalid_request_error"
        return {"error": {"message": code.replace("_", " "), "type": kind, "param": None, "code": code}}

    def outage(self, _):
        """The event that ends a stream with an error of the provider."""
        return self.error(500, "server_error")


class Groq(Chat):
    def text_field(self, answer):
        return "content"

    def pieces(self, call):
        return [call]

    def with_usage(self, request, last, usage):
        return [last | {"x_groq": {"id": "request", "usage": usage}}]


class Responses(Chat):
    """OpenAI's Responses."""

    def items(self, answer):
        """Each item of the output, as it begins, with its events, and as it ends."""
        if answer.thought:
            summary, at = {"type": "summary_text", "text": answer.thought}, {"summary_index": 0}
            item = {"type": "reasoning", "id": f"rs_{uuid.uuid4().hex}", "summary": [summary], "encrypted_content": "c2VhbGVk"}
            events = [("reasoning_summary_part.added", at | {"part": summary | {"text": ""}})]
            events += (("reasoning_summary_text.delta", at | {"delta": word}) for word in _words(answer.thought))
            yield item | {"summary": []}, events, item
        if answer.text or (not answer.calls and answer.end == "stop"):
            kind, field = ("refusal", "refusal") if answer.end == "refusal" else ("output_text", "text")
            part = {"type": kind, field: answer.text} | ({"annotations": []} if field == "text" else {})
            item = {"type": "message", "id": f"msg_{uuid.uuid4().hex}", "role": "assistant", "status": "completed", "content": [part]}
            at = {"content_index": 0, "logprobs": []}
            events = [("content_part.added", at | {"part": part | {field: ""}})]
            events += ((f"{kind}.delta", at | {"delta": word}) for word in _words(answer.text))
            yield item | {"status": "in_progress", "content": []}, [*events, (f"{kind}.done", at | {field: answer.text})], item
        for index, one in enumerate(answer.calls):
            item = {"type": "function_call", **one, "id": f"fc_{index}_{one['id']}", "call_id": one["id"]}
            yield item | {"arguments": ""}, [("function_call_arguments.delta", {"delta": half}) for half in _halves(one["arguments"])], item

    def response(self, request, answer):
        head = {"id": f"resp_{uuid.uuid4().hex}", "object": "response", "created_at": 1, "model": request["model"]}
        usage = {
            "input_tokens": INPUT_TOKENS, "output_tokens": OUTPUT_TOKENS, "total_tokens": INPUT_TOKENS + OUTPUT_TOKENS,
            "input_tokens_details": {"cached_tokens": answer.cached_tokens, "cache_write_tokens": 0},
            "output_tokens_details": {"reasoning_tokens": int(bool(answer.thought))},
        }  # fmt: skip
        whole = head | {"status": "completed", "output": [], "usage": usage}
        if reason := {"length": "max_output_tokens", "filter": "content_filter"}.get(answer.end):
            whole |= {"status": "incomplete", "incomplete_details": {"reason": reason}}
        named = [("created", {"response": head | {"status": "in_progress", "output": []}})]
        for index, (begun, within, item) in enumerate(self.items(answer)):
            whole["output"].append(item)
            events = [("output_item.added", {"item": begun}), *within, ("output_item.done", {"item": item})]
            named += ((name, fields | {"output_index": index, "item_id": item["id"]}) for name, fields in events)
        named.append((whole["status"], {"response": whole}))
        events = [{"type": f"response.{name}", "sequence_number": number, **fields} for number, (name, fields) in enumerate(named)]
        return Response(whole, events[:-1], events[-1:])

    def outage(self, whole):
        failed = whole | {"status": "failed", "incomplete_details": None, "error": {"code": "server_error", "message": "server error"}}
        return {"type": "response.failed", "sequence_number": 99, "response": failed}


class Anthropic:
    def parts(self, request):
        for message in request["messages"]:
            for block in message["content"]:
                if message["role"] == "assistant":
                    yield Part("own")
                elif block["type"] == "tool_result":
                    content = block["content"]
                    yield Part("result", content if isinstance(content, str) else "".join(one.get("text", "") for one in content))
                else:
                    yield Part("text", block.get("text", ""))

    def blocks(self, answer):
        """Each block of the content, as it begins, with its deltas, and as it ends."""
        if answer.thought:
            deltas = [{"type": "thinking_delta", "thinking": word} for word in _words(answer.thought)]
            deltas.append({"type": "signature_delta", "signature": "signed"})
            begun = {"type": "thinking", "thinking": "", "signature": ""}
            yield begun, deltas, begun | {"thinking": answer.thought, "signature": "signed"}
        if answer.text:
            deltas = [{"type": "text_delta", "text": word} for word in _words(answer.text)]
            yield {"type": "text", "text": ""}, deltas, {"type": "text", "text": answer.text}
        for one in answer.calls:
            begun = {"type": "tool_use", "id": one["id"], "name": one["name"], "input": {}}
            pieces = [""] if one["arguments"] == "{}" else _halves(one["arguments"])
            deltas = [{"type": "input_json_delta", "partial_json": piece} for piece in pieces]
            yield begun, deltas, begun | {"input": json.loads(one["arguments"])}

    def response(self, request, answer):
        reason = {"stop": "tool_use" if answer.calls else "end_turn", "length": "max_tokens"}.get(answer.end, "refusal")
        usage = {"input_tokens": INPUT_TOKENS, "output_tokens": OUTPUT_TOKENS, "cache_read_input_tokens": answer.cached_tokens}
        head = {"id": f"msg_{uuid.uuid4().hex}", "type": "message", "role": "assistant", "model": request["model"]}
        whole = head | {"content": [], "stop_reason": reason, "usage": usage}
        events = [{"type": "message_start", "message": head | {"content": [], "usage": usage | {"output_tokens": 1}}}]
        for index, (begun, deltas, block) in enumerate(self.blocks(answer)):
            whole["content"].append(block)
            events.append({"type": "content_block_start", "index": index, "content_block": begun})
            events += ({"type": "content_block_delta", "index": index, "delta": delta} for delta in deltas)
            events.append({"type": "content_block_stop", "index": index})
        last = {"type": "message_delta", "delta": {"stop_reason": reason}, "usage": {"output_tokens": OUTPUT_TOKENS}}
        return Response(whole, events, [last, {"type": "message_stop"}])

    def error(self, status, code):
        kind = "api_error" if status >= 500 else "rate_limit_error" if status == 429 else "invalid_request_error"
        return {"type": "error", "error": {"type": kind, "message": "prompt is too long: 9 tokens > 8 maximum" if code == _TOO_LONG else code}}

    def outage(self, _):
        return {"type": "error", "error": {"type": "overloaded_error", "message": "Overloaded"}}


class Google:
    def parts(self, request):
        for content in request["contents"]:
            for part in content["parts"]:
                if content["role"] == "model":
                    yield Part("own")
                elif "functionResponse" in part:
                    yield Part("result", "".join(map(str, part["functionResponse"]["response"].values())))
                else:
                    yield Part("text", part.get("text", ""))

    def response(self, request, answer):
        def chunk(parts, **more):
            candidate = {"content": {"role": "model", "parts": parts}, **more}
            return {"candidates": [candidate], "modelVersion": request["model"], "responseId": "response"}

        reason = {"stop": "STOP", "length": "MAX_TOKENS"}.get(answer.end, "SAFETY")
        usage = {"promptTokenCount": INPUT_TOKENS, "candidatesTokenCount": OUTPUT_TOKENS, "totalTokenCount": INPUT_TOKENS + OUTPUT_TOKENS}
        counted = {"usageMetadata": usage | {"cachedContentTokenCount": answer.cached_tokens}}
        thoughts = [{"text": answer.thought, "thought": True}] if answer.thought else []
        calls = [{"functionCall": {"id": one["id"], "name": one["name"], "args": json.loads(one["arguments"])}} for one in answer.calls]
        whole = chunk([*thoughts, *([{"text": answer.text}] if answer.text else []), *calls], finishReason=reason) | counted
        pieces = [[part] for part in (*thoughts, *({"text": word} for word in _words(answer.text)), *calls)] or [[]]
        return Response(whole, [chunk(parts) for parts in pieces[:-1]], [chunk(pieces[-1], finishReason=reason) | counted])

    def error(self, status, code):
        kind = "UNAVAILABLE" if status >= 500 else "RESOURCE_EXHAUSTED" if status == 429 else "INVALID_ARGUMENT"
        text = "The input token count (9) exceeds the maximum number of tokens allowed (8)." if code == _TOO_LONG else code
        return {"error": {"code": status, "message": text, "status": kind}}

    def outage(self, _):
        return self.error(503, "overloaded")


def read(path, body):
    """Returns the protocol and the request. Google's path has what the others have in the body, so the request gets that, too."""
    request, path = json.loads(body), path.partition("?")[0]
    if named := re.search(r"/models/(.+):(stream)?[gG]enerateContent", path):
        return Google(), request | {"model": named[1], "stream": bool(named[2])}
    by_ends = {"/openai/v1/chat/completions": Groq, "/chat/completions": Chat, "/responses": Responses, "/messages": Anthropic}
    return next(protocol for end, protocol in by_ends.items() if path.endswith(end))(), request
