#!/usr/bin/env bash
# Prints the commit of the previous release: the newest in docs/operating/upgrading.md that is not checked out, or PREVIOUS=COMMIT.
set -euo pipefail
cd "$(dirname "$0")/../.."

commit=${PREVIOUS:-}
if [ -z "$commit" ]; then
    head=$(git rev-parse HEAD)
    commit=$(awk -F '[| `]+' '/^\| [0-9.]+ \| `[0-9a-f]+`/ { print $3 }' docs/operating/upgrading.md | grep -v "$head" | tail -n 1 || true)
    [ -n "$commit" ] || { echo "$0: docs/operating/upgrading.md names no release before this commit" >&2; exit 1; }
fi
git rev-parse --verify --quiet "$commit^{commit}" || {
    echo "$0: commit $commit is not in this clone: 'git fetch --unshallow' brings the whole history" >&2
    exit 1
}
