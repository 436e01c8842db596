#!/usr/bin/env bash
# Checks the default traits from a user's package, which fetches swift-log and the other packages. One build serves the tests
# and the program of Tests/Adapters, and the examples of all releases. A second one compiles that program against release 0.4.0.
# Exit code 77: the packages cannot be fetched.
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "$0")/../.."
. scripts/adapters/user-package.sh

folder=$PWD/.build/adapters
libraries='[
    raftoral("Raftoral"), raftoral("RaftoralTesting"), raftoral("RaftoralTracing"), raftoral("RaftoralLifecycle"),
    .product(name: "Logging", package: "swift-log"), .product(name: "CoreMetrics", package: "swift-metrics"),
    .product(name: "InMemoryTracing", package: "swift-distributed-tracing"),
    .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
]'

# Writes a package with the program and these further targets, and fetches its dependencies.
prepare() { # PACKAGE RAFTORAL TARGETS
    write_manifest "$1" ".package(name: \"raftoral\", path: \"$2\"), $(grep '^ *\.package(url:' Package.swift)" \
        ".executableTarget(name: \"program\", dependencies: $libraries, path: \"Adapters/Program\"), $3"
    rm -rf "$1/Adapters"
    cp -Rp Tests/Adapters "$1"
    GIT_TERMINAL_PROMPT=0 swift package --package-path "$1" resolve 2>&1 | tee "$1/resolve.log" && return
    grep -qE "Failed to clone repository|Couldn.t fetch updates|remote.origin.url. failed" "$1/resolve.log" || exit 1
    echo "the Swift packages of the default traits cannot be fetched"
    exit 77
}

run_program() { # PACKAGE
    local line
    "$1/.build/debug/program" | tee "$1/program.log"
    for line in '^raftoral [a-z]* Raftoral' '^raftoral.test has the level warning$' \
        '^raftoral.workflow info program says hello \["run", "type", "workflow"\]$'; do
        grep -q "$line" "$1/program.log" || { echo "adapters: LoggingSystem got no line that matches $line" >&2; exit 1; }
    done
}

commits=$(scripts/testing/previous-release.sh --all)
# Release 0.4.0 is the last one without traits.
release=$(PREVIOUS=c35b7949 scripts/testing/previous-release.sh)

package=$folder/current
targets=$(add_examples "$package" "$commits")
prepare "$package" "$PWD" "$targets .testTarget(name: \"AdaptersTests\", dependencies: $libraries, path: \"Adapters/Tests\")"
echo "adapters: building against this version"
swift build --package-path "$package" -debug-info-format none --build-tests
"$package/.build/debug/userPackageTests.xctest"
run_program "$package"
run_examples "$package" "$commits"

package=$folder/released
mkdir -p "$folder/raftoral"
git archive "$release" | tar -x -C "$folder/raftoral"
prepare "$package" "$folder/raftoral" ""
echo "adapters: building the program against release 0.4.0"
swift build --package-path "$package" -debug-info-format none --product program
run_program "$package"
