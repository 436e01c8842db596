# shellcheck shell=bash disable=SC2034
# For scripts that run several parts, continue when one fails, and print a table at the end.
#   part NAME COMMAND…          runs it, and records its outcome and its times
#   start_part NAME COMMAND…    the same in the background; its output goes to $part_logs/NAME.log
#   finish_part NAME            waits for a started part, and prints its output in one piece
#   logged_part NAME COMMAND…   as `part`, with its output in that log. It counts as "not run" if it exits with 77, and its last
#                               line is the reason. It also does if it succeeds, but reports that it has skipped something
#   table                       prints the outcome of all parts; `failed` is 1 when one of them failed
rows=()
failed=0
incomplete=0
processor_seconds=0
part_times=$(mktemp -d)
declare -A started_parts=()

# SwiftPM stops its compilers on SIGINT only.
stop_parts() {
    local group
    for group in "${started_parts[@]}"; do kill -INT -- "-$group" 2>/dev/null; done
    rm -rf "$part_times"
}
trap stop_parts EXIT

# A part may call `exit`.
in_subshell() ("$@")

# In a subshell, so that the processor time of a background part that ends meanwhile does not count.
timed() ( # NAME COMMAND…
    TIMEFORMAT='%0R %0U %0S'
    { time in_subshell "${@:2}" 2>&3 3>&-; } 3>&2 2>"$part_times/$1"
)

record() { # NAME EXIT-CODE [WHY-NOT-RUN]
    local outcome=passed wall=0 user=0 system=0 reasons=${3:-}
    [ -z "$reasons" ] || { outcome='not run'; incomplete=1; }
    (($2 == 0)) || { outcome=FAILED; failed=1; }
    read -r wall user system <"$part_times/$1"
    rows+=("$(row "$1" "$outcome" $((wall)) $((user + system)))${reasons:+$'\n'    ${reasons//$'\n'/$'\n'    }}")
    processor_seconds=$((processor_seconds + user + system))
}

row() { printf '%-14s  %-7s  %7s  %11s\n' "$@"; }

part() {
    printf '\n── %s\n' "$1"
    timed "$@"
    record "$1" $?
}

start_part() {
    local log=${part_logs:?}/$1.log
    printf '\n── %s starts in the background: %s\n' "$1" "$log"
    # With job control the part has its own process group, and does not ignore SIGINT.
    set -m
    timed "$@" </dev/null >"$log" 2>&1 &
    set +m
    started_parts[$1]=$!
}

finish_part() {
    printf '\n── %s\n' "$1"
    wait "${started_parts[$1]}"
    record "$1" $?
    unset "started_parts[$1]"
    cat "$part_logs/$1.log"
}

# What our scripts and benchmarks, pytest and XCTest report as skipped.
skipped_in() { # LOG
    sed -nE -e 's/^SKIPPED \[[0-9]+\] ([^ :]*\/)?([^ :]+)[:0-9]* (skipped: )?/skipped: \2: /' \
        -e 's/^(.*) is skipped: /skipped: \1: /' \
        -e 's/.*Executed [0-9]+ tests?, with ([0-9]+ tests?) skipped.*/skipped: \1 of XCTest/' \
        -e '/^skipped: /p' "$1" | sort -u
}

logged_part() {
    local log=${part_logs:?}/$1.log code=0 reasons
    printf '\n── %s\n' "$1"
    timed "$@" >"$log" 2>&1 || code=$?
    case $code in
        0)
            reasons=$(skipped_in "$log")
            record "$1" 0 "${reasons:+$reasons$'\n'the rest ran without a failure}" ;;
        77)
            reasons=$(grep . "$log" | tail -n 1)
            record "$1" 0 "${reasons:-it gave no reason}" ;;
        *)
            tail -n 40 "$log" >&2
            record "$1" "$code" ;;
    esac
}

table() {
    local outcome=passed
    ((incomplete == 0)) || outcome=partial
    ((failed == 0)) || outcome=FAILED
    echo
    row PART OUTCOME SECONDS 'CPU SECONDS'
    printf '%s\n' "${rows[@]}"
    row all "$outcome" "$SECONDS" "$processor_seconds"
}

# Other seeds for each change, drawn from what is tested: whoever tests the same sources gets the same ones, so that a rare
# failure is seen before a change lands, not after.
seed_of_sources() {
    local content
    content=$(git rev-parse --verify --quiet 'HEAD^{tree}') ||
        content=$(find Package.swift Sources -type f | LC_ALL=C sort | xargs cat | sha1sum)
    echo $((16#${content:0:10}))
}
