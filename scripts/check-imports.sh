#!/usr/bin/env bash
# Holds the sources to the import table of docs/internals/architecture.md. SwiftPM's own check misses an undeclared import
# that arrives through another dependency, so the sources are scanned as well.
set -euo pipefail
cd "$(dirname "$0")/.."

libraries='Glibc|Foundation|FoundationEssentials|Synchronization|Dispatch'
# Of our own modules: the folder. Libraries by their names.
declare -A own=(
    [Base]=""
    [Telemetry]="Base"
    [Raft]="Base"
    [Workflow]="Base"
    [Storage]="Base|Raft|CSQLite|CChecksum"
    [StorageTesting]="Base|Storage"
    [Transport]="Base|Telemetry|CNGHTTP2|COpenSSLShims|CZlib"
    [Protobuf]="Base|CProtobuf"
    [Messages]="Base|Protobuf|Raft|Workflow|CProtobuf|CMessages"
    [TemporalMessages]="Base|Protobuf|CProtobuf|CTemporalMessages"
    [Engine]="Base|Workflow|Protobuf|TemporalMessages"
    [Access]="Base|Transport"
    [ClusterClient]="Base|Transport|Protobuf|Messages"
    [Snapshots]="Base|Telemetry|Raft|Storage|Transport|Messages"
    [Backup]="Base|Raft|Storage|Transport|Messages|Snapshots"
    [Node]="Base|Telemetry|Raft|Workflow|Storage|Transport|Messages|TemporalMessages|Engine|Protobuf|Access|ClusterClient|Snapshots|Backup|CMessages|CRequestCheck"
    [Reactor]="Base|Telemetry|CUV|CUVShims|CMicroHTTPDShims"
    [Raftoral]="Base|Telemetry|Raft|Workflow|Storage|Transport|Protobuf|Messages|Access|ClusterClient|Snapshots|Node|Reactor"
    [Testing]="Base|Node|Reactor|Storage"
    [Tracing]="Workflow"
    [Lifecycle]=""
    [Simulator]="Base|Raft|Workflow|Storage|StorageTesting|Transport|Messages|TemporalMessages|Engine|Protobuf|ClusterClient|Node"
    [SimulatorName]="Simulator"
    [SimulatorCommand]="Base|Simulator"
    [ClientCommands]="Base|Telemetry|Workflow|Storage|Transport|Protobuf|Messages|Access|ClusterClient|Reactor"
    [CommandLine]="Base|Workflow|Storage|Node|Reactor|ClientCommands"
)
declare -A others=(
    [Base]="Glibc"
    [Telemetry]="Logging|Glibc|Synchronization"
    [Raft]="DequeModule"
    [Workflow]="DequeModule|HeapModule|FoundationEssentials|Glibc|Synchronization"
    [Storage]="DequeModule|Glibc"
    [Transport]="DequeModule|HeapModule|Glibc"
    [Protobuf]="Glibc"
    [Engine]="DequeModule|HeapModule"
    [Node]="Logging|DequeModule"
    [Reactor]="DequeModule|HeapModule|Glibc|Synchronization"
    [Raftoral]="CoreMetrics|Logging|$libraries"
    [Testing]="Raftoral|Logging"
    [Tracing]="Tracing"
    [Lifecycle]="Raftoral|ServiceLifecycle"
    [Simulator]="Logging|DequeModule|HeapModule|$libraries"
    [SimulatorCommand]="ArgumentParser|$libraries"
    [ClientCommands]="ArgumentParser|$libraries"
    [CommandLine]="Raftoral|ArgumentParser|Logging|$libraries"
)
# Calls of a C library stand in one module only.
declare -A calls=([uv_]=Reactor [MHD_]=Reactor [nghttp2_]=Transport [protobuf_c_]=Protobuf [sqlite3_]=Storage)

failed=0
for module in "${!own[@]}"; do
    found=$(grep -rnE '^(@[_a-zA-Z()]+ )*((public|internal|private|package) )?import ' "Sources/$module" --include='*.swift' \
        | grep -vE "import ((struct|class|enum|func|protocol|var|let|typealias) )?(Raftoral(${own[$module]:--})|${others[$module]:--})(\.|$| )" || true)
    if [ -n "$found" ]; then
        echo "$module may not import (docs/internals/architecture.md, \"Targets\"):" >&2
        echo "$found" >&2
        failed=1
    fi
done
for call in "${!calls[@]}"; do
    found=$(grep -rnE "(^|[^a-zA-Z0-9_])${call}[a-z]+[a-z0-9_]*\(" Sources --include='*.swift' | grep -v "^Sources/${calls[$call]}/" || true)
    if [ -n "$found" ]; then
        echo "$call… is called outside of ${calls[$call]}:" >&2
        echo "$found" >&2
        failed=1
    fi
done
traps=$(grep -rnE 'try!|fatalError\(|usleep\(|Thread\.sleep|as! ' Sources --include='*.swift' || true)
if [ -n "$traps" ]; then
    echo "forbidden calls:" >&2
    echo "$traps" >&2
    failed=1
fi
# Lines that others cause are held back by the RateLimitedLogger; PeerLinks has one for each peer.
lines=$(grep -rnE 'logger\.(trace|debug|info|notice|warning|error|critical|log)\(' Sources/{Node,Snapshots,Backup,Access,Transport,Messages,Reactor} --include='*.swift' \
    | grep -vE '^Sources/Node/PeerLinks\.swift:' || true)
if [ -n "$lines" ]; then
    echo "log lines past the gate (use Node.log):" >&2
    echo "$lines" >&2
    failed=1
fi
exit $failed
