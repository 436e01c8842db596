"""On a system without apt, scripts/deps.sh lists what to install."""

import shutil
import subprocess

from support.reference_data import REPOSITORY


def deps(folder, *missing):
    """Runs the script with nothing in its PATH but stand-ins. They lack the `missing` programs and headers."""
    programs = dict.fromkeys(["swift", "pkg-config", "ld", "curl", "pgrep", "python3", "protoc", "protoc-c"], "true")
    # Asked for the path of an archive, the compiler names a file that exists.
    programs["cc"] = "".join(f'[ "$3" != {name} ] && ' for name in missing) + 'echo "$0"'
    for name in programs.keys() - set(missing):
        (folder / name).write_text(f"#!/bin/sh\n{programs[name]}\n")
        (folder / name).chmod(0o755)
    command = [shutil.which("bash"), REPOSITORY / "scripts/deps.sh"]
    done = subprocess.run(command, env={"PATH": str(folder)}, capture_output=True, text=True, check=False, timeout=120)
    return done.returncode, done.stdout + done.stderr


def test_a_complete_system_passes_silently(tmp_path):
    assert deps(tmp_path) == (0, "")


def test_only_what_is_missing_is_listed_with_its_debian_package(tmp_path):
    code, printed = deps(tmp_path, "uv.h", "protoc")
    advice, *rows = (" ".join(line.split()) for line in printed.splitlines())
    assert code == 1 and "has no apt" in advice
    assert rows == ["uv.h (in Debian: libuv1-dev)", "protoc (in Debian: protobuf-compiler)"]


def test_a_missing_toolchain_is_named(tmp_path):
    code, printed = deps(tmp_path, "swift")
    assert code == 1 and "the Swift toolchain" in printed
