"""Temporal's public API for tests: its descriptors, the rules of proto/temporal/requests.toml, and plain calls."""

import importlib.util
import pathlib
import uuid

from google.protobuf import message_factory

from support.nodes import PATIENCE

REPOSITORY = pathlib.Path(__file__).resolve().parents[3]

specification = importlib.util.spec_from_file_location("request_table", REPOSITORY / "scripts/generators/request_table.py")
request_table = importlib.util.module_from_spec(specification)
specification.loader.exec_module(request_table)
RULES = request_table.Rules()
PATHS = {path.rpartition("/")[2]: path for path in RULES.calls}


def new(descriptor, **fields):
    return message_factory.GetMessageClass(descriptor)(**fields)


def request(method, **fields):
    return new(RULES.calls[PATHS[method]], **fields)


def varint(value):
    value %= 1 << 64
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + varint(value >> 7)


def encoded(number, content):
    """A field with these bytes, or with this number."""
    if isinstance(content, int):
        return varint(number << 3) + varint(content)
    return varint(number << 3 | 2) + varint(len(content)) + content


class Caller:
    """Calls a node without an SDK, which would repeat and change the requests."""

    def __init__(self, node):
        self.node = node

    def send(self, method, data):
        answer = self.node.channel.unary_unary(PATHS[method])(data, timeout=PATIENCE)
        response = request_table.message_type(RULES.calls[PATHS[method]].full_name.removesuffix("Request") + "Response")
        return type(new(response)).FromString(answer)

    def __call__(self, method, extra=b"", **fields):
        """`extra` follows the encoded fields."""
        return self.send(method, request(method, **fields).SerializeToString() + extra)

    def start(self, extra=b"", **fields):
        """The id of a new workflow, which is also the name of its queue."""
        name = fields.pop("workflow_id", None) or str(uuid.uuid4())
        fields = {
            "workflow_type": {"name": "T"},
            "task_queue": {"name": name},
            "workflow_task_timeout": {"seconds": 120},
        } | fields
        self("StartWorkflowExecution", extra, workflow_id=name, **fields)
        return name

    def poll(self, name):
        return self("PollWorkflowTaskQueue", task_queue={"name": name})

    def events(self, name):
        return self("GetWorkflowExecutionHistory", execution={"workflow_id": name}).history.events
