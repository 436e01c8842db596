#!/usr/bin/env bash
# Upgrades real clusters to this version: one of the previous release node by node under load, and one of an older release by stopping
# it. Each release is built from git, once. Without arguments it builds this version, too.
#   versions.sh [PROGRAM]    the built program of this version
#   PREVIOUS=COMMIT|FILE     another version than the previous release, or its built program, with `order-service` beside it
#   OLDER=COMMIT|FILE        the same for the older release, 0.5.0. Releases before that one must be given as programs
set -euo pipefail
cd "$(dirname "$0")/../.."

program_of() { # COMMIT, FILE, or an empty word for the previous release; then further products to build beside it
    local program=$1 commit folder product
    if [[ ! -e $1 && $1 != [./]* ]]; then
        commit=$(PREVIOUS=$1 scripts/testing/previous-release.sh) || exit
        folder=.build/previous/$commit
        program=$folder/build/debug/raftoral
        if [ ! -x "$program" ]; then
            rm -rf "$folder"
            mkdir -p "$folder/source"
            git archive "$commit" | tar -x -C "$folder/source" || exit
            echo "versions: building $commit" >&2
            for product in "${@:2}" raftoral; do
                swift build --package-path "$folder/source" --scratch-path "$folder/build" --disable-default-traits --product "$product" >&2 || exit
            done
        fi
    fi
    [[ -f $program && -x $program ]] || { echo "versions: $program is not a program: pass a built raftoral, or a commit" >&2; exit 64; }
    realpath "$program"
}

previous=$(program_of "${PREVIOUS:-}" order-service)
older=$(program_of "${OLDER:-daaa971688b3a558d889b3cc56ddaa1305eac8a9}")
if [ $# -eq 0 ]; then
    for product in raftoral order-service; do scripts/swift-build.sh quick --product "$product"; done
    set -- .build/quick/raftoral
fi
echo "versions: $("$1" --version) ($1) after $("$previous" --version) ($previous) and $("$older" --version) ($older)"
python=$(scripts/venv.sh)
RAFTORAL=$1 "$python" -m pytest Tests/Python/compatibility/test_{versions,older_versions}.py -q "--with=previous=$previous" "--with=older=$older"
