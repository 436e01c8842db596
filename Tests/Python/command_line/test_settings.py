"""Flags from the environment and from a file (docs/reference/commands.md#settings), `token create` and `ui`."""

import codecs
import hashlib
import json
import os
import re
import subprocess

import pytest

from support.nodes import PATIENCE, Processes, free_port, wait_for
from support.reference_data import REPOSITORY

USAGE = 64


@pytest.fixture
def run(program, tmp_path):
    """Runs a command with these variables, and with `file` as the text of a.conf."""

    def run(*words, file=None, **variables):
        if file is not None:
            (tmp_path / "a.conf").write_bytes(file if isinstance(file, bytes) else file.encode())
            variables["RAFTORAL_CONFIG"] = "a.conf"
        done = subprocess.run(
            [program, *map(str, words)], cwd=tmp_path, env=os.environ | {name: str(value) for name, value in variables.items()},
            capture_output=True, text=True, timeout=PATIENCE, check=False)
        return done.returncode, done.stdout, done.stderr

    return run


def launch(processes, monkeypatch, *words, **variables):
    with monkeypatch.context() as patch:
        for name, value in variables.items():
            patch.setenv(name, str(value))
        node = processes.launch(*words)
    wait_for("it runs", lambda: "Press Ctrl+C" in node.out.text or not node.is_running)
    assert node.is_running, node.err.text
    return node


def page(port, scheme="http"):
    """`ui` with one address calls nobody, and shows what the settings result in."""
    return 0, f"{scheme}://127.0.0.1:{port}/\n", ""


def test_a_flag_beats_the_environment_which_beats_the_file(run):
    sources = {
        "RAFTORAL_CLIENT_ADDRESS": "127.0.0.1:2", "RAFTORAL_ADDRESS": "127.0.0.1:3", "TEMPORAL_ADDRESS": "127.0.0.1:4",
        "file": "address = 127.0.0.1:6\n[client]\naddress = 127.0.0.1:5\n[serve]\naddress = 127.0.0.1:7",
    }
    for flag in (["-a", "127.0.0.1:1"], ["--address=127.0.0.1:1"]):
        assert run("ui", *flag, **sources) == page(1)
    for port, name in enumerate(list(sources), start=2):
        assert run("ui", **sources) == page(port)
        del sources[name]
    assert run("--config", "a.conf", "ui", RAFTORAL_CONFIG="missing", RAFTORAL_ADDRESS="") == page(5)
    assert run("ui", file="tls = true", RAFTORAL_TLS="false") == page(5001)


def test_nodes_need_no_flag(processes, monkeypatch, run):
    first, second = (f"127.0.0.1:{free_port()}" for _ in range(2))
    node = launch(
        processes, monkeypatch, RAFTORAL_ADDRESS=first, RAFTORAL_BOOTSTRAP="true", RAFTORAL_DATA_DIR="one",
        RAFTORAL_LOG_FORMAT="json")
    assert (processes.directory / "one/identity").exists()
    wait_for("a warning", lambda: "\n" in node.err.text)
    assert "would begin a second cluster" in json.loads(node.err.text.splitlines()[0])["message"]
    (processes.directory / "two.conf").write_text(f"listen = {second}\npeers = [{first}]\nnode-id = 7\nin-memory = yes")
    assert "Node 7 is running" in launch(processes, monkeypatch, "--config", "two.conf").out.text
    assert run("namespace", "create", "shop", RAFTORAL_ADDRESS=second)[0] == 0
    start = ("workflow", "start", "--id", "here")
    assert run(*start, RAFTORAL_TYPE="ping_pong", TEMPORAL_ADDRESS=first, TEMPORAL_NAMESPACE="shop")[0] == 0
    assert "here" in run("workflow", "list", "-a", first, "-n", "shop")[1]
    assert "here" not in run("workflow", "list", "-a", first)[1]


CLEAN = "# Büro\n[client]\naddress = 127.0.0.1:9\ntls = true\n"


