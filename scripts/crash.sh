#!/usr/bin/env bash
# Everything that `make test-all` does by samples only. Without arguments all but the churn, else some of:
#   operations  each operation of a disk failing, four ways, under a whole node
#   bytes       each byte of a state store flipped, and under a whole node each byte of its directory: an hour on 2 cores
#   log         long random histories of the log alone
#   kills       200 times kill -9 on one node and on three
#   churn       nodes added, removed, replaced, moved, killed under load, 50 times
# PROGRAMS=FOLDER takes the tests and programs that are built there.
# SCALE=0.1 multiplies the kills and the churn, and SEED=S repeats them.
set -euo pipefail
cd "$(dirname "$0")/.."

# Each process takes its share of the points, and tells every few seconds how far it is. jemalloc halves the time.
points() { # TEST
    local part pid pids=() failed=0
    for part in $(seq "$jobs"); do
        LD_PRELOAD=libjemalloc.so.2 RAFTORAL_CRASH=all RAFTORAL_CRASH_PART="$part/$jobs" \
            "$bin/raftoralPackageTests.xctest" "SimulatorTests.NodeCrashTests/$1" &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do wait "$pid" || failed=1; done
    return "$failed"
}

operations() { points test_noOperationThatFailsLosesAnything; }
bytes() {
    echo "each byte of a state store: three minutes, without more lines"
    RAFTORAL_CRASH=all "$bin/raftoralPackageTests.xctest" StorageTests.StateStoreTests/test_everyFlippedByteIsRefusedOrHarmless
    points test_everyFlippedByteIsHarmlessOrNamed
}
log() { STORAGE_ROUNDS=4000 "$bin/raftoralPackageTests.xctest" StorageTests.LogCrashTests; }
pytest() { # FILE
    local python
    python=$(scripts/venv.sh)
    RAFTORAL="$bin/raftoral" "$python" -m pytest -q --full ${SCALE:+"--scale=$SCALE"} ${SEED:+"--seed=$SEED"} "Tests/Python/$1"
}
kills() { pytest faults/test_kill_nine.py; }
churn() { pytest faults/test_membership_churn.py; }

parts=("$@")
[ $# -gt 0 ] || parts=(operations bytes log kills)
for part in "${parts[@]}"; do
    case $part in
        operations | bytes | log | kills | churn) ;;
        *) sed -n '2,/^set/{s/^# \{0,1\}//p}' "$0" >&2; exit 2 ;;
    esac
done

jobs=$(nproc)
bin=${PROGRAMS:-}
if [ -z "$bin" ]; then
    scripts/swift-build.sh checked --build-tests
    bin=$PWD/.build/checked
fi

for part in "${parts[@]}"; do
    began=$SECONDS
    printf '\n── %s\n' "$part"
    "$part"
    echo "$part: passed in $((SECONDS - began)) s"
done
