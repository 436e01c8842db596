#!/usr/bin/env bash
# `swift build` with these arguments. Every 15 s it says what is being compiled, because SwiftPM is silent until a module is done.
set -euo pipefail

progress() {
    local session modules second=0
    session=$(ps -o sid= -p $$)
    while sleep 1 && kill -0 $$; do
        ((++second % 15 == 0)) || continue
        modules=$(pgrep -a -s $((session)) swift | sed -n 's/.* -module-name \([^ ]*\).*/\1/p' | sort -u | xargs) || true
        echo "build: $SECONDS s${modules:+, compiling $modules}"
    done
}
progress >&2 2>/dev/null &

# The compiler needs 15 % less time with this allocator. What it builds does not use it.
allocator=$(/sbin/ldconfig -p | awk '/libmimalloc\.so/ { found = $NF } END { print found }') || true
[ -z "$allocator" ] || export LD_PRELOAD=$allocator${LD_PRELOAD:+:$LD_PRELOAD} MIMALLOC_LARGE_OS_PAGES=1
exec swift build "$@"
