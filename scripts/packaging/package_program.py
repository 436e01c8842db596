"""What packages say about the program within: its version, the libraries that it needs, the licenses of those that it contains."""

import json
import os
import re
import subprocess
from collections.abc import Iterator
from functools import cached_property
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SUMMARY = "durable workflows in one program"
DESCRIPTION = """\
Raftoral runs workflows that continue where they were when a machine is
lost. Its nodes replicate by Raft, and need no database or queue beside
them. Workers and clients of Temporal's SDKs work with it unmodified.
"""
RUNTIMES = re.compile(r"(libc|libm|libstdc\+\+|libgcc_s|ld-linux[^.]*)\.so")


def output(*command: str | Path, folder: Path = ROOT) -> str:
    return subprocess.run(command, cwd=folder, check=True, stdout=subprocess.PIPE, text=True).stdout


class Program:
    def __init__(self, path: Path) -> None:
        self.path = path
        self.version = output(path, "--version").strip()
        # Of the last commit, so that the same program gives the same packages.
        self.time = int(os.environ.get("SOURCE_DATE_EPOCH") or output("git", "log", "-1", "--format=%ct"))

    @cached_property
    def further_libraries(self) -> list[str]:
        """The shared libraries that it needs besides those of C and C++. The program of `make dist` needs none."""
        needed = re.findall(r"\(NEEDED\).*\[(.*)\]", output("readelf", "--dynamic", self.path))
        return [name for name in needed if not RUNTIMES.match(name)]

    def completions(self, zsh_folder: str) -> dict[str, str]:
        """The scripts by their paths below the prefix of an installation. Debian has its own folder for zsh."""
        paths = {
            "bash": "share/bash-completion/completions/raftoral",
            "zsh": f"share/zsh/{zsh_folder}/_raftoral",
            "fish": "share/fish/vendor_completions.d/raftoral.fish",
        }
        # The shell loads these files and does not run them.
        return {path: output(self.path, "completion", shell).removeprefix("#!/bin/bash\n") for shell, path in paths.items()}

    def newest_symbols(self, prefix: str) -> int:
        """For `GLIBC_2.`: the highest N of the versions `GLIBC_2.N` that it needs."""
        needs = output("readelf", "--version-info", self.path).partition("Version needs")[2]
        return max(map(int, re.findall(rf"Name: {re.escape(prefix)}(\d+)", needs)), default=0)

    @cached_property
    def static_libraries(self) -> list[str]:
        """The Debian packages whose archives `make dist` links."""
        scripts = "".join((ROOT / "scripts" / name).read_text() for name in ("packaging/dist.sh", "swift-build.sh"))
        names = set(re.findall(r"\blib[\w-]+\.a\b", scripts))
        archives = [path for name in names for path in Path("/usr/lib").glob(f"*-linux-gnu/{name}")]
        return sorted({line.partition(":")[0] for line in output("dpkg-query", "--search", *archives).splitlines()})

    @cached_property
    def licenses(self) -> str:
        parts = (f"{'=' * 78}\n{title}\n{'=' * 78}\n\n{path.read_text().strip()}\n\n" for title, path in self._license_files())
        return "".join(parts)

    def _license_files(self) -> Iterator[tuple[str, Path]]:
        toolchain = Path(json.loads(output("swift", "-print-target-info"))["paths"]["runtimeResourcePath"]).parents[1]
        # Debian's toolchain is in /usr/libexec/swift, and has its license where all of Debian's packages do.
        own, debian = toolchain / "share/swift/LICENSE.txt", toolchain / "../../share/doc/swiftlang/copyright"
        yield "The Swift runtime, Dispatch and Foundation", own if own.exists() else debian
        for name in self.static_libraries:
            yield output("dpkg-query", "--show", "--showformat=${source:Package} ${source:Version}", name), Path(
                f"/usr/share/doc/{name}/copyright"
            )
