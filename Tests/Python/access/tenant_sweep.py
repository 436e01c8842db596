"""Makes a request for every method of a node, by gRPC and by HTTP, with given values in all fields that name something."""

import dataclasses
import importlib
import itertools
import re

import grpc
from google.protobuf import json_format

from support.http_client import send
from support.nodes import PATIENCE
from support.public_api import REPOSITORY, new, request_table
from support.wire_fields import decode

# The value of all other ids and names.
ID = "thing"
NAMING_MESSAGES = {
    "execution", "workflow_execution", "executions", "update_ref", "task_queue", "deployment_version", "query", "workflow_type",
    "activity_type",
}
NAMING_TEXT = re.compile("(?!first_execution_run_id|namespace_id)(.*(_id|name|key|reason|identity|query_type)|id|type)")
HTTP_OPTION, HTTP_VERBS, MORE_HTTP_RULES = 72_295_728, {2: "GET", 4: "POST", 5: "DELETE"}, 11


@dataclasses.dataclass
class Method:
    path: str
    request_type: object
    # Pairs of a verb and a template.
    routes: list

    @property
    def name(self):
        return self.path.rpartition("/")[2]

    def requests(self, known, namespace):
        """One for each combination of the known values that it takes."""
        first = {name: values[0] for name, values in known.items()}
        varied = sorted(fill(new(self.request_type), first))
        for number, chosen in enumerate(itertools.product(*(known[name] for name in varied))):
            request = new(self.request_type)
            fill(request, first | dict(zip(varied, chosen)))
            if hasattr(request, "namespace"):
                request.namespace = namespace
            if self.name == "DescribeNamespace":
                request.id = ""
            if self.name == "StartBatchOperation":
                request.job_id = f"job-{number}"
            yield request

    def urls(self, namespace):
        return [(verb, re.sub("{[^}]*}", ID, template.replace("{namespace}", namespace))) for verb, template in self.routes]


def all_methods():
    for file in sorted((REPOSITORY / "proto").glob("*.proto")):
        for service in importlib.import_module(f"{file.stem}_pb2").DESCRIPTOR.services_by_name.values():
            yield from (Method(f"/{service.full_name}/{method.name}", method.input_type, []) for method in service.methods)
    for file in request_table.service_files():
        [service] = file.service
        for method in service.method:
            rules = [decode(rule) for rule in decode(method.options.SerializeToString())[HTTP_OPTION]]
            rules += [decode(more) for rule in rules for more in rule[MORE_HTTP_RULES]]
            routes = [(verb, text.decode()) for rule in rules for number, verb in HTTP_VERBS.items() for text in rule[number]]
            yield Method(f"/{file.package}.{service.name}/{method.name}", request_table.message_type(method.input_type[1:]), routes)


def fill(message, values):
    """Returns the names of the values that the message takes."""
    taken = set()
    for field in message.DESCRIPTOR.fields:
        name = field.name
        if field.message_type and name in NAMING_MESSAGES:
            taken |= fill(getattr(message, name).add() if field.is_repeated else getattr(message, name), values)
        elif name == "run_ids":
            message.run_ids.append(values["run_id"])
            taken.add("run_id")
        elif field.is_repeated:
            continue
        elif name in values:
            setattr(message, name, values[name])
            taken.add(name)
        elif name in ("all_namespaces", "include_input", "include_outcome", "report_stats"):
            setattr(message, name, True)
        elif name == "termination_operation":
            message.termination_operation.SetInParent()
        elif name == "workflow_task_finish_event_id":
            message.workflow_task_finish_event_id = 4
        elif field.type == field.TYPE_STRING and NAMING_TEXT.fullmatch(name):
            setattr(message, name, ID)
    return taken


class Tenant(grpc.UnaryUnaryClientInterceptor):
    """Calls a node with a token. Its methods return the status and the bytes of the answer or the error."""

    def __init__(self, node, token):
        self.node, self.authorization = node, f"Bearer {token}"
        self.channel = grpc.intercept_channel(node.channel, self)

    def intercept_unary_unary(self, continuation, details, request):
        return continuation(details._replace(metadata=[*(details.metadata or ()), ("authorization", self.authorization)]), request)

    def by_grpc(self, method, request, within=PATIENCE):
        try:
            return "OK", self.channel.unary_unary(method.path)(request.SerializeToString(), timeout=within)
        except grpc.RpcError as error:
            return error.code().name, (error.details() or "").encode()

    def by_http(self, verb, url, request=None, within=PATIENCE):
        body = json_format.MessageToJson(request).encode() if verb == "POST" and request is not None else None
        answer = send(self.node, verb, url, body, authorization=self.authorization, grpc_timeout=f"{round(within * 1000)}m")
        return answer.status, answer.body
