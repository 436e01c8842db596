"""Fixtures: code generated from proto/*.proto, the built program, and clusters of real processes."""

import gc
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import uuid
import zlib

import pytest

from support import run_options

REPOSITORY = pathlib.Path(__file__).resolve().parents[2]
GO_PACKAGES = pathlib.Path("/usr/share/gocode")
# Files with a long test begin within this first share of a run, so that no worker begins one when the others are done.
LONG_FILES_SHARE = 0.6
generated = None

# A failed assertion in these helpers shows its values, as in a test.
pytest.register_assert_rewrite(
    "compatibility.stored_swift", "faults.order_clients", "faults.workflow_load", "migration.export_sides", "migration.importer",
    "nexus.http_scenes", "nexus.operation_scenes", "storage.data_files", "support.digests",
)  # fmt: skip


def pytest_addoption(parser):
    run_options.declare(parser)


def pytest_configure(config):
    run_options.read(config)
    config.addinivalue_line("markers", "long: the test, or its whole file, takes half a minute or more, so the file starts early")
    config.addinivalue_line("markers", "variant: a further case of a kind of check; runs only with RAFTORAL_VARIANTS=all")
    config.addinivalue_line("markers", "not_for(*languages, reason): a conformance case that has no meaning in these languages")
    os.environ.setdefault("RAFTORAL", str(REPOSITORY / ".build/quick/raftoral"))
    # The developer's own would send the program and the SDKs to another server.
    for name in [name for name in os.environ if name.startswith("TEMPORAL_") and "VERSION_CHECK" not in name]:
        del os.environ[name]
    # Before any test module imports the generated code.
    from grpc_tools import protoc

    global generated
    generated = tempfile.TemporaryDirectory(prefix="raftoral-proto-")
    out = pathlib.Path(generated.name)
    proto = REPOSITORY / "proto"
    code = protoc.main(
        ["protoc", f"-I{proto}", f"--python_out={out}", f"--grpc_python_out={out}", *map(str, sorted(proto.glob("*.proto")))]
    )
    if code != 0:
        raise pytest.UsageError("protoc refuses proto/*.proto")
    sys.path[:0] = [str(out), str(REPOSITORY / "SDKs/Python")]
    # Workers that tests start as programs import helpers too.
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [str(REPOSITORY / "Tests/Python"), os.environ.get("PYTHONPATH")]))


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """What the tests import lives as long as the process, so the garbage collector need not search it, now or later."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


def pytest_collection_modifyitems(config, items):
    """Leaves out the further variants, and orders the files by a hash: by name, the heavy tests of one topic would run at once."""
    if os.environ.get("RAFTORAL_VARIANTS") != "all":
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("variant")])
        items[:] = [item for item in items if not item.get_closest_marker("variant")]
    long_files = {item.path for item in items if item.get_closest_marker("long")}
    items.sort(key=lambda item: zlib.crc32(item.path.name.encode()) * (LONG_FILES_SHARE if item.path in long_files else 1))


def pytest_report_collectionfinish():
    """The program and the settings, to repeat a run."""
    variables = [f"{name}={value}" for name, value in sorted(os.environ.items()) if name.startswith("RAFTORAL")]
    return " ".join([*variables, *run_options.words()])


def pytest_unconfigure(config):
    if generated is not None:
        generated.cleanup()


@pytest.fixture(scope="session", autouse=True)
def own_options():
    """The options of this run, such as `-m variant`, must not reach a pytest that a test starts."""
    os.environ.pop("PYTEST_ADDOPTS", None)


@pytest.fixture(scope="session")
def program():
    path = pathlib.Path(os.environ["RAFTORAL"]).resolve()
    if not path.exists():
        pytest.fail(f"{path} is missing: run 'make build BUILD=quick', or name a program in RAFTORAL")
    return path


@pytest.fixture
def processes(program, tmp_path):
    """Starts programs that are ended with the test."""
    from support.nodes import Processes

    started = Processes(program, tmp_path)
    yield started
    started.end_all()


@pytest.fixture
def services(program, tmp_path):
    """As `processes`, for the program of Tests/Programs/OrderService: nodes and workers with Swift workflows."""
    from support.nodes import Processes

    started = Processes(program.parent / "order-service", tmp_path)
    yield started
    started.end_all()


@pytest.fixture(scope="module")
def cluster(program, tmp_path_factory):
    """Three nodes that are one cluster, shared by the tests of a module."""
    from support.nodes import Processes

    started = Processes(program, tmp_path_factory.mktemp("cluster"))
    try:
        yield started.cluster(3)
    finally:
        started.end_all()


@pytest.fixture(scope="module")
def both_sides(program, tmp_path_factory):
    """The addresses of Temporal's server and of a node, shared by the tests of a module."""
    from migration.moves import source_server
    from support.nodes import Processes

    started = Processes(program, tmp_path_factory.mktemp("sides"))
    try:
        node = started.node("--bootstrap")
        yield source_server(started), node.wait_until_running().address
    finally:
        started.end_all()


@pytest.fixture
def move(processes, both_sides):
    """A new namespace on Temporal's server, which the node lacks."""
    from migration.moves import Move

    made = Move(processes, *both_sides, f"shop-{uuid.uuid4().hex[:8]}")
    yield made.register()
    made.close()


@pytest.fixture(scope="module")
def certs(tmp_path_factory):
    from access.certificates import make_certificates

    return make_certificates(tmp_path_factory.mktemp("certs"), CLIENT="ada")


@pytest.fixture(scope="module")
def expired(certs, tmp_path_factory):
    from access.certificates import make_expired

    return make_expired(certs, tmp_path_factory.mktemp("expired"))


@pytest.fixture
def disks(tmp_path):
    """Makes small disks that go with the test."""
    from storage.small_disks import SmallDisk

    opened = []

    def make(megabytes=24):
        disk = SmallDisk(tmp_path / f"disk-{len(opened)}", megabytes)
        opened.append(disk)
        return disk

    yield make
    for disk in opened:
        disk.close()


@pytest.fixture
def bucket(tmp_path):
    """The folder and the key that `ARCHIVE` of backups/folder_archive.py names."""
    (tmp_path / "key").write_text("ab" * 32 + "\n")
    (tmp_path / "bucket").mkdir()
    return tmp_path / "bucket"


@pytest.fixture(scope="session")
def go_client(tmp_path_factory):
    """Runs Tests/Programs/GoClient with these arguments, which has to find nothing wrong."""
    if not shutil.which("go") or not (GO_PACKAGES / "src/google.golang.org/grpc").exists():
        pytest.skip("Go or its gRPC is missing: run scripts/deps.sh golang-go golang-google-grpc-dev")
    client = tmp_path_factory.mktemp("go") / "client"
    # One cache for all workers, so that gRPC is compiled once.
    cache = REPOSITORY / ".build/go-cache"
    surroundings = {**os.environ, "GO111MODULE": "off", "GOPATH": str(GO_PACKAGES), "GOCACHE": str(cache)}
    sources = sorted((REPOSITORY / "Tests/Programs/GoClient").glob("*.go"))
    subprocess.run(["go", "build", "-o", client, *sources], env=surroundings, check=True, timeout=600)

    def run(*arguments):
        done = subprocess.run([client, *map(str, arguments)], check=False, capture_output=True, text=True, timeout=600)
        assert done.stdout == "ok\n", done.stdout + done.stderr

    return run
