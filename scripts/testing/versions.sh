#!/usr/bin/env bash
# Nodes of the previous release beside nodes of this version: upgrade one by one under load, and the way back. The previous
# release is built from git, once. Without arguments it builds this version, too.
#   versions.sh [PROGRAM]    the built program of this version
#   PREVIOUS=COMMIT          another version than the previous release
#   RAFTORAL_PREVIOUS=FILE   the built program of that version
set -euo pipefail
cd "$(dirname "$0")/../.."

commit=$(scripts/testing/previous-release.sh)
folder=.build/previous/$commit
program=${RAFTORAL_PREVIOUS:-$folder/build/debug/raftoral}
if [ -z "${RAFTORAL_PREVIOUS:-}" ] && [ ! -x "$program" ]; then
    rm -rf "$folder"
    mkdir -p "$folder/source"
    git archive "$commit" | tar -x -C "$folder/source"
    echo "versions: building $commit"
    swift build --package-path "$folder/source" --scratch-path "$folder/build" --product raftoral -j "$(nproc)"
fi
if [ $# -eq 0 ]; then
    swift build --product raftoral -j "$(nproc)"
    set -- "$(swift build --show-bin-path)/raftoral"
fi
echo "versions: $("$program" --version) ($commit) beside $("$1" --version) ($(git describe --always --dirty))"
python=$(scripts/venv.sh)
RAFTORAL_PREVIOUS=$program RAFTORAL=$1 "$python" -m pytest Tests/Python/compatibility/test_versions.py -q
