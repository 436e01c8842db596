"""`make packages` with the program that is built. scripts/packaging/try-packages.sh installs the real ones on a new Debian."""

import gzip
import importlib.metadata
import os
import pathlib
import re
import shutil
import subprocess
import sys

import pytest

from command_line.help_texts import commands
from operating.chart import tool
from support.nodes import PATIENCE, free_port
from support.reference_data import REPOSITORY
from tooling.make import make

pytestmark = pytest.mark.long


def output(*command, **options):
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=2 * PATIENCE, check=False, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def packages(program, tmp_path_factory):
    folder = tmp_path_factory.mktemp("packages")
    done = make(program, "packages", f"OUT={folder}")
    assert done.returncode == 0, done.stdout + done.stderr
    [debian] = folder.glob("*.deb")
    output("dpkg-deb", "--raw-extract", debian, folder / "root")
    return folder


def test_the_debian_package_has_what_its_units_name(packages, program):
    root = packages / "root"
    version = output(root / "usr/bin/raftoral", "--version").strip().replace("-", "~")
    control = (root / "DEBIAN/control").read_text()
    assert f"\nVersion: {version}\n" in control and re.search(r"\nDepends: libc6 \(>= .*, tzdata\n", control)
    output("md5sum", "--check", "DEBIAN/md5sums", cwd=root)
    units = "".join(unit.read_text() for unit in (root / "lib/systemd/system").iterdir())
    for path in re.findall(r"^ExecStart=/(\S+)", units, re.MULTILINE):
        assert os.access(root / path, os.X_OK)
    # The operator writes the file of each instance of `raftoral@`.
    assert set(re.findall(r"/etc/\S+\.conf\b", units)) == {*(root / "DEBIAN/conffiles").read_text().split(), "/etc/raftoral/%i.conf"}
    licenses = gzip.decompress((root / "usr/share/doc/raftoral/third-party-licenses.gz").read_bytes()).decode()
    for part in ("The Swift runtime", "openssl 3", "sqlite3 3", "libuv1 1", "http-parser 2", "libzstd 1", "expat 2"):
        assert f"=\n{part}" in licenses


def test_the_program_is_stripped(packages):
    assert ".symtab" not in output("readelf", "--sections", packages / "root/usr/bin/raftoral")


def test_each_link_of_the_packaged_manual_leads_to_a_file(packages):
    pages = (packages / "root/usr/share/doc/raftoral").rglob("*.md")
    texts = {page: re.sub(r"^```.*?^```$", "", page.read_text(), flags=re.MULTILINE | re.DOTALL) for page in pages}
    links = [page.parent / name for page, text in texts.items() for name in re.findall(r"\]\(([^)#:\s]+)[#)]", text)]
    assert len(links) > 5 * len(list(REPOSITORY.glob("docs/*/*.md"))) and [link for link in links if not link.exists()] == []


def test_each_line_of_the_configuration_file_is_a_setting(packages, processes):
    text = (packages / "root/etc/raftoral/raftoral.conf").read_text()
    (processes.directory / "all.conf").write_text(re.sub(r"^# (?=[a-z-]+ = )", "", text, flags=re.MULTILINE))
    assert processes.run("token", "create", "--config", "all.conf")[::2] == (0, "")


def test_the_manual_page_and_the_completions_know_the_commands(packages):
    share = packages / "root/usr/share"
    page = gzip.decompress((share / "man/man1/raftoral.1.gz").read_bytes()).decode().replace("\\&", "").replace("\\-", "-")
    for command, flags in commands(lambda path: output(packages / "root/usr/bin/raftoral", *path, "--help")).items():
        assert f"\n.SS raftoral {' '.join(command)}" in page
        assert [flag for flag in flags if flag.startswith("--") and flag not in page and flag != "--help"] == []
    complete = "COMP_WORDS=(raftoral token cr) COMP_CWORD=2; _raftoral raftoral cr token; echo $COMPREPLY"
    assert output("bash", "-c", f". {share}/bash-completion/completions/raftoral; {complete}") == "create\n"
    for file in ("zsh/vendor-completions/_raftoral", "fish/vendor_completions.d/raftoral.fish"):
        assert "tls-server-name" in (share / file).read_text()


def test_each_package_has_the_version_of_the_program(packages, program):
    version = output(program, "--version").strip()
    wheels = [*packages.glob("*.whl"), *packages.glob("sdk/*.whl")]
    assert [wheel.name.split("-")[1] for wheel in wheels] == [version.replace("-dev", ".dev0")] * 2
    assert (packages / f"raftoral-{version}.tgz").exists()


