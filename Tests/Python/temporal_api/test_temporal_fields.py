"""A field of Temporal's API is obeyed, refused or harmless, and a missing call names its feature."""

import fnmatch
import functools
import re

import grpc
import pytest
from google.protobuf.descriptor import FieldDescriptor as Field

from support.nodes import failure
from support.public_api import PATHS, REPOSITORY, RULES, Caller, encoded
from temporal_api.declared_fields import FOLDER, decoded_fields, short_name

ADVICE = 'see docs/temporal/temporal.md, "What does not work yet"'


@pytest.fixture(scope="module")
def call(cluster):
    return Caller(cluster[1])


@functools.cache
def written_code():
    """The hand-written Swift that handles Temporal's API, without comments."""
    folders = ("Engine", "Workflows", "Features", "Router")
    files = [file for folder in folders for file in REPOSITORY.glob(f"Sources/*/{folder}/**/*.swift")]
    code = "\n".join(file.read_text() for file in files if ".pb." not in file.name and file.name != "EventTypes.swift")
    return re.sub(r"(^| )//.*|^ *@inlinable package static func .*-> Self \{$", "", code, flags=re.MULTILINE)


@functools.cache
def blocks():
    """The head and the whole text of each function, extension and case. Relies on the indentation of swift-format."""
    code, found = written_code() + "\nend", []
    for start in re.finditer(r"^( *)(?:\w+ )*(func|init|extension|case)\b", code, re.MULTILINE):
        end = re.compile(rf"\n {{0,{len(start[1])}}}[^ \n){{]").search(code, start.end())
        text = code[start.start() : end.start()]
        found.append((text.partition(":" if start[2] == "case" else "{")[0], text))
    return found


def blocks_with(head):
    pattern = re.compile(head)
    return "\n".join(text for first, text in blocks() if pattern.search(first))


def commands_with(request):
    """Patterns for the Swift types and cases of those commands of the log that contain the request."""
    text = (FOLDER / "engine.proto").read_text() + (FOLDER / "standalone.proto").read_text()
    for message in re.findall(rf"^message (\w+) \{{[^}}]*\.{request.name} ", text, re.MULTILINE):
        for case in re.findall(rf"^    {message} (\w+) =", text, re.MULTILINE):
            yield rf"(?i:(ExecutionCommand|case )\.{case.replace('_', '')})\b"


@functools.cache
def names_read(message):
    """The members and cases that the code names where it can see the message, in lower case."""
    code = written_code()
    protocols = re.findall(rf"extension Temporal\.{message.name}: (\w+) {{}}", code)
    protocols += [base for name in protocols for base in re.findall(rf"protocol {name}: (\w+)", code)]
    handlers = "".join(re.findall(rf"\.serve\(Temporal\.{message.name}\.self\).*\n", code))
    # All code can see the request of a start, which the run keeps, and any message within a request.
    if message in RULES.served.values() and message.name != "StartWorkflowExecutionRequest":
        aliases = [rf"extension {name}\b" for name in re.findall(rf"typealias (\w+) = Temporal\.{message.name}\b", code)]
        heads = "|".join([rf"Temporal\.{message.name}\b", *aliases, *commands_with(message)])
        # A case of `ActivityControl` holds the request or its command.
        controls = re.search(r"enum ActivityControl\b.*?\n}", code, re.DOTALL)[0]
        for case in re.finditer(rf"case (\w+)\((?:{heads})", controls):
            handlers += "".join(re.findall(rf"case \.{case[1]}\(.*\n", controls))
        code = blocks_with(heads) + handlers
    extensions = blocks_with(rf"extension Temporal\.{message.full_name.partition('.v1.')[2]}\b")
    # Code that several requests share reads their fields through a protocol.
    for protocol in protocols:
        required = re.findall(r"var (\w+):", "".join(re.findall(rf"protocol {protocol}\b.*?\n}}", written_code(), re.DOTALL)))
        users = blocks_with(rf"(extension|some|any|\w:) {protocol}\b")
        code += "".join(f" .{name}" for name in required if re.search(rf"\b{name}\b(?!:)", users))
    return {name.lower() for name in re.findall(r"\.(\w+)", code) + re.findall(r"\b(\w+)\b(?!:)", extensions)}


