#!/usr/bin/env bash
# Runs the Raft core against recorded traces: the project's own, and the reference data where it is.
#   conformance.sh PROGRAM    the built raft-conformance
set -euo pipefail
cd "$(dirname "$0")/../.."
program=${1:?usage: $0 PROGRAM}

folders=(Tests/Swift/RaftTests/Traces)
code=0
reference=$(scripts/testing/reference-data.sh raft-testdata) || code=$?
case $code in
    0) folders+=("$reference") ;;
    1) ;;
    *) exit "$code" ;;
esac
for folder in "${folders[@]}"; do
    echo "$folder:"
    "$program" "$folder"
done
