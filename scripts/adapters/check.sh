#!/usr/bin/env bash
# Checks the default traits from a user's package, which fetches swift-log and the other packages: the tests and the program of
# Tests/Swift/Adapters. Exit code 77: the packages cannot be fetched.
set -euo pipefail
cd "$(dirname "$0")/../.."

package=$PWD/.build/adapters
mkdir -p "$package"
cat >"$package/Package.swift" <<SWIFT
// swift-tools-version: 6.2
import PackageDescription

func raftoral(_ product: String) -> Target.Dependency { .product(name: product, package: "raftoral") }

let libraries: [Target.Dependency] = [
    raftoral("Raftoral"), raftoral("RaftoralTesting"), raftoral("RaftoralTracing"), raftoral("RaftoralLifecycle"),
    .product(name: "Logging", package: "swift-log"), .product(name: "CoreMetrics", package: "swift-metrics"),
    .product(name: "InMemoryTracing", package: "swift-distributed-tracing"),
    .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
]

let package = Package(
    name: "user",
    dependencies: [
        .package(name: "raftoral", path: "$PWD"),
$(grep '^ *\.package(url:' Package.swift)
    ],
    targets: [
        .executableTarget(name: "program", dependencies: libraries, path: "Adapters/Program"),
        .testTarget(name: "AdaptersTests", dependencies: libraries, path: "Adapters/Tests"),
    ]
)
SWIFT
rm -rf "$package/Adapters"
cp -Rp Tests/Swift/Adapters "$package"

if ! GIT_TERMINAL_PROMPT=0 swift package --package-path "$package" resolve 2>&1 | tee "$package/resolve.log"; then
    grep -qE "Failed to clone repository|Couldn.t fetch updates|remote.origin.url. failed" "$package/resolve.log" || exit 1
    echo "the Swift packages of the default traits cannot be fetched"
    exit 77
fi

swift build --package-path "$package" -debug-info-format none --build-tests
"$package/.build/debug/userPackageTests.xctest"
"$package/.build/debug/program" | tee "$package/program.log"
for line in '^raftoral [a-z]* Raftoral' '^raftoral.test has the level warning$' \
    '^raftoral.workflow info program says hello \["run", "type", "workflow"\]$'; do
    grep -q "$line" "$package/program.log" || { echo "adapters: LoggingSystem got no line that matches $line" >&2; exit 1; }
done