# The requests whose namespace the router checks.
ROUTED_BY_NAMESPACE = {
    f"{name}Request"
    for name in re.findall(r'/(\w+)",.* namespace: \.existing', (REPOSITORY / "Sources/Generated/Messages/Methods.swift").read_text())
}


def is_read(field):
    """A message that events contain is passed on with all that is declared of it."""
    if field.name == "namespace" and field.containing_type.name in ROUTED_BY_NAMESPACE:
        return True
    is_passed_on = f" {field.containing_type.full_name} " in (FOLDER / "history.proto").read_text()
    return is_passed_on or field.name.replace("_", "") in names_read(field.containing_type)


def test_no_field_is_dropped(declared):
    dropped = [
        short_name(field)
        for field, own in decoded_fields(declared)
        if not (own and is_read(field)) and not RULES.missing_feature(field) and not RULES.heading("harmless", short_name(field))
    ]
    assert not dropped, "obey these fields, or list them in proto/temporal/requests.toml:\n" + "\n".join(sorted(dropped))


def test_each_field_that_is_listed_as_harmless_exists(declared):
    names = [short_name(field) for field, _ in decoded_fields(declared)]
    assert [
        pattern for patterns in RULES.table["harmless"].values() for pattern in patterns if not fnmatch.filter(names, pattern)
    ] == []


def routes(message, is_wanted, above=()):
    """Each chain of fields from the message to a wanted field."""
    for field in message.fields:
        if is_wanted(field):
            yield (*above, field)
        elif field.message_type and field not in above and not RULES.missing_feature(field):
            yield from routes(field.message_type, is_wanted, (*above, field))


def requests_with(is_wanted):
    return [(path.rpartition("/")[2], route) for path, message in RULES.served.items() for route in routes(message, is_wanted)]


def nested(route, content):
    for field in reversed(route):
        content = encoded(field.number, content)
    return content


def test_each_refused_field_fails_its_request_and_names_its_feature(call):
    cases = requests_with(RULES.missing_feature)
    assert len(cases) > 40
    for method, route in cases:
        field = route[-1]
        if field.type in (Field.TYPE_STRING, Field.TYPE_BYTES):
            content = b"text"
        else:
            content = encoded(1000, 1) if field.message_type else RULES.accepted_up_to(field) + 1
        error = failure(functools.partial(call.send, method, nested(route, content)))
        path = ".".join(step.name for step in route)
        assert error.code() == grpc.StatusCode.INVALID_ARGUMENT, (method, path)
        assert error.details() == f"Raftoral has no {RULES.missing_feature(field)} yet, but the request sets {path}: {ADVICE}"


def test_what_workers_without_versioning_always_send_is_accepted(call):
    options = {"deployment_name": "d", "build_id": "b", "worker_versioning_mode": "WORKER_VERSIONING_MODE_UNVERSIONED"}
    name = call.start(versioning_override={}, time_skipping_config={}, eager_worker_deployment_options=options)
    worker = {"binary_checksum": "b", "deployment_options": options, "worker_control_task_queue": "c"}
    task = call("PollWorkflowTaskQueue", task_queue={"name": name}, worker_version_capabilities={"build_id": "b"}, **worker)
    command = {"complete_workflow_execution_command_attributes": {}, "event_group_markers": [{"inbound_event": {}}]}
    call(
        "RespondWorkflowTaskCompleted",
        encoded(1000, b"of a later API"),
        task_token=task.task_token,
        commands=[command],
        deployment={"build_id": "b"},
        worker_version_stamp={"build_id": "b"},
        **worker,
    )
    assert call.events(name)[-1].HasField("workflow_execution_completed_event_attributes")


