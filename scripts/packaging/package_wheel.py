"""The Python wheels: https://packaging.python.org/specifications/binary-distribution-format/. package_program.py has the facts."""

import base64
import hashlib
import platform
import time
import tomllib
import zipfile
from pathlib import Path

from package_program import DESCRIPTION, ROOT, SUMMARY, Program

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


def record(path: str, data: bytes) -> str:
    return f"{path},sha256={base64.urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip('=')},{len(data)}\n"


def extra_fields(extra: str, requirements: list[str]) -> str:
    return f"Provides-Extra: {extra}\n" + "".join(f'Requires-Dist: {name}; extra == "{extra}"\n' for name in requirements)


def build_wheel(program: Program, folder: Path) -> Path:
    """The program and the SDK. The program also serves Pythons that are too old for the SDK."""
    data = {f"data/{path}": text.encode() for path, text in program.completions("site-functions").items()}
    return write_wheel(program, folder, platform_tag(program), {"scripts/raftoral": program.path.read_bytes(), **data})


def build_sdk_wheel(program: Program, folder: Path) -> Path:
    """It has a folder of its own, so that `raftoral-*.whl` matches one file."""
    (folder / "sdk").mkdir(exist_ok=True)
    return write_wheel(program, folder / "sdk", "any", {})


def write_wheel(program: Program, folder: Path, system: str, program_files: dict[str, bytes]) -> Path:
    version, tag = program.version.replace("-dev", ".dev0"), f"py3-none-{system}"
    info, project = f"raftoral-{version}.dist-info", tomllib.loads((SDK / "pyproject.toml").read_text())["project"]
    oldest = project["requires-python"].removeprefix(">=")
    metadata = (
        f"Metadata-Version: 2.1\nName: raftoral\nVersion: {version}\nSummary: {SUMMARY.capitalize()}\nLicense: Apache-2.0\n"
        + "".join(f'Requires-Dist: {name}; python_version >= "{oldest}"\n' for name in project["dependencies"])
        + "".join(extra_fields(*extra) for extra in project["optional-dependencies"].items())
        + f"Requires-Python: >={'3.9' if program_files else oldest}\nDescription-Content-Type: text/markdown\n\n"
        + (DESCRIPTION + USAGE if program_files else project["description"])
    )
    sources = sorted(path for path in SDK.glob("raftoral/**/*") if path.suffix in (".py", ".pyi", ".typed", ".binpb"))
    is_pure = str(not program_files).lower()
    files = {
        **{str(path.relative_to(SDK)): path.read_bytes() for path in sources},
        **{f"raftoral-{version}.data/{path}": data for path, data in program_files.items()},
        f"{info}/licenses/LICENSE": (ROOT / "LICENSE").read_bytes(),
        f"{info}/licenses/THIRD-PARTY": program.licenses.encode(),
        f"{info}/entry_points.txt": f"[pytest11]\nraftoral = {project['entry-points']['pytest11']['raftoral']}\n".encode(),
        f"{info}/METADATA": metadata.encode(),
        f"{info}/WHEEL": f"Wheel-Version: 1.0\nGenerator: raftoral\nRoot-Is-Purelib: {is_pure}\nTag: {tag}\n".encode(),
    }
    files[f"{info}/RECORD"] = ("".join(record(path, data) for path, data in files.items()) + f"{info}/RECORD,,\n").encode()
    wheel = folder.resolve() / f"raftoral-{version}-{tag}.whl"
    with zipfile.ZipFile(wheel, "w") as archive:
        for path, data in files.items():
            entry = zipfile.ZipInfo(path, time.gmtime(program.time)[:6])
            entry.external_attr = (0o100755 if ".data/scripts/" in path else 0o100644) << 16
            archive.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return wheel
