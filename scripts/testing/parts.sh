# shellcheck shell=bash disable=SC2034
# For scripts that run several parts, continue when one fails, and print a table at the end.
#   part NAME COMMAND…          runs it, and records its outcome and its times
#   start_part NAME COMMAND…    the same in the background; its output goes to $part_logs/NAME.log
#   finish_part NAME            waits for a started part, and prints its output in one piece
#   table                       prints the outcome of all parts; `failed` is 1 when one of them failed
rows=()
failed=0
part_times=$(mktemp -d)
declare -A started_parts=()

# SwiftPM stops its compilers on SIGINT only.
stop_parts() {
    local group
    for group in "${started_parts[@]}"; do kill -INT -- "-$group" 2>/dev/null; done
    rm -rf "$part_times"
}
trap stop_parts EXIT

# In a subshell, so that the processor time of a background part that ends meanwhile does not count.
timed() ( # NAME COMMAND…
    TIMEFORMAT='%0R %0U %0S'
    { time "${@:2}" 2>&3 3>&-; } 3>&2 2>"$part_times/$1"
)

record() { # NAME EXIT-CODE
    local outcome=passed wall=0 user=0 system=0
    (($2 == 0)) || { outcome=FAILED; failed=1; }
    read -r wall user system <"$part_times/$1"
    rows+=("$1 $outcome $((wall)) $((user + system))")
}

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

table() {
    local row columns processor=0 outcome=passed format='%-14s  %-7s  %7s  %11s\n'
    ((failed == 0)) || outcome=FAILED
    # shellcheck disable=SC2059
    {
        printf "\n$format" PART OUTCOME SECONDS 'CPU SECONDS'
        for row in "${rows[@]}"; do
            read -ra columns <<<"$row"
            printf "$format" "${columns[@]}"
            processor=$((processor + columns[3]))
        done
        printf "$format" all "$outcome" "$SECONDS" "$processor"
    }
}
