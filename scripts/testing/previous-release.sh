#!/usr/bin/env bash
# Prints the commit of the previous release: the newest in docs/operating/upgrading.md that is not checked out, or PREVIOUS=COMMIT.
#   previous-release.sh --all    every release that is not checked out, oldest first; with PREVIOUS only that commit
set -euo pipefail
cd "$(dirname "$0")/../.."

commits=${PREVIOUS:-}
if [ -z "$commits" ]; then
    head=$(git rev-parse HEAD)
    commits=$(awk -F '[| `]+' '/^\| [0-9.]+ \| `[0-9a-f]+`/ { print $3 }' docs/operating/upgrading.md | grep -v "$head" || true)
    [ -n "$commits" ] || { echo "$0: docs/operating/upgrading.md names no release before this commit" >&2; exit 1; }
    [ "${1:-}" = --all ] || commits=$(tail -n 1 <<<"$commits")
fi
for commit in $commits; do
    git rev-parse --verify --quiet "$commit^{commit}" || {
        echo "$0: commit $commit is not in this clone: 'git fetch --unshallow' brings the whole history" >&2
        exit 1
    }
done
