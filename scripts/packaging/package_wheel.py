"""The Python wheels. setuptools builds that of the SDK, and `wheel` repacks it with the program. package_program.py has the facts."""

import functools
import os
import platform
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from package_program import DESCRIPTION, ROOT, Program, output

SDK = ROOT / "SDKs/Python"
# The newest GLIBCXX_3.4.N that each manylinux_2_X promises, as auditwheel lists them.
CXX_VERSIONS = {28: 24, 31: 28, 34: 29, 35: 30, 39: 33}
USAGE = """
`raftoral dev` starts a node at 127.0.0.1:7233, and `raftoral dev --nodes 3` a cluster. In tests:

    await WorkflowEnvironment.start_local(dev_server_existing_path=raftoral.program())
"""


def platform_tag(program: Program) -> str:
    """PEP 600: manylinux_2_X runs on every common Linux with glibc 2.X, so it may need no other library."""
    promising = [glibc for glibc, newest in CXX_VERSIONS.items() if newest >= program.newest_symbols("GLIBCXX_3.4.")]
    if program.further_libraries or not promising:
        return f"linux_{platform.machine()}"
    return f"manylinux_2_{max(program.newest_symbols('GLIBC_2.'), promising[0])}_{platform.machine()}"


@functools.cache
def python() -> str:
    return output(ROOT / "scripts/venv.sh", "SDKs").strip()


def run_module(program: Program, *arguments: str | Path) -> None:
    environment = os.environ | {"SOURCE_DATE_EPOCH": str(program.time)}
    subprocess.run([python(), "-m", *arguments], env=environment, stdout=subprocess.DEVNULL, check=True)


def build_sdk_wheel(program: Program, folder: Path) -> Path:
    """It has a folder of its own, so that `raftoral-*.whl` matches one file."""
    # In the repository, setuptools would leave files behind, and pack those of an earlier build again.
    with tempfile.TemporaryDirectory() as project:
        shutil.copytree(SDK / "raftoral", f"{project}/raftoral", ignore=shutil.ignore_patterns("__pycache__"))
        for file in SDK / "pyproject.toml", ROOT / "LICENSE":
            shutil.copy(file, project)
        run_module(program, "pip", "wheel", "--no-index", "--no-deps", "--no-build-isolation", "--wheel-dir", folder / "sdk", project)
    [wheel] = folder.resolve().glob("sdk/raftoral-*.whl")
    return wheel


def build_wheel(program: Program, folder: Path) -> Path:
    """The wheel that `build_sdk_wheel` has written, with the program."""
    [sdk_wheel] = folder.glob("sdk/raftoral-*.whl")
    with tempfile.TemporaryDirectory() as unpacked:
        run_module(program, "wheel", "unpack", "--dest", unpacked, sdk_wheel)
        [info] = Path(unpacked).glob("*/*.dist-info")
        data = info.with_suffix(".data")
        (data / "scripts").mkdir(parents=True)
        shutil.copy(program.path, data / "scripts/raftoral")
        for path, text in program.completions("site-functions").items():
            (file := data / "data" / path).parent.mkdir(parents=True)
            file.write_text(text)
        (info / "licenses/THIRD-PARTY").write_text(program.licenses)
        (info / "METADATA").write_text(metadata_with_program((info / "METADATA").read_text()))
        tags = (info / "WHEEL").read_text().replace("py3-none-any", f"py3-none-{platform_tag(program)}")
        (info / "WHEEL").write_text(tags.replace("Root-Is-Purelib: true", "Root-Is-Purelib: false"))
        run_module(program, "wheel", "pack", "--dest-dir", folder, info.parent)
    [wheel] = folder.resolve().glob("raftoral-*.whl")
    return wheel


def metadata_with_program(metadata: str) -> str:
    """The program also serves Pythons that are too old for the SDK, and they get none of its dependencies."""
    [oldest] = re.findall(r"^Requires-Python: >=(.*)$", metadata, re.MULTILINE)
    metadata = re.sub(r"^Requires-Dist: [^;\n]*$", rf'\g<0>; python_version >= "{oldest}"', metadata, flags=re.MULTILINE)
    metadata = metadata.replace(f"Requires-Python: >={oldest}", "Requires-Python: >=3.9")
    return f"{metadata}Description-Content-Type: text/markdown\n\n{DESCRIPTION}{USAGE}"
