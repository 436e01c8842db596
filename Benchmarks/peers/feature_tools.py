"""Callers of feature_app.py without an SDK: the mode `http` uses the HTTP API, and `cli` the program in the variable RAFTORAL."""

import asyncio
import base64
import http.client
import json
import os
import subprocess
import threading
import urllib.parse
import uuid
from typing import Any

from feature_load import ADDRESS, MODE, QUEUE, Client, Order, serve_jobs

WORKFLOWS = "/api/v1/namespaces/default/workflows"
LAST_EVENT = "history?waitNewEvent=true&historyEventFilterType=HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT"


def queue_of(function: str) -> str:
    return "unserved" if function == "unserved" else QUEUE


def to_json(value: object) -> str:
    return json.dumps(value, default=lambda order: order.model_dump(mode="json", exclude_unset=True))


def data_of(payload: dict[str, str]) -> Any:
    return json.loads(base64.b64decode(payload["data"]))


def typed(result: object) -> object:
    return Order.model_validate(result) if isinstance(result, dict) else result


class HTTPClient(Client):
    # Each thread keeps its connection.
    local = threading.local()

    def request(self, path: str, body: object = None) -> Any:
        if not hasattr(self.local, "connection"):
            self.local.connection = http.client.HTTPConnection(ADDRESS)
        self.local.connection.request("GET" if body is None else "POST", path, None if body is None else to_json(body).encode())
        response = self.local.connection.getresponse()
        answer = json.load(response)
        if response.status != 200:
            raise ValueError(f"{path}: {answer}")
        return answer

    def start_as(self, id: str, type: str, arguments: list[object]) -> str:
        path = f"{WORKFLOWS}/{urllib.parse.quote(id, safe='')}"
        self.request(path, {"workflowType": {"name": type}, "taskQueue": {"name": queue_of(type)}, "input": arguments})
        return path

    async def begin(self) -> None:
        # The node may have closed idle connections.
        self.local = threading.local()

    async def start(self, function: str, value: Any) -> Any:
        return self.start_as(str(uuid.uuid4()), function, [value])

    async def result(self, run: str) -> object:
        while not (events := self.request(f"{run}/{LAST_EVENT}").get("history", {}).get("events")):
            pass
        result = events[0]["workflowExecutionCompletedEventAttributes"]["result"]
        # A model has notes of the SDK in its metadata, so it comes in the full form.
        return result[0] if isinstance(result, list) else typed(data_of(result["payloads"][0]))

    async def signal(self, run: str, number: int) -> None:
        self.request(f"{run}/signal/number", {"input": [number]})

    async def update(self, run: str) -> object:
        request = {"meta": {"updateId": str(uuid.uuid4())}, "input": {"args": [1]}}
        policy = {"lifecycleStage": "UPDATE_WORKFLOW_EXECUTION_LIFECYCLE_STAGE_COMPLETED"}
        return self.request(f"{run}/update/add", {"request": request, "waitPolicy": policy})["outcome"]["success"][0]

    async def query(self, run: str) -> object:
        return self.request(f"{run}/query/total", {})["queryResult"][0]

    async def page(self, size: int) -> list[Any]:
        query = urllib.parse.urlencode({"query": "WorkflowType = 'sequence'", "pageSize": size})
        return list(self.request(f"{WORKFLOWS}?{query}").get("executions", ()))

    async def call(self, key: str) -> Any:
        return await self.result(self.start_as(f"raftoral/object/Counter/{key}/{uuid.uuid4()}", "Counter", ["add", 1]))

    async def read(self, key: str) -> object:
        answer = self.request("/api/rpc/raftoral.ObjectService/ReadObject", {"objectClass": "Counter", "key": key})
        return data_of(answer["state"])["count"]


class CommandLineClient(Client):
    def command(self, *words: object, value: object = None) -> Any:
        flags = ["--address", ADDRESS, "--output", "json", *(() if value is None else ("--input-file", "-"))]
        command = [os.environ["RAFTORAL"], *map(str, words), *flags]
        return json.loads(subprocess.run(command, input=to_json(value), stdout=subprocess.PIPE, text=True, check=True).stdout)

    def start_with(self, function: str, value: object, *flags: str) -> Any:
        return self.command("workflow", "start", "--type", function, "--task-queue", queue_of(function), *flags, value=value)

    async def run(self, function: str, value: Any) -> object:
        return typed(self.start_with(function, value, "--wait")["resultJSON"])

    async def start(self, function: str, value: Any) -> Any:
        return self.start_with(function, value)["workflowID"]

    async def result(self, run: str) -> object:
        return self.command("workflow", "result", run)["resultJSON"]

    async def signal(self, run: str, number: int) -> None:
        self.command("workflow", "signal", run, "number", value=number)

    async def update(self, run: str) -> object:
        return self.command("workflow", "update", run, "add", value=1)["resultJSON"]

    async def query(self, run: str) -> object:
        return self.command("workflow", "query", run, "total")["resultJSON"]

    async def page(self, size: int) -> list[Any]:
        return list(self.command("workflow", "list", "--type", "sequence", "--limit", size)["workflows"])

    async def call(self, key: str) -> Any:
        return self.command("object", "call", "Counter", key, "add", "--task-queue", QUEUE, value=1)["resultJSON"]

    async def read(self, key: str) -> object:
        return self.command("object", "read", "Counter", key)["stateJSON"]["count"]


if __name__ == "__main__":
    asyncio.run(serve_jobs(HTTPClient() if MODE == "http" else CommandLineClient()))
