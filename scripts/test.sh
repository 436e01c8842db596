#!/usr/bin/env bash
# Runs `make check`, builds once and runs every test: XCTest, the Raft traces, the Python tests against the built program, the
# simulator, the fuzz targets. Arguments: some of these parts.
# Each runner's own closing lines go to the terminal; a table of the parts follows. Fails if any part fails.
#
# Tests with real clocks run in the foreground, one part after the other. Parts that only compute run in the background with
# a low priority, so they take the processor time that the others leave.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

all=(check xctest conformance python simulator fuzz)
parts=("$@")
(($#)) || parts=("${all[@]}")
for name in "${parts[@]}"; do
    [[ " ${all[*]} " == *" $name "* ]] || { echo "test: there is no part '$name'. The parts are: ${all[*]}" >&2; exit 64; }
done
wanted() { [[ " ${parts[*]} " =~ \ ($1)\  ]]; }

. scripts/testing/parts.sh
# Variables of the `make` that runs this are not for those that it runs.
unset MAKEFLAGS MAKEOVERRIDES MFLAGS PARTS
cores=$(nproc)
part_logs=.build/test-logs
rm -rf "$part_logs"
mkdir -p "$part_logs"

# Optimized libraries take longer to build, and the tests repay that several times. Assertions and overflow checks stay on.
# The build has its own folder, so that it and `swift build` do not undo each other.
swift_options=(-c release --scratch-path .build/test -debug-info-format "${DEBUG_INFO:-none}")
bin=$PWD/.build/test/release
# The simulator makes many short-lived objects, for which the C library's allocator is slow.
allocator=libjemalloc.so.2

# Before parts run beside each other: apt and SwiftPM each allow one writer.
packages() {
    # Machines in network namespaces, with links that can be cut; the official client of Go; a browser for the page; packages.
    scripts/deps.sh shellcheck iproute2 nftables golang-go golang-google-grpc-dev chromium eslint node-typescript \
        dpkg-dev binutils nginx &&
        RAFTORAL_OPTIMIZE=1 swift package --scratch-path .build/test resolve
}

build() { RAFTORAL_OPTIMIZE=1 scripts/swift-build.sh --build-tests --no-verifiers "${swift_options[@]}" -j "$cores"; }

xctest() {
    local program=$bin/raftoralPackageTests.xctest code=0 module
    for module in $(scripts/testing/test-modules.sh); do
        [ -d "$bin/${module}Tests.build" ] ||
            { echo "test: Tests/${module}Tests was not built: add it to Package.swift" >&2; code=1; }
    done
    python3 -B scripts/testing/xctest.py "$program" "$part_logs/xctest" --jobs "${TEST_JOBS:-$cores}" --simulator-allocator "$allocator" |
        tee "$part_logs/xctest.log" || code=1
    "$program" --testing-library swift-testing || code=1
    return "$code"
}

conformance() { scripts/testing/conformance.sh "$bin/raft-conformance"; }

# These tests mostly wait, so more workers than cores pay. The tests of one file stay together: they share nodes.
python_tests() {
    local python
    python=$(scripts/venv.sh) || return 1
    RAFTORAL="$bin/raftoral" "$python" -m pytest Tests/Python -q --durations 10 \
        -n "${TEST_JOBS:-$((cores + 1))}" --dist loadfile --no-loadscope-reorder --max-worker-restart 0 |
        tee "$part_logs/python.log"
}

# Other seeds for each change, drawn from what is tested: whoever tests the same sources gets the same ones, so that a rare
# failure is seen before a change lands, not after. They are printed; `make simulate COUNT=1000` is the hunt.
first_seed() {
    local content
    content=$(git rev-parse --verify --quiet 'HEAD^{tree}') ||
        content=$(find Package.swift Sources -type f | LC_ALL=C sort | xargs cat | sha1sum)
    echo $((16#${content:0:10}))
}

simulator() {
    LD_PRELOAD=$allocator nice -n 19 "$bin/raftoral-sim" --seed "${SIMULATOR_SEED:-$(first_seed)}" --count "${SIMULATOR_SEEDS:-36}"
}

# The same inputs for the same sources, like the seeds; `make fuzz` is the hunt.
# With its low priority the fuzzer may wait long for a core, so only an input that takes 10 minutes counts as a hang.
fuzz() {
    local runs=${FUZZ_RUNS:-20000} seed
    seed=$(($(first_seed) % 4294967295 + 1))
    echo "$runs inputs for each target, seed $seed"
    RUNS_EACH=$runs SEED=$seed HANG_SECONDS=600 nice -n 19 scripts/fuzz.sh
}

stop_after_failure() {
    ((failed)) || return 0
    table
    exit 1
}

part packages packages
stop_after_failure
! wanted fuzz || start_part fuzz fuzz
! wanted check || part check make --no-print-directory check
stop_after_failure
! wanted 'xctest|conformance|python|simulator' || part build build
stop_after_failure
! wanted simulator || start_part simulator simulator
! wanted xctest || part xctest xctest
! wanted conformance || part conformance conformance
! wanted python || part python python_tests
! wanted simulator || finish_part simulator
! wanted fuzz || finish_part fuzz
scripts/testing/reference-data.sh || (($? == 1)) || failed=1
table
# The runners' own lists of failures are far above by now.
((failed == 0)) || grep -shE '^(E   |(FAILED|ERROR) [A-Z])' "$part_logs"/{xctest,python}.log | cut -c -200 | tail -n 12
exit "$failed"