@pytest.mark.parametrize("file", [
    codecs.BOM_UTF8 + CLEAN.replace("\n", "\r\n").encode(), CLEAN.encode("utf-16"), CLEAN.replace("\n", " \t\r"),
    CLEAN.replace(" ", "\u00a0"), "[ Client ] # all\n  ADDRESS: '127.0.0.1:9' # here\n--tls=On", CLEAN.replace("[", "\ufeff["),
    'RAFTORAL_ADDRESS="127.0.0.1:9"\ntls_server_name = a#b', 'address = ["127.0.0.1:9", ]\ntls = 1',
])
def test_the_file_is_read_as_people_save_it(run, file):
    assert run("ui", file=file) == page(9, "https")


def test_a_repeated_flag_takes_a_list(run):
    for source in ({"RAFTORAL_ROLE": "worker, admin"}, {"file": "role = [worker, 'admin']"}):
        assert run("token", "create", **source)[1].endswith(" worker admin\n")


def test_a_bracket_begins_a_list_or_an_address(run):
    for value in ("[::1]:9", '["[::1]:9"]', "[::1]:9 # Ada's"):
        assert run("ui", file=f"address = {value}") == (0, "http://[::1]:9/\n", "")


@pytest.mark.parametrize(("file", "message"), [
    ("\n[serve]\nacess-file = x", "a.conf, line 3: there is no setting 'acess-file' below [serve]. Is it 'access-file'?"),
    ("data-directory = x", "line 1: there is no setting 'data-directory'. Is it 'data-dir'?"),
    ("[serve]\ntoken-file = x", "It belongs below [client]."),
    ("[server]", "line 1: the headings are [serve], [dev] and [client], and [issuer] for each further issuer."),
    ("bootstrap", "line 1: write NAME = VALUE"),
    ("tls = 1\nTLS = 0", "line 2: 'tls' is set already, by a.conf, line 1."),
    ("tls = perhaps\x1b", "line 1: write true or false, not 'perhaps\\u001b'."),
    ("address = # later", "line 1: the value is missing."),
    ("address = [\n]", "line 1: write the list on one line"),
    ('address = "127.0.0.1:1', 'line 1: the closing " is missing.'),
    ("address = “127.0.0.1:1”", "line 1: “ is a typographic quote."),
    ("output = json\ntimeout = soon", "  • --timeout is set by a.conf, line 2.\n"),
    ("tls-ca = lost.pem", "line 1: cannot read lost.pem for --tls-ca: No such file or directory."),
    ("yes = true", "line 1: 'yes' is for one command."),
    ("tls = 1\n# Büro".encode("latin-1"), "a.conf: line 2 is not UTF-8 text"),
    pytest.param("#" * (2**20 + 1), "more than 1048576 bytes", id="too large"),
])
def test_a_mistake_names_its_line(run, file, message):
    code, out, err = run("ui", file=file)
    assert (code, out) == (USAGE, "") and message in err, err


def test_a_mistake_names_its_variable(run):
    code, _, err = run("ui", RAFTORAL_CONFIG="lost.conf")
    assert code == USAGE and "RAFTORAL_CONFIG: " in err and "lost.conf" in err
    assert run("ui", "--help", RAFTORAL_CONFIG="lost.conf")[0] == 0
    code, _, err = run("ui", TEMPORAL_ADDRESS="7233")
    assert code == USAGE and "127.0.0.1:7233" in err and err.endswith("--address is set by TEMPORAL_ADDRESS.\n")
    warning = "! RAFTORAL_ADRESS is no setting, and has no effect. Is it RAFTORAL_ADDRESS?\n"
    assert run("ui", RAFTORAL_ADRESS="127.0.0.1:1") == (*page(5001)[:2], warning)
    code, _, err = run("cluster", "members", TEMPORAL_ADDRESS=f"127.0.0.1:{free_port()}")
    assert code == 4 and err.endswith("--address is set by TEMPORAL_ADDRESS.\n")
    code, _, err = run("-a", "127.0.0.1:0", file="peers = 127.0.0.1:1", RAFTORAL_BOOTSTRAP=1)
    assert code == USAGE and "--bootstrap is set by RAFTORAL_BOOTSTRAP" in err and "--peers is set by a.conf, line 1" in err


