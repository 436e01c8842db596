"""Files as people save them: with byte-order marks, the line ends of Windows, in UTF-16, with blanks at the ends of lines."""

import hashlib
import signal
import subprocess

import grpc
import pytest
import raftoral_pb2 as pb

from access.certificates import server_flags
from support.nodes import PATIENCE, failure, wait_for

SPELLINGS = {
    "clean": lambda text: text.encode(),
    "byte-order mark": lambda text: text.encode("utf-8-sig"),
    "windows": lambda text: text.replace("\n", "\r\n").encode(),
    "notepad": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "big-endian": lambda text: b"\xfe\xff" + text.encode("utf-16-be"),
    "blanks": lambda text: "\n" + text.replace("\n", " \t\n") + "\n\n",
}


def save(path, text, spelling):
    content = SPELLINGS[spelling](text)
    path.write_bytes(content if isinstance(content, bytes) else content.encode())
    return path


def get(node, token=None):
    metadata = [("authorization", f"Bearer {token}")] if token else []
    return node.variables.Get(pb.GetRequest(key="k"), timeout=PATIENCE, metadata=metadata)


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_access_and_token_files(processes, tmp_path, spelling):
    token = "a-token-of-an-operator"
    digest = hashlib.sha256(token.encode()).hexdigest()
    cluster = save(tmp_path / "cluster", "the-token-of-the-cluster\n", spelling)
    access = save(tmp_path / "access", f"# who may do what\ntoken ada sha256:{digest} operator\n", spelling)
    flags = ("--access-file", access, "--cluster-token-file", cluster)
    node = processes.node("--bootstrap", *flags).wait_until_running()
    assert not get(node, token).found
    assert failure(lambda: get(node)).code() == grpc.StatusCode.UNAUTHENTICATED
    own = save(tmp_path / "own", token + "\n", spelling)
    code, _, err = processes.run("variable", "put", "k", "v", "--address", node.address, "--token-file", own)
    assert code == 0, err
    # Another node knows the token by a clean file.
    clean = save(tmp_path / "clean", "the-token-of-the-cluster\n", "clean")
    processes.node("--peers", node.address, "--cluster-token-file", clean).wait_until_running()


def test_a_broken_access_file_keeps_the_old_rules_and_is_told(processes, tmp_path):
    cluster, access = tmp_path / "cluster", tmp_path / "access"
    cluster.write_text("the-token-of-the-cluster\n")
    access.write_text("anyone reader\n")
    flags = ("--access-file", access, "--cluster-token-file", cluster)
    node = processes.node("--bootstrap", *flags).wait_until_running()
    for content, reason in [
        (b"# nobody\r\n", "holds no rule"),
        (b"anyone reader\r\nanybody admin\r\n", "line 2: 'anybody' is none of token, cert, anyone, subject, group"),
        ("cert Zoë admin\n".encode("latin-1"), "line 1 is not UTF-8 text"),
    ]:
        access.write_bytes(content)
        before = len(node.err.text)
        node.send(signal.SIGHUP)
        wait_for(reason, lambda before=before, reason=reason: reason in node.err.text[before:])
        assert str(access) in node.err.text[before:]
        get(node)
    access.write_bytes(b"\xef\xbb\xbfanyone reader@WorkflowService\r\n")
    node.send(signal.SIGHUP)
    wait_for("the new rules", lambda: "are in force" in node.err.text)
    assert failure(lambda: get(node)).code() == grpc.StatusCode.UNAUTHENTICATED


@pytest.mark.parametrize("spelling", [name for name in SPELLINGS if name != "clean"])
def test_certificates(processes, certs, tmp_path, spelling):
    for name in ("node.pem", "node.key", "ca.pem"):
        save(tmp_path / name, (certs / name).read_text(), spelling)
    node = processes.node("--bootstrap", *server_flags(tmp_path)).wait_until_running()
    code, _, err = processes.run("variable", "put", "k", "v", "--address", node.address, "--tls-ca", tmp_path / "ca.pem")
    assert code == 0, err


def test_certificates_that_were_pasted_or_have_foreign_comments(processes, certs, tmp_path):
    for name in ("node.pem", "node.key"):
        (tmp_path / name).write_text("".join(f"    {line}\n\n" for line in (certs / name).read_text().splitlines()))
    (tmp_path / "ca.pem").write_text("friendlyName: Zoë\n" + (certs / "ca.pem").read_text(), encoding="latin-1")
    node = processes.node("--bootstrap", *server_flags(tmp_path)).wait_until_running()
    code, _, err = processes.run("variable", "put", "k", "v", "--address", node.address, "--tls-ca", tmp_path / "ca.pem")
    assert code == 0, err


@pytest.fixture(scope="module")
def node(program, tmp_path_factory):
    from support.nodes import Processes

    started = Processes(program, tmp_path_factory.mktemp("input"))
    yield started.node("--bootstrap").wait_until_running()
    started.end_all()


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_inputs(processes, node, tmp_path, spelling):
    file = save(tmp_path / "input.json", '{\n  "n": 3\n}\n', spelling)
    start = ("workflow", "start", "--type", "fibonacci", "--wait", "--address", node.address)
    code, out, err = processes.run(*start, "--input-file", file)
    assert code == 0 and out.endswith('{"result":2}\n'), err
    command = [processes.program, *start, "--input-file", "-"]
    done = subprocess.run(command, input=file.read_bytes(), check=False, capture_output=True, timeout=PATIENCE)
    assert done.returncode == 0 and done.stdout.endswith(b'{"result":2}\n'), done


@pytest.mark.parametrize("flag", ["--tls-ca", "--token-file"])
def test_utf16_without_a_mark_is_refused_with_the_cause(processes, node, certs, tmp_path, flag):
    file = tmp_path / "saved"
    file.write_text((certs / "ca.pem").read_text() if flag == "--tls-ca" else "a-token-of-an-operator\n", encoding="utf-16-le")
    code, _, err = processes.run("variable", "put", "k", "v", "--address", node.address, flag, file)
    assert code != 0 and str(file) in err and "UTF-16 without a byte-order mark" in err, err


def test_a_token_from_a_pipe(processes, node):
    """As a shell gives it for <(command)."""
    script = 'exec "$1" variable put k v --address "$2" --token-file <(sleep 0.2; echo a-token-from-a-pipe)'
    done = subprocess.run(["bash", "-c", script, "-", processes.program, node.address], check=False, capture_output=True, timeout=PATIENCE)
    assert done.returncode == 0, done.stderr
