#!/usr/bin/env bash
# Builds once and runs every test: XCTest, the Raft traces, the Python tests against the built program, the simulator, the fuzz
# targets.
# Each runner's own closing lines go to the terminal; a table of the parts follows. Fails if any part fails.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

jobs=$(nproc)
. scripts/parts.sh

build() { scripts/swift-build.sh --build-tests -j "$jobs"; }

xctest() { swift test --skip-build; }

conformance() { scripts/conformance.sh "$bin/raft-conformance"; }

python_tests() {
    local python
    # Machines in network namespaces, with links that can be cut; the official client of Go.
    scripts/deps.sh iproute2 nftables golang-go golang-google-grpc-dev || return 1
    python=$(scripts/venv.sh) || return 1
    RAFTORAL="$bin/raftoral" "$python" -m pytest Tests/Python -q
}

# Other seeds for each change, drawn from what is tested: whoever tests the same sources gets the same ones, so that a rare
# failure is seen before a change lands, not after. They are printed; `make simulate COUNT=1000` is the hunt.
first_seed() {
    local content
    content=$(git rev-parse --verify --quiet 'HEAD^{tree}') ||
        content=$(find Package.swift Sources -type f | LC_ALL=C sort | xargs cat | sha1sum)
    echo $((16#${content:0:10}))
}

simulator() { "$bin/raftoral-sim" --seed "${SIMULATOR_SEED:-$(first_seed)}" --count "${SIMULATOR_SEEDS:-36}"; }

# The same inputs for the same sources, like the seeds; `make fuzz` is the hunt.
fuzz() {
    local runs=${FUZZ_RUNS:-20000} seed
    wait "$fuzz_build"
    seed=$(($(first_seed) % 4294967295 + 1))
    echo "$runs inputs for each target, seed $seed"
    RUNS_EACH=$runs SEED=$seed scripts/fuzz.sh
}

part build build
if ((failed)); then
    table
    exit 1
fi
bin=$(swift build --show-bin-path)
part xctest xctest
part conformance conformance
# The fuzz targets need a build of their own. It takes the processor time that the Python tests leave: they mostly wait.
BUILD_ONLY=1 nice -n 19 scripts/fuzz.sh >/dev/null 2>&1 &
fuzz_build=$!
part python python_tests
part simulator simulator
part fuzz fuzz
table
scripts/reference-data.sh || (($? == 1)) || failed=1
exit "$failed"