def test_each_identity_has_at_most_1000_bytes(call):
    cases = requests_with(lambda field: field.name == "identity" and not short_name(field).startswith("failure."))
    assert len(cases) > 30
    for method, route in cases:
        error = failure(functools.partial(call.send, method, nested(route, b"x" * 1001)))
        assert error.code() == grpc.StatusCode.INVALID_ARGUMENT, method
        assert error.details().startswith("Identity length exceeds limit. "), method
    call.start(identity="x" * 1000)


@pytest.mark.parametrize(
    ("fields", "limit", "words"),
    [
        (lambda n: {"priority": {"fairness_key": "k" * n}}, 64, "priority.fairness_key may have at most 64 bytes"),
        (lambda n: {"links": [{"batch_job": {"job_id": "j"}}] * n}, 10, "links may have at most 10 elements"),
        (lambda n: {"retry_policy": {"non_retryable_error_types": ["e"] * n}}, 1000, "at most 1000 elements"),
        (lambda n: {"workflow_type": {"name": "t" * n}}, 1000, "WorkflowType length exceeds limit."),
        # 15 bytes are the key, the tags and the lengths.
        (lambda n: {"header": {"fields": {"k": {"data": bytes(n - 15)}}}}, 2 << 20, "header may have at most 2097152 bytes"),
    ],
)
def test_a_start_is_accepted_up_to_a_limit(call, fields, limit, words):
    call.start(**fields(limit))
    assert words in failure(lambda: call.start(**fields(limit + 1))).details()


RETRY = {"initiator": "CONTINUE_AS_NEW_INITIATOR_RETRY"}
TIMER = {"timer_id": "t" * 1001, "start_to_fire_timeout": {"seconds": 1}}


@pytest.mark.parametrize(
    ("command", "cause", "words"),
    [
        ({"continue_as_new_workflow_execution_command_attributes": RETRY}, "FEATURE_DISABLED", "by continue-as-new yet"),
        ({"schedule_nexus_operation_command_attributes": {"service": "s" * 1001}}, "BAD_SCHEDULE_NEXUS_OPERATION_ATTRIBUTES", "length"),
        ({"start_timer_command_attributes": TIMER}, "BAD_START_TIMER_ATTRIBUTES", "TimerId length exceeds limit."),
        ({"cancel_timer_command_attributes": {"timer_id": "\0"}}, "WORKFLOW_WORKER_UNHANDLED_FAILURE", "timer_id"),
    ],
)
def test_a_refused_command_fails_its_task_once_with_the_reason_in_the_history(call, command, cause, words):
    name = call.start()

    def complete(task):
        return failure(lambda: call("RespondWorkflowTaskCompleted", task_token=task.task_token, commands=[command], identity="w"))

    error = complete(call.poll(name))
    assert error.code() == grpc.StatusCode.INVALID_ARGUMENT and words in error.details()
    failed = call.events(name)[3].workflow_task_failed_event_attributes
    causes = failed.DESCRIPTOR.fields_by_name["cause"].enum_type.values_by_name
    assert failed.cause == causes[f"WORKFLOW_TASK_FAILED_CAUSE_{cause}"].number
    assert (failed.failure.message, failed.identity) == (error.details(), "w")
    # The second attempt stays with its worker, which would otherwise get one attempt after the other without a pause.
    second = call.poll(name)
    assert complete(second).details() == error.details()
    call("RespondWorkflowTaskCompleted", task_token=second.task_token)


def test_each_missing_call_names_its_feature(call):
    for method, path in PATHS.items():
        if path not in RULES.served:
            error = failure(functools.partial(call.send, method, b""))
            assert error.code() == grpc.StatusCode.UNIMPLEMENTED, method
            assert error.details() == f"Raftoral has no {RULES.heading('missing_calls', method)} yet: {ADVICE}"
    large = failure(lambda: call("DescribeWorkflowRule", rule_id="x" * 3_000_000))
    assert large.details().startswith("Raftoral has no workflow rules yet")
    unknown = PATHS["CreateSchedule"] + "s"
    assert failure(lambda: call.node.channel.unary_unary(unknown)(b"")).details() == f"unknown method {unknown}"