def test_variables_of_scripts_and_kubernetes_are_no_settings(processes, monkeypatch, run):
    texts = [path.read_text() for path in [REPOSITORY / "Makefile", *REPOSITORY.glob("scripts/**/*.sh")]]
    others = dict.fromkeys(re.findall(r"\bRAFTORAL_[A-Z_]+", "".join(texts)), "1") | {
        "RAFTORAL_PORT": "tcp://127.0.0.1:1", "RAFTORAL_DEV_PORT": "tcp://127.0.0.1:1", "RAFTORAL_SERVICE_PORT": "1",
        "RAFTORAL_METRICS_PORT": "tcp://127.0.0.1:1", "RAFTORAL_SERVICE_HOST": "127.0.0.1", "RAFTORAL_VERSION": "0.3.0",
    }
    assert {"RAFTORAL_CLUSTER", "RAFTORAL_VARIANTS"} < others.keys()
    # This one is a setting, which cluster.sh gives to the worker of its example.
    del others["RAFTORAL_ADDRESS"]
    address = f"127.0.0.1:{free_port()}"
    node = launch(processes, monkeypatch, "dev", RAFTORAL_DEV_ADDRESS=address, **others)
    code, _, err = run("workflow", "start", "--type", "fibonacci", "--input", '{"n":1}', "-a", address, **others)
    assert (code, err, node.err.text) == (0, "", "")


def test_what_is_left_in_a_shell_destroys_nothing(processes, monkeypatch, run):
    of_a_node = {"RAFTORAL_DATA_DIR": "real", "RAFTORAL_ACCESS_FILE": "access"}
    address = f"127.0.0.1:{free_port()}"
    node = launch(processes, monkeypatch, "dev", RAFTORAL_DEV_ADDRESS=address, **of_a_node)
    wait_for("a warning", lambda: "RAFTORAL_ACCESS_FILE is for a cluster" in node.err.text)
    assert not (processes.directory / "real").exists()

    (processes.directory / "kept").write_text("old")
    code, _, err = run("backup", "--out", "kept", RAFTORAL_ADDRESS=address, RAFTORAL_FORCE="true")
    assert code == 1 and "RAFTORAL_FORCE has no effect" in err and (processes.directory / "kept").read_text() == "old"
    code, _, err = run("restore", "--from", "kept", RAFTORAL_ADDRESS=address, RAFTORAL_DATA_DIR="new")
    assert code == USAGE and "Missing expected argument '--address" in err


# MARK: - Tokens and Temporal's variables


@pytest.fixture(scope="module")
def secured(program, tmp_path_factory):
    """A node that needs a certificate and a token. Its own certificate has only the name node.test."""
    folder = tmp_path_factory.mktemp("secured")
    subprocess.run([REPOSITORY / "scripts/certs.sh", folder], env=os.environ | {"NAMES": "node.test"}, check=True)
    processes = Processes(program, folder)
    (folder / "access").write_text(processes.run("token", "create", "ada", "--save", "token")[1])
    (folder / "secret").write_text("0123456789abcdef")
    flags = "--tls-cert node.pem --tls-key node.key --tls-ca ca.pem --tls-client-auth required --access-file access"
    try:
        yield processes.node("-b", "--in-memory", "--cluster-token-file", "secret", *flags.split()).wait_until_running(), folder
    finally:
        processes.end_all()


@pytest.mark.parametrize("form", ["PATH", "DATA"])
def test_the_variables_of_temporal_reach_a_secured_node(secured, run, form):
    node, folder = secured
    files = {"SERVER_CA_CERT": folder / "ca.pem", "CLIENT_CERT": folder / "client.pem", "CLIENT_KEY": folder / "client.key"}
    variables = {f"TEMPORAL_TLS_{name}_{form}": path if form == "PATH" else path.read_text() for name, path in files.items()}
    variables |= {
        "TEMPORAL_ADDRESS": node.address, "TEMPORAL_TLS_SERVER_NAME": "node.test",
        "TEMPORAL_API_KEY": (folder / "token").read_text(),
    }
    assert run("workflow", "count", **variables) == (0, "0\n", "")
    assert run("variable", "put", "a", "b", **variables)[0] == 5
    code, _, err = run("workflow", "count", **variables, RAFTORAL_TOKEN="wrong")
    assert code == 5 and "--token-file is set by RAFTORAL_TOKEN" in err and "wrong" not in err
    variables |= {"TEMPORAL_TLS_SERVER_NAME": "other.test", "TEMPORAL_TLS_DISABLE_HOST_VERIFICATION": "true"}
    code, _, err = run("workflow", "count", **variables)
    assert code == 4 and "hostname mismatch" in err and "VERIFICATION has no effect" in err


