"""Starts an application with all that it needs: `python3 Examples/Applications/run.py jobs`. README.md describes it."""

import argparse
import contextlib
import importlib.util
import os
import re
import shutil
import signal
import subprocess
import sys
import time
import tomllib
import venv
from collections.abc import Iterator, Sequence
from pathlib import Path

HERE = Path(__file__).resolve().parent
CLONE = HERE.parent.parent
# A process that has not ended this long after SIGTERM is killed.
STOP_SECONDS = 40


def prepend(variable: str, folder: Path) -> None:
    os.environ[variable] = os.pathsep.join(filter(None, [str(folder), os.environ.get(variable)]))


def install(folder: Path, data: Path) -> None:
    """Uses the SDK that is installed, or else that of the clone."""
    prepend("PATH", Path(sys.executable).parent)
    if (folder / "requirements.txt").exists():
        packages, is_virtual = ["-r", "requirements.txt"], sys.prefix != sys.base_prefix
        if not is_virtual:
            if not (data / "venv/bin/pip").exists():
                venv.create(data / "venv", with_pip=True)
            prepend("PATH", data / "venv/bin")
        if not is_virtual or not importlib.util.find_spec("raftoral"):
            packages += tomllib.loads(in_clone("SDKs/Python/pyproject.toml").read_text())["project"]["dependencies"]
            prepend("PYTHONPATH", CLONE / "SDKs/Python")
        subprocess.run(["python", "-m", "pip", "install", "-q", "--disable-pip-version-check", *packages], cwd=folder, check=True)
    if (folder / "tsconfig.json").exists():
        prepend("PATH", folder / "node_modules/.bin")
        if not (folder / "node_modules/raftoral").exists():
            subprocess.run([in_clone("scripts/packaging/build-typescript.sh")], check=True)
            prepend("NODE_PATH", CLONE / ".build/node_modules")


def in_clone(path: str) -> Path:
    if not (CLONE / path).exists():
        sys.exit("Raftoral is missing: run this in a clone, or in a virtual environment that has the wheel for Linux")
    return CLONE / path


def server_program() -> Path:
    if found := shutil.which(os.environ.get("RAFTORAL", "raftoral")):
        return Path(found).resolve()
    subprocess.run(["make", "build", "BUILD=quick"], cwd=in_clone("Makefile").parent, check=True)
    return CLONE / ".build/quick/raftoral"


@contextlib.contextmanager
def running(command: Sequence[str | Path], folder: Path, stdout: int | None = None) -> Iterator[subprocess.Popen[str]]:
    """In a session of its own, so that Ctrl+C stops the workers before the server."""
    with subprocess.Popen(command, cwd=folder, stdout=stdout, text=True, start_new_session=True) as process:
        try:
            yield process
        finally:
            process.terminate()
            try:
                process.wait(STOP_SECONDS)
            except (subprocess.TimeoutExpired, KeyboardInterrupt):
                os.killpg(process.pid, signal.SIGKILL)


def address_of(server: subprocess.Popen[str]) -> str:
    for line in server.stdout or ():
        if found := re.search(r"TEMPORAL_ADDRESS=(\S+)", line):
            return found[1]
    sys.exit("the server did not start: see its message above. --server-port chooses another port")


def serve(folder: Path, data: Path, port: int, server_port: int) -> None:
    commands = dict(re.findall(r"^(\w+): *(.+)", (folder / "Procfile").read_text(), re.MULTILINE))
    # The settings of a real cluster must not reach an example.
    for name in [name for name in os.environ if name.startswith("RAFTORAL_")]:
        del os.environ[name]
    with contextlib.ExitStack() as stack:
        flags = ["dev", "--no-busy-wait", f"--port={server_port}", f"--data-dir={data / 'cluster'}"]
        processes = {"server": stack.enter_context(running([server_program(), *flags], folder, subprocess.PIPE))}
        address = address_of(processes["server"])
        os.environ.update(RAFTORAL_ADDRESS=address, PORT=str(port), DATA=str(data), PYTHONUNBUFFERED="1")
        subprocess.run(commands.pop("release", ":"), shell=True, cwd=folder, check=True)
        for name, command in commands.items():
            processes[name] = stack.enter_context(running(["sh", "-c", f"exec {command}"], folder))
        if "web" in commands:
            print(f"Application: http://127.0.0.1:{port}/")
        print(f"Web UI:      http://{address}/\nData:        {data}\nPress Ctrl+C to stop.", flush=True)
        while processes["server"].poll() != 0:
            for name, process in processes.items():
                if process.poll():
                    sys.exit(f"the process '{name}' has ended with status {process.returncode}: start again to continue its runs")
            time.sleep(0.2)


def main() -> None:
    parser = argparse.ArgumentParser(description="Starts an application, and a server for it.")
    parser.add_argument("name", choices=sorted(path.parent.name for path in HERE.glob("*/Procfile")))
    parser.add_argument("--port", type=int, default=8000, help="the application's port (default: 8000)")
    parser.add_argument("--server-port", type=int, default=7233, help="the port of the server and its web UI (default: 7233)")
    parser.add_argument("--data", type=Path, help="the folder for all data (default: raftoral-data in the application's folder)")
    given = parser.parse_args()
    folder = HERE / given.name
    data = (given.data or folder / "raftoral-data").resolve()
    data.mkdir(parents=True, exist_ok=True)
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, signal.default_int_handler)
    try:
        install(folder, data)
        serve(folder, data, given.port, given.server_port)
    except subprocess.CalledProcessError as error:
        sys.exit(f"{error} See its output above.")
    except KeyboardInterrupt:
        pass


if __name__ == "__main__":
    main()
