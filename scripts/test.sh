#!/usr/bin/env bash
# Runs one tier of the tests. Each runner's own closing lines go to the terminal; a table of the parts follows. Fails if any part fails.
#   test.sh TIER BUILD [PART…]
#   TIER     `first` is what `make test` runs, and `rest` what `make test-all` adds. scripts/testing/first-tier.sh divides them
#   BUILD    quick or checked: scripts/swift-build.sh
#   PART     a part that runs, or after a minus sign one that does not. Without any, all run
#
# Tests with real clocks run in the foreground, one part after the other. The Python tests mostly wait, so they begin as soon as
# the programs are built. What only computes runs in the background with a low priority, and takes the processor time that they
# leave: the checks, the build of the Swift tests, and the simulator.
#
# RAFTORAL_VARIANTS=all adds further seeds and variants, as `make release-check` does.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

tier=${1:-} build=${2:-}
[[ $tier == @(first|rest) ]] || { echo "test: run 'make test' or 'make test-all'" >&2; exit 64; }
[[ $build == @(quick|checked) ]] || { echo "test: the tests need assertions, so BUILD is quick or checked, not '$build'" >&2; exit 64; }
all=(check xctest conformance python simulator)
parts=() omitted=none
for name in "${@:3}"; do
    [[ " ${all[*]} " == *" ${name#-} "* ]] || { echo "test: there is no part '$name'. The parts are: ${all[*]}" >&2; exit 64; }
    if [[ $name == -* ]]; then omitted+="|${name#-}"; else parts+=("$name"); fi
