"""scripts/messages refuses what has no form in Swift, and says what to do."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

GENERATOR = Path(__file__).resolve().parents[3] / "scripts/messages"
TABLE = 'list = "All"\nimports = ["RaftoralMessages"]\n'


@pytest.fixture
def generate(tmp_path):
    for name in ("messages", "services", "core"):
        (tmp_path / name).mkdir()

    def run(text, table=TABLE):
        (tmp_path / "some.proto").write_text(f'syntax = "proto3";\npackage some;\n{text}')
        (tmp_path / "swift.toml").write_text(table)
        out = tmp_path / "descriptors"
        options = [f"--proto_path={tmp_path}", "--include_source_info", f"--descriptor_set_out={out}"]
        subprocess.run(["protoc", *options, "some.proto"], check=True)
        command = [sys.executable, GENERATOR, out, tmp_path / "swift.toml", tmp_path]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        path = tmp_path / "messages/some.pb.swift"
        return result.stderr, path.read_text() if path.exists() else ""

    return run


def test_a_message_in_itself(generate):
    error, _ = generate("message Tree { Branch branch = 1; }\nmessage Branch { repeated Tree trees = 1; }")
    assert "some.Tree contains itself: declare the field that leads to it as bytes" in error


def test_two_types_of_one_name(generate):
    table = TABLE + '[some.names]\nOne = "Same"\nOther = "Same"\n'
    error, _ = generate("message One {}\nmessage Other {}", table)
    assert "some.Other and some.One are both Same in Swift: name one of them in swift.toml" in error


def test_comments_become_documentation(generate):
    error, swift = generate("// What it is.\nmessage One {\n  string run_id = 1;  // empty: the newest\n}")
    assert error == ""
    assert "/// What it is.\npublic struct One: WireMessage {\n    /// Empty: the newest.\n    public var runID: String" in swift


def test_a_namespace_keeps_names_apart(generate):
    _, swift = generate("message Payload { Payload.Inner inner = 1; message Inner {} }", TABLE + '[some]\nnamespace = "Some"\n')
    assert "extension Some {\n    public struct Payload: WireMessage {" in swift
    assert "public var inner: Optional<Some.Payload.Inner>" in swift


@pytest.mark.parametrize("field", ["string a = 1", "sint64 a = 1", "fixed64 a = 1", "repeated int64 a = 1", "int64 a = 16"])
def test_only_plain_integers_are_read_directly(generate, field):
    error, _ = generate(f"message One {{ {field}; }}", TABLE + 'numeric = ["One"]\n')
    assert "some.One.a is not a plain integer field" in error


def test_a_field_that_is_nowhere_needed_is_left_out(generate):
    _, swift = generate("message One { string old = 1 [deprecated = true]; }")
    assert "old" not in swift


def test_a_field_that_is_always_sent_keeps_its_type(generate):
    table = TABLE + '[some.always_sent]\nTask = { fields = "history kind", with = "token" }\n'
    error, swift = generate("message Kind {}\nmessage Task { bytes token = 1; optional bytes history = 2; Kind kind = 3; }", table)
    assert error == ""
    assert "public init(token: [UInt8] = [], history: [UInt8] = [], kind: Kind? = nil)" in swift
    assert swift.count("|| !self.token.isEmpty {") == 2


@pytest.mark.parametrize(
    ("rule", "problem"),
    [
        ('Tusk = { fields = "history" }', "always_sent names Tusk, but 0 messages have this name"),
        ('Task = { fields = "token" }', "Task.token is always sent: declare it as a message or as `optional bytes`"),
        ('Task = { fields = "history", with = "taken" }', "always_sent of Task depends on taken: declare that field as bytes"),
    ],
)
def test_a_field_that_cannot_be_always_sent_is_refused(generate, rule, problem):
    error, _ = generate("message Task { bytes token = 1; optional bytes history = 2; }", f"{TABLE}[some.always_sent]\n{rule}\n")
    assert problem in error


@pytest.mark.parametrize(
    ("rows", "problem"),
    [
        ("", "/some.Shop/Buy has no role"),
        ('all = { role = "reader" }', "give each method its own"),
        ('Buy = { role = "reader", leader = true }', "unknown column 'leader'"),
        ('Buy = { role = "admin" }', "does not say how it is audited"),
        ('all = { audit = "none" }\nBuy = { role = "admin" }', "has the column 'audit'"),
        ('Buy = { role = "reader", audit = "none" }\nSell = { role = "reader" }', "has no rpc Sell"),
        ('Buy = { role = "reader", audit = "none", namespace = "existing" }', "Buy does not say which shard answers it"),
        ('Buy = { role = "reader", audit = "none", group = "namespace", shard = "any" }', "Buy does not say which shard answers it"),
        ('Buy = { role = "reader", audit = "none", namespace = "existing", shard = "by id" }', "has no id 'id' in its request"),
        ('Buy = { role = "reader", audit = "none", shard = "home" }', "remove `shard`"),
        ('all = { shard = "home" }', "has the column 'shard'"),
    ],
)
def test_each_method_needs_its_own_role(generate, tmp_path, rows, problem):
    generate("message Order {}\nservice Shop { rpc Buy(Order) returns (Order); }")
    (tmp_path / "methods.toml").write_text(f'["some.Shop"]\n{rows}\n')
    command = [sys.executable, GENERATOR / "methods.py", tmp_path / "descriptors", tmp_path / "methods.toml", tmp_path / "Routes.swift"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 1 and problem in result.stderr


CALLS = """
message Shared {}
message Detail {}
message Wanted {}
message RunRequest { Shared shared = 1; }
message RunResponse {}
message ListRequest {}
message ListResponse { Shared shared = 1; Detail detail = 2; Wanted wanted = 3; }
service Runs { rpc Run(RunRequest) returns (RunResponse); rpc List(ListRequest) returns (ListResponse); }
"""
RARE_MODULE = TABLE + '[modules.Rare]\nimports = []\ncalls = ["Li*"]\n'


def test_a_module_takes_what_only_its_calls_need(generate, tmp_path):
    error, main = generate(CALLS, RARE_MODULE + 'except = ["Wanted"]')
    assert not error
    rare = (tmp_path / "modules/Rare/some.pb.swift").read_text()
    assert re.findall(r"public struct (\w+)", main) == ["Shared", "Wanted", "RunRequest", "RunResponse"]
    assert re.findall(r"public struct (\w+)", rare) == ["Detail", "ListRequest", "ListResponse"]
    assert re.findall(r"(\w+): MethodRequest", rare) == ["ListRequest"]


def test_an_exception_that_names_no_type(generate):
    error, _ = generate(CALLS, RARE_MODULE + 'except = ["Gone"]')
    assert "`except` names Gone, but no type has this name in Swift" in error


CORE = '[core]\nmodule = "Core"\nimports = []\n'


def test_the_core_takes_its_types_with_all_that_they_need(generate, tmp_path):
    error, main = generate(CALLS, TABLE + CORE + 'files = []\ntypes = ["RunRequest"]')
    assert not error
    core = (tmp_path / "modules/Core/some.pb.swift").read_text()
    assert re.findall(r"public (?:struct|enum) (\w+)", core) == ["Shared", "RunRequest", "RunResponse", "RunsPath"]
    assert re.findall(r"public (?:struct|enum) (\w+)", main) == ["Detail", "Wanted", "ListRequest", "ListResponse"]
    assert "@_exported import RaftoralCore" in main


def test_the_core_takes_whole_files(generate):
    assert generate(CALLS, TABLE + CORE + 'files = ["some.proto"]\ntypes = []') == ("", "")


def test_a_core_that_names_no_type(generate):
    error, _ = generate(CALLS, TABLE + CORE + 'files = []\ntypes = ["Gone"]')
    assert "`core` names Gone, which is neither a type in Swift nor a file" in error
