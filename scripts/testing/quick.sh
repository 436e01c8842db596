#!/usr/bin/env bash
# Builds one module with what its tests need, and runs these tests.
#   quick.sh MODULE [FILTER]    FILTER is a regular expression for a part of CLASS/TEST
set -euo pipefail
cd "$(dirname "$0")/../.."
module=${1:-} filter=${2:-}

modules=$(scripts/testing/test-modules.sh)
if ! grep -qxF -- "$module" <<<"$modules"; then
    problem="there is no folder Tests/Swift/${module}Tests"
    [ -n "$module" ] || problem="MODULE is missing"
    echo "quick: $problem. Run 'make quick MODULE=NAME [FILTER=PATTERN]' with one of: $(xargs <<<"$modules")" >&2
    exit 64
fi

# Package.swift then keeps only this test target and what it depends on.
export RAFTORAL_QUICK=$module
scripts/swift-build.sh quick --build-tests

# `swift test` passes when its filter matches nothing.
selection="^${module}Tests\..*${filter:+($filter)}"
options=(--disable-default-traits --skip-build -c release --scratch-path .build/swiftpm/quick)
listed=$(swift test list "${options[@]}")
if ! grep -qE -- "$selection" <<<"$listed"; then
    echo "quick: no test of ${module}Tests matches FILTER='$filter'. '.build/quick/raftoralPackageTests.xctest --list-tests' prints the names" >&2
    exit 64
fi
exec swift test "${options[@]}" --filter "$selection"
