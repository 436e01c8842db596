"""Holds the sources to the table `imports` of Package.swift, and to the rules for calls. Prints one line for each mistake.

SwiftPM alone accepts an import of any module that lies below a dependency.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

IMPORT = re.compile(r"^(?:@\w+(?:\(\w+\))? )*(?:\w+ )?import (?:(?:struct|class|enum|func|protocol|var|let|typealias) )?(\w+)")
# The functions of a C library are called in one module only.
C_CALLS = {"uv_": "Reactor", "MHD_": "Reactor", "raftoral_curl_": "Reactor", "nghttp2_": "Transport", "http_parser_": "Transport", "protobuf_c_": "Protobuf", "sqlite3_": "Storage", "XML_": "ObjectStores"}
FORBIDDEN_CALL = re.compile(r"try!|fatalError\(|usleep\(|Thread\.sleep|as! ")
# A dependency may change such a member in any release. The exception belongs to the standard library, whose ABI has it.
UNDERSCORED_MEMBER = re.compile(r"\._(?!withUnsafeGuaranteedRef\b)[A-Za-z]\w*")
LOGGER_CALL = re.compile(r"\blogger\(")
# Others can cause the log lines of these modules. PeerLinks has a limiter of its own for each peer.
RATE_LIMITED = {"Access", "Cluster", "Features", "Migrations", "Node", "Reactor", "Router", "Transport", "Workflows"}
# A migration ends before the node serves, so nobody else can cause its lines, and each of them tells of progress.
MIGRATION_LOG = "machines(configuration) { logger(.notice,"

# All that clients and workers may build and link. These modules import only each other.
LIGHT_MODULES = {
    "Client", "Worker", "WorkerLifecycle", "Tracing",
    "LibC", "Base", "Telemetry", "Transport", "Reactor", "Protobuf", "CoreMessages", "CoreTemporalMessages",
    "Credentials", "ClusterClient", "Model", "Runtime", "RemoteRuntime",
    "CUV", "CUVShims", "CCurlShims", "CNGHTTP2", "CHTTPParser", "COpenSSLShims", "CZlib", "CProtobuf", "CMessages", "CTemporalMessages",
    "Dispatch", "FoundationEssentials", "Synchronization", "Logging", "CoreMetrics", "ServiceLifecycle", "swift-distributed-tracing",
}  # fmt: skip


def rules(manifest: str) -> dict[str, set[str]]:
    table = manifest.split("let imports: KeyValuePairs = [")[1].split("\n]")[0]
    return {folder: set(names.split()) for folder, names in re.findall(r'"([\w/-]+)":\s+"([^"]*)"', table)}


def mistakes(root: Path) -> Iterator[str]:
    table = rules((root / "Package.swift").read_text())
    yield from layer_mistakes(table)
    yield from light_mistakes(table)
    for folder, allowed in table.items():
        module = Path(folder).name
        used = set()
        for path in sorted((root / "Sources" / folder).rglob("*.swift")):
            for number, line in enumerate(path.read_text().splitlines(), 1):
                place = f"{path.relative_to(root)}:{number}"
                if found := IMPORT.match(line):
                    name = "swift-distributed-tracing" if found[1] == "Tracing" else found[1].removeprefix("Raftoral") or found[1]
                    used.add(name)
                    if name not in allowed | {"Base", "Telemetry"}:
                        yield f"{place}: {module} may not import {name}: see `imports` in Package.swift"
                yield from (f"{place}: {mistake}" for mistake in call_mistakes(line, module, path))
        # A new feature finds its imports allowed.
        for name in sorted(allowed - used) if module != "Features" else []:
            yield f"Package.swift: no file of {module} imports {name}: remove it from `imports`"


def layer_mistakes(table: dict[str, set[str]]) -> Iterator[str]:
    # Generated messages stand on the first layer.
    layers = {Path(folder).name: 1.5 if folder.startswith("Generated/") else int(folder[0]) for folder in table}
    for folder, allowed in table.items():
        for name in sorted(allowed):
            if layers.get(name, 0) > layers[Path(folder).name]:
                yield f"Package.swift: {folder} may not import {name}, which is in a higher layer"


def light_mistakes(table: dict[str, set[str]]) -> Iterator[str]:
    for folder, allowed in table.items():
        if Path(folder).name in LIGHT_MODULES - {"LibC"}:
            for name in sorted(allowed - LIGHT_MODULES):
                yield f"Package.swift: {folder} may not import {name}: see docs/internals/architecture.md#light-modules"


def call_mistakes(line: str, module: str, path: Path) -> Iterator[str]:
    for prefix, owner in C_CALLS.items():
        if module != owner and re.search(rf"\b{prefix}[A-Za-z]\w*\(", line):
            yield f"{prefix}… is called outside of {owner}"
    if found := FORBIDDEN_CALL.search(line):
        yield f"'{found[0].strip()}' traps or blocks the loop"
    if "Generated" not in path.parts and (found := UNDERSCORED_MEMBER.search(line)):
        yield f"'{found[0]}' is underscored: use documented API"
    if module in RATE_LIMITED and path.name != "PeerLinks.swift" and LOGGER_CALL.search(line) and MIGRATION_LOG not in line:
        yield "the line passes the rate limit: use NodeContext.log"


if __name__ == "__main__":
    lines = list(mistakes(Path(sys.argv[1] if len(sys.argv) > 1 else ".")))
    sys.stderr.writelines(f"{line}\n" for line in lines)
    sys.exit(bool(lines))
