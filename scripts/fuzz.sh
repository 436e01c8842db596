#!/usr/bin/env bash
# Fuzzes what bytes from outside reach, each target for SECONDS_EACH (default 60). Arguments: targets; default all.
# What was found lies in .build/fuzz-findings; the corpus of interesting inputs, kept between runs, beside it.
# With RUNS_EACH and SEED: that many inputs, from no corpus, the same ones each time. A token passes through a whole node, so its targets get 1 %.
# An input that takes HANG_SECONDS (default 60) is a finding. DEBUG_INFO=dwarf adds line numbers to its report.
set -euo pipefail
cd "$(dirname "$0")/.."
targets=("$@")
((${#targets[@]})) || targets=(http2 grpc gzip messages requests peers snapshots log archive filters schedules http1 json s3 profiles jwt histories rows
    {task,activity,query,nexus,callback,history,list,poll,conflict}-token)

export RAFTORAL_FUZZ=1 SWIFT_BACKTRACE=enable=no
mkdir -p .build
scripts/swift-build.sh --product raftoral-fuzz --sanitize=fuzzer --sanitize=address --scratch-path .build/fuzz \
    -debug-info-format "${DEBUG_INFO:-none}" --disable-index-store >.build/fuzz.log 2>&1 ||
    { tail -n 20 .build/fuzz.log >&2; exit 1; }
program=$(find .build/fuzz -path '*/debug/raftoral-fuzz' -type f | head -n 1)
mkdir -p .build/fuzz-findings

fuzz() {
    local target=$1 log=.build/fuzz-findings/$1.log corpus=() bound
    if [ -z "${RUNS_EACH:-}" ]; then
        corpus=(".build/fuzz-corpus/$target")
        mkdir -p "${corpus[@]}"
        bound=(-max_total_time="${SECONDS_EACH:-60}")
    elif [[ $target == *-token ]]; then
        bound=(-runs="$((RUNS_EACH / 100))" -seed="${SEED:-1}")
    elif [ "$target" = histories ]; then
        # An accepted history passes through about 15 entries.
        bound=(-runs="$((RUNS_EACH / 20))" -seed="${SEED:-1}")
    else
        bound=(-runs="$RUNS_EACH" -seed="${SEED:-1}")
    fi
    if RAFTORAL_FUZZ_TARGET=$target ASAN_OPTIONS=detect_leaks=0 "$program" "${corpus[@]}" "${bound[@]}" \
        -max_len=4096 -timeout="${HANG_SECONDS:-60}" -rss_limit_mb=2048 -artifact_prefix=.build/fuzz-findings/"$target"- >"$log" 2>&1; then
        echo "fuzz $target: $(grep -E '^Done ' "$log" || tail -n 1 "$log")"
    else
        echo "fuzz $target: FAILED, see $log" >&2
        tail -n 30 "$log" >&2
        return 1
    fi
}
export program
export -f fuzz
# One target on each core. libFuzzer handles SIGINT itself; the status 255 keeps xargs from starting the next target.
# shellcheck disable=SC2016
printf '%s\n' "${targets[@]}" | xargs -n 1 -P "$(nproc)" bash -c 'trap "exit 255" INT; fuzz "$0"' || exit 1