def test_an_api_key_turns_tls_on(run):
    assert run("ui", TEMPORAL_API_KEY="a+b/c&d")[1] == "https://127.0.0.1:5001/#token=a%2Bb%2Fc%26d\n"
    plain = "http://127.0.0.1:5001/#token=k\n"
    assert run("ui", TEMPORAL_API_KEY="k", TEMPORAL_TLS="false", TEMPORAL_TLS_SERVER_CA_CERT_PATH="lost")[1] == plain
    assert run("ui", TEMPORAL_API_KEY="other", RAFTORAL_TOKEN="k", file="token-file = lost")[1] == plain
    code, _, err = run("ui", TEMPORAL_TLS_CLIENT_KEY_PATH="a", TEMPORAL_TLS_CLIENT_KEY_DATA="b")
    assert code == USAGE and "set only one of them" in err


def test_a_token_is_only_for_the_address_beside_it(run, tmp_path):
    (tmp_path / "token").write_text("k")
    own, other = "127.0.0.1:1", "127.0.0.1:2"
    for source in (
        {"TEMPORAL_ADDRESS": own, "TEMPORAL_API_KEY": "k", "TEMPORAL_TLS": "false"},
        {"RAFTORAL_ADDRESS": own, "RAFTORAL_TOKEN_FILE": "token"},
        {"file": f"address = {own}\ntoken-file = token"},
    ):
        assert run("ui", "-a", own, **source) == (0, f"http://{own}/#token=k\n", "")
        _, out, err = run("ui", "-a", other, **source)
        assert out == f"http://{other}/\n" and "is not sent" in err
        assert run("ui", "-a", other, "--token-file", "token", **source) == (0, f"http://{other}/#token=k\n", "")
    assert run("ui", "-a", other, TEMPORAL_API_KEY="k")[1] == f"http://{other}/\n"
    # `ui` calls nobody if it has one address.
    assert run("ui", "-a", "node.invalid:1", RAFTORAL_TOKEN="k", TEMPORAL_TLS="false")[1] == "https://node.invalid:1/#token=k\n"
    assert run("ui", "-a", "node.invalid:1", "--no-tls", RAFTORAL_TOKEN="k")[1] == "http://node.invalid:1/#token=k\n"
    for source in {"RAFTORAL_NO_TLS": "true"}, {"file": "no-tls = true"}:
        assert run("ui", "-a", "node.invalid:1", RAFTORAL_TOKEN="k", **source) == (0, "http://node.invalid:1/#token=k\n", "")


def test_ui_names_a_node_that_answers(processes, run):
    node = processes.node("-b", "--in-memory").wait_until_running()
    assert run("ui", "-a", f"127.0.0.1:{free_port()},{node.address}") == page(node.port)


def test_token_create(run, tmp_path):
    _, token, _, _, line = run("token", "create", "shop", "--role", "worker:shop", "--role", "reader")[1].splitlines()
    assert line == f"token shop sha256:{hashlib.sha256(token.encode()).hexdigest()} worker:shop reader"
    assert len(token) == 64 and token != json.loads(run("token", "create", "--output", "json")[1])["token"]
    assert run("token", "create", "--save", "mine")[0] == 0 and (tmp_path / "mine").stat().st_mode & 0o777 == 0o600
    saved = (tmp_path / "mine").read_text()
    assert run("token", "create", "--save", "mine")[:2] == (1, "") and (tmp_path / "mine").read_text() == saved
    for wrong in (["--role", "boss"], ["two words"], ["--role", "reader\nanyone admin"]):
        assert run("token", "create", *wrong)[:2] == (USAGE, "")


def test_a_mistake_in_the_access_file_has_no_hint_about_certificates(run, tmp_path):
    (tmp_path / "access").write_text("anyone boss")
    (tmp_path / "secret").write_text("0123456789abcdef")
    code, _, err = run("-a", "127.0.0.1:0", "-b", "--in-memory", "--access-file", "access", "--cluster-token-file", "secret")
    assert code == 1 and "raftoral token create" in err and "openssl" not in err
