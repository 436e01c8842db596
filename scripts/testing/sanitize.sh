#!/usr/bin/env bash
# The Swift tests under a sanitizer: scripts/testing/sanitize.sh address|thread [TARGET…]. Without targets, all tests run.
# The output of each test class is in .build/sanitize-KIND.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit

kind=${1:?usage: $0 address|thread [TARGET…]}
shift
program=.build/$kind/release/raftoralPackageTests.xctest
logs=.build/sanitize-$kind
selection=$(IFS='|' && echo "^(${*:-.*})Tests\\.")

# Without optimized libraries, the simulator's tests would take hours.
scripts/swift-build.sh checked --build-tests --sanitize="$kind" --scratch-path ".build/$kind" || exit

# The program that prints backtraces hangs when it is started by a sanitized one.
export SWIFT_BACKTRACE=enable=no
# XCTest itself leaks.
export ASAN_OPTIONS=detect_leaks=0 TSAN_OPTIONS=halt_on_error=0
rm -rf "$logs"
failed=0
python3 -B scripts/testing/xctest.py "$program" "$logs" --jobs "${TEST_JOBS:-$(nproc)}" --filter "$selection" || failed=1
# Exit code 69 means that the selected targets have no tests of Swift Testing.
"$program" --testing-library swift-testing --filter "$selection" 2>&1 | tee "$logs/swift-testing.log" || (($? == 69)) || failed=1

reports=$(cat "$logs"/*.log | grep -cE '(WARNING|ERROR): (Address|Thread)Sanitizer|: runtime error:')
echo "$kind sanitizer: $reports reports"
((failed == 0 && reports == 0))