def test_the_wheel_runs_the_example_and_a_test_environment(packages, tmp_path):
    [wheel] = packages.glob("*.whl")
    # This program needs libraries that manylinux does not promise.
    assert "-py3-none-linux_" in wheel.name or "dist" in os.environ["RAFTORAL"]
    output(sys.executable, "-m", "venv", "--without-pip", tmp_path / "empty")
    python = tmp_path / "empty/bin/python"
    output(sys.executable, "-m", "pip", "--python", python, "install", "--no-index", "--no-deps", wheel)
    for file in ("bash-completion/completions/raftoral", "zsh/site-functions/_raftoral", "fish/vendor_completions.d/raftoral.fish"):
        assert "tls-server-name" in (tmp_path / "empty/share" / file).read_text()
    environment = os.environ | {"PATH": f"{python.parent}:{os.environ['PATH']}"}
    example = [REPOSITORY / "scripts/packaging/try-example.sh", sys.executable, REPOSITORY / "Examples/Python/hello.py"]
    assert output(*example, free_port(count=3), cwd=tmp_path, env=environment).endswith("started\nHello, Ada!\n")

    [site] = (tmp_path / "empty").glob("lib/*/site-packages")
    test = """
import asyncio, raftoral
from temporalio.testing import WorkflowEnvironment
async def main():
    async with await WorkflowEnvironment.start_local(dev_server_existing_path=raftoral.program()) as environment:
        print("found", raftoral.program(), (await environment.client.count_workflows()).count)
    async with await WorkflowEnvironment.start_time_skipping(test_server_existing_path=raftoral.program()) as environment:
        await asyncio.wait_for(environment.sleep(86_400), 60)
asyncio.run(main())
"""
    printed = output(sys.executable, "-c", test, cwd=tmp_path, env=os.environ | {"PYTHONPATH": str(site)})
    assert f"found {python.parent}/raftoral 0\n" in printed


@pytest.mark.parametrize("source", ["*.whl", "sdk/*.whl", pytest.param("git", marks=pytest.mark.variant)])
def test_an_installed_sdk_runs_the_example_and_has_the_fixture(packages, processes, tmp_path, source):
    """Its dependencies, and `temporalio`, are those of the tests."""
    wanted = f"git+file://{REPOSITORY}#subdirectory=SDKs/Python" if source == "git" else next(packages.glob(source))
    output(sys.executable, "-m", "pip", "install", "--no-index", "--no-build-isolation", "--prefix", tmp_path, wanted)
    shutil.copy(REPOSITORY / "Examples/Functions/order.py", tmp_path)
    [site] = tmp_path.glob("lib/*/site-packages")
    assert [one.name for one in site.glob("*.dist-info")] == [f"raftoral-{next(packages.glob('*.whl')).name.split('-')[1]}.dist-info"]
    sdk, [installed] = REPOSITORY / "SDKs/Python", importlib.metadata.distributions(path=[str(site)])
    assert [one for one in sdk.glob("raftoral/**/*.py") if not (site / one.relative_to(sdk)).exists()] == []
    assert sorted(installed.metadata.get_all("Provides-Extra")) == ["django", "openai-agents", "pydantic-ai", "sqlalchemy", "store"]
    assert 'django>=5.2; extra == "django"' in installed.requires
    assert any(one.startswith("pydantic>=2.11") and "extra" not in one for one in installed.requires)
    address, path = processes.node("--bootstrap").wait_until_running().address, f"{processes.program.parent}:{os.environ['PATH']}"
    options = {"cwd": tmp_path, "env": os.environ | {"PYTHONPATH": str(site), "RAFTORAL_ADDRESS": address, "PATH": path}}
    assert output(sys.executable, "order.py", **options) == "charged for a book\nshipped a book\n"
    test = "import order, temporalio.client\ndef test(durable): assert durable(order.app).start(order.buy, 'it').result() == 'shipped it'"
    (tmp_path / "test_order.py").write_text(test)
    assert "1 passed" in output(sys.executable, "-m", "pytest", "test_order.py", **options)


@pytest.mark.variant
def test_the_tarball_compiles_with_an_old_and_a_new_typescript_and_runs_the_example(packages, processes, tmp_path, monkeypatch):
    monkeypatch.setenv("FROM_CONDA", "1")
    version = output(processes.program, "--version").strip()
    # conda-forge's compiler comes with npm and a current Node.js.
    newer = pathlib.Path(tool("tsc", "typescript=5.9")).parent
    address = processes.node("--bootstrap").wait_until_running().address
    options = {"cwd": tmp_path, "env": os.environ | {"PATH": f"{newer}:{os.environ['PATH']}", "RAFTORAL_ADDRESS": address}}
    alone = ["--offline", "--no-audit", "--no-update-notifier", "--cache", tmp_path / "cache", "--prefix", tmp_path]
    output("npm", "install", *alone, packages / f"raftoral-{version}.tgz", **options)
    sources = [shutil.copy(REPOSITORY / name, tmp_path) for name in ("Examples/Functions/order.mts", "Tests/TypeScript/typed.mts")]
    for compiler in "/usr/bin/tsc", newer.parent / "lib/node_modules/typescript/bin/tsc":
        output(compiler, "--strict", "--target", "es2022", "--module", "node16", *sources, **options)
    assert output("node", "order.mjs", **options) == "charged for a book\nshipped a book\n"
    assert output("node", "-p", "require('raftoral/testing').serve.name", cwd=tmp_path) == "serve\n"
