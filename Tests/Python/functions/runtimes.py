"""Other runtimes for the workers of the conformance cases. Each comes from conda-forge, and is installed once.

Their names are `python` and `nodejs` for the newest, or with a version as in `python=3.12`, and `bun`, `deno` and `minified`.
"""

import atexit
import fcntl
import functools
import re
import shutil
import subprocess
import tempfile
import tomllib
from pathlib import Path

from support.reference_data import REPOSITORY

LANGUAGES = {"python": "python"} | dict.fromkeys(("nodejs", "bun", "deno", "minified"), "typescript")
# What the workers, and the tests that have the SDK in their own process, import besides the SDK's dependencies.
TEST_PACKAGES = ["anyio", "asyncssh", "attrs", "boto3", "django", "flask", "flask-cors", "fsspec", "gevent", "grpcio-tools"]
TEST_PACKAGES += ["hypothesis", "moto", "msgspec", "numpy", "opentelemetry-sdk", "pandas", "paramiko", "pytest", "s3fs", "sqlmodel"]
TEST_PACKAGES += ["temporalio"]
# No runtime may report to its maker, or look for updates.
QUIET = ["env", "DO_NOT_TRACK=1", "DENO_NO_UPDATE_CHECK=1"]


def language_of(runtime):
    return LANGUAGES.get(runtime.partition("=")[0])


@functools.cache
def installed(program, package):
    command = ["env", "FROM_CONDA=1", REPOSITORY / "scripts/testing/conda-tool.sh", program, package, package.replace("=", "-")]
    return Path(subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip())


@functools.cache
def python(runtime):
    program = installed("python", runtime)
    needed = tomllib.loads((REPOSITORY / "SDKs/Python/pyproject.toml").read_text())["project"]["dependencies"]
    lines = (REPOSITORY / "Tests/Python/requirements.txt").read_text().splitlines()
    versions = {re.match(r"[\w-]*", line)[0]: line.partition(" ")[0] for line in lines}
    needed += [versions.get(name, name) for name in TEST_PACKAGES]
    stamp = program.parents[1] / ".installed"
    # Of several test processes one installs them, and the others wait.
    with stamp.open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if stamp.read_text().splitlines() != needed:
            flags = ["--quiet", "--disable-pip-version-check", "--no-compile", "--only-binary=:all:"]
            subprocess.run([program, "-m", "pip", "install", *flags, *needed], check=True)
            stamp.write_text("\n".join(needed))
    return program


@functools.cache
def project():
    """A folder with the test programs and the built SDK, as npm installs it. With NODE_PATH, Bun and Deno ignore its `exports`."""
    folder = Path(tempfile.mkdtemp(prefix="raftoral-project-"))
    atexit.register(shutil.rmtree, folder)
    (folder / "package.json").write_text('{"type": "commonjs", "dependencies": {"raftoral": "*"}}')
    shutil.copytree(REPOSITORY / "Tests/TypeScript", folder / "Tests/TypeScript")
    shutil.copytree(REPOSITORY / "SDKs/TypeScript", folder / "node_modules/raftoral")
    # Some programs import internal files by this path.
    (folder / "SDKs").mkdir()
    (folder / "SDKs/TypeScript").symlink_to(folder / "node_modules/raftoral")
    return folder


def bundle(esbuild, source, target, *flags):
    subprocess.run([esbuild, source, "--bundle", "--platform=node", "--log-level=warning", f"--outfile={target}", *flags], check=True)
    return target


@functools.cache
def javascript(runtime, program):
    """The command that runs a program of Tests/TypeScript."""
    source = project() / program.relative_to(REPOSITORY)
    if runtime == "minified":
        # Node.js prints the source line of an uncaught error first. One that fills the pipe would cut off the message.
        target, flags = source.with_name(f"minified_{source.name}"), ["--minify", "--line-limit=1000"]
        return "node", bundle(installed("esbuild", "esbuild"), source, target, *flags)
    if runtime == "bun":
        return *QUIET, installed("bun", runtime), "--no-install", source
    if runtime == "deno":
        cache = f"DENO_DIR={project() / 'deno'}"
        return *QUIET, "NO_COLOR=1", cache, installed("deno", runtime), "run", "--allow-all", "--cached-only", source
    return installed("node", runtime), source
