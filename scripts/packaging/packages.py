"""Makes the packages for Debian, pip and npm, with a program that is built already."""

import argparse
from pathlib import Path

from package_debian import build_debian
from package_node import build_tarball
from package_program import Program
from package_wheel import build_sdk_wheel, build_wheel

PATTERNS = ("raftoral_*.deb", "raftoral-*.whl", "raftoral-*.tgz", "sdk/raftoral-*")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the program raftoral")
    parser.add_argument("folder", type=Path, help="where the packages are written; earlier ones there are deleted")
    arguments = parser.parse_args()
    program = Program(arguments.program.resolve())
    arguments.folder.mkdir(parents=True, exist_ok=True)
    for earlier in [path for pattern in PATTERNS for path in arguments.folder.glob(pattern)]:
        earlier.unlink()
    for build in (build_debian, build_sdk_wheel, build_wheel, build_tarball):
        package = build(program, arguments.folder)
        print(f"packages: {package}, {package.stat().st_size >> 10} KiB")
    if program.further_libraries:
        print(f"packages: only for this machine, because the program needs {', '.join(program.further_libraries)}")


if __name__ == "__main__":
    main()