done
((${#parts[@]})) || parts=("${all[@]}")

. scripts/testing/first-tier.sh
if [ "$tier" = first ]; then
    omitted+='|check|simulator' classes="^(?=$first_classes)" python_files=("${first_python_files[@]/#/Tests/Python/}")
else
    omitted+='|conformance' classes="^(?!$first_classes)" python_files=(Tests/Python "${first_python_files[@]/#/--ignore=Tests/Python/}")
fi
mapfile -t parts < <(printf '%s\n' "${parts[@]}" | grep -vxE "$omitted")
((${#parts[@]})) || { echo "test: the parts '${*:3}' have no tests in the tier '$tier'. 'make test-all' runs both tiers"; exit; }
wanted() { [[ " ${parts[*]} " =~ \ ($1)\  ]]; }

. scripts/testing/parts.sh
# Variables of the `make` that runs this are not for those that it runs.
unset MAKEFLAGS MAKEOVERRIDES MFLAGS PARTS BUILD
cores=$(nproc)
part_logs=.build/test-logs/$tier
rm -rf "$part_logs"
mkdir -p "$part_logs"

bin=$PWD/.build/$build
# The simulator makes many short-lived objects, for which the C library's allocator is slow.
allocator=libjemalloc.so.2

# The further tests need: machines in network namespaces, with links that can be cut; the official client of Go; a browser; packages;
# a database.
further_packages() {
    scripts/deps.sh shellcheck iproute2 nftables golang-go golang-google-grpc-dev chromium eslint esbuild dpkg-dev nginx haproxy \
        nghttp2-server zsh fish postgresql && scripts/testing/promtool.sh >/dev/null
}
packages() { scripts/deps.sh node-typescript && scripts/venv.sh >/dev/null && { [ "$tier" = first ] || further_packages; }; }

# Otherwise each process of pytest, and each worker that a test starts, compiles the same modules again. The tests report mistakes.
bytecode() {
    nice -n 19 .venv/bin/python -m compileall -qq -x '/test_[^/]*$' Tests/Python SDKs/Python/raftoral
    nice -n 19 env -u PYTHONDONTWRITEBYTECODE .venv/bin/python -m pytest "${python_files[@]}" --collect-only >/dev/null
    return 0
}

prepare() { packages && scripts/packaging/build-typescript.sh && { ! wanted python || bytecode; }; }
check() { nice -n 19 make check; }

# The first tier needs only a few programs, so its Python tests do not wait for the simulator and the examples.
build() {
    local program
    [ "$tier" = first ] || { scripts/swift-build.sh "$build" -j "$cores"; return; }
    for program in raftoral order-service raft-conformance; do
        scripts/swift-build.sh "$build" --product "$program" -j "$cores" || return
    done
}
build_tests() { nice -n 19 scripts/swift-build.sh "$build" --build-tests -j "$cores"; }

test_program=$bin/raftoralPackageTests.xctest
run_classes=(python3 -B scripts/testing/xctest.py "$test_program" "$part_logs/xctest")

xctest() {
    local code=0 module
    # It waits for the same build in the background.
    build_tests || return 1
    for module in $(scripts/testing/test-modules.sh); do
        [ -d "$bin/${module}Tests.build" ] ||
            { echo "test: Tests/Swift/${module}Tests was not built: add it to Package.swift" >&2; code=1; }
    done
    # These classes wait for half of their time.
    "${run_classes[@]}" --jobs "${TEST_JOBS:-$((2 * cores))}" --filter "$classes(?!SimulatorTests\\.)" | tee "$part_logs/xctest.log" || code=1
    [ "$tier" = rest ] || "$test_program" --testing-library swift-testing || code=1
    return "$code"
}

# These classes have virtual clocks, so they can wait for a core.
simulated_xctest() {
    build_tests && nice -n 19 "${run_classes[@]}" --jobs "${TEST_JOBS:-$cores}" --filter "${classes}SimulatorTests\\." \
        --simulator-allocator "$allocator"
}

conformance() { scripts/testing/conformance.sh "$bin/raft-conformance"; }

# These tests mostly wait, so more workers than cores pay. The tests of one file stay together: they share nodes.
python_tests() {
    local python
    python=$(scripts/venv.sh) || return 1
    RAFTORAL="$bin/raftoral" "$python" -m pytest "${python_files[@]}" -q --durations 10 --junit-xml "$part_logs/python.xml" \
        -n "${TEST_JOBS:-$((4 * cores))}" --dist loadfile --no-loadscope-reorder --max-worker-restart 0 |
        tee "$part_logs/python.log"
}

# The seeds are printed; `make simulate COUNT=1000` is the hunt.
simulator() {
    local count=12
    [ "${RAFTORAL_VARIANTS:-}" != all ] || count=36
    LD_PRELOAD=$allocator nice -n 19 "$bin/raftoral-sim" --seed "${SIMULATOR_SEED:-$(seed_of_sources)}" --count "${SIMULATOR_SEEDS:-$count}"
}

stop_after_failure() {
    ((failed)) || return 0
    table
    exit 1
}

# In the background sudo could not ask for a password.
[ "$(id -u)" = 0 ] || packages || exit
# The build leaves a core idle while it waits for one large module.
start_part prepare prepare
! wanted 'xctest|conformance|python|simulator' || part build build
finish_part prepare
stop_after_failure
! wanted xctest || start_part xctest-virtual simulated_xctest
! wanted check || start_part check check
! wanted simulator || start_part simulator simulator
! wanted conformance || part conformance conformance
! wanted python || part python python_tests
! wanted xctest || part xctest xctest
! wanted check || finish_part check
! wanted simulator || finish_part simulator
! wanted xctest || finish_part xctest-virtual
echo
! wanted xctest || awk '$1 == "Executed" { last[FILENAME] = $2 } END { for (file in last) sum += last[file]; print "XCTest: " sum " tests in both parts" }' \
    "$part_logs"/xctest{,-virtual}.log
if [ "$tier" = first ]; then
    echo "These were the first tests. 'make test-all' adds the static checks and the other tests, on an optimized build."
elif [ "${RAFTORAL_VARIANTS:-}" != all ]; then
    echo "skipped: further seeds and variants: make release-check PARTS=variants runs them"
    echo "skipped: the adapters' own tests (Tests/Swift/Adapters), which need Swift packages: make release-check PARTS=adapters runs them"
fi
scripts/testing/reference-data.sh || (($? == 1)) || failed=1
table
# The runners' own lists of failures are far above by now.
((failed == 0)) || grep -shE '^(E   |(FAILED|ERROR) [A-Z])' "$part_logs"/{xctest,xctest-virtual,python}.log | cut -c -200 | tail -n 12
exit "$failed"
