# shellcheck shell=bash disable=SC2034
# For scripts that run several parts, continue when one fails, and print a table at the end.
#   part NAME COMMAND…    runs it, and remembers how it ended and how long it took
#   table                 prints the outcome of all parts; `failed` is 1 when one of them failed
names=() outcomes=() seconds=()
failed=0

part() {
    local name=$1 began=$SECONDS outcome=passed
    shift
    printf '\n── %s\n' "$name"
    "$@" || { outcome=FAILED; failed=1; }
    names+=("$name") outcomes+=("$outcome") seconds+=($((SECONDS - began)))
}

table() {
    local place
    printf '\n%-14s  %-7s  %7s\n' PART OUTCOME SECONDS
    for place in "${!names[@]}"; do
        printf '%-14s  %-7s  %7s\n' "${names[$place]}" "${outcomes[$place]}" "${seconds[$place]}"
    done
}
