#!/usr/bin/env bash
# Reference data that is not part of this repository. Prints the folder of NAME, or reports on standard error what is skipped
# without it and where the data comes from. Without NAME it reports everything that is missing.
#   reference-data.sh [raft-testdata | temporal | compat]
#   RAFTORAL_TESTDATA           the folder that holds them (default: ../shared)
#   RAFT_TESTDATA               the folder of the Raft traces alone
#   RAFTORAL_TESTDATA_REQUIRED  when set, missing data is a failure
# Exit code: 0 found, 1 missing, 2 missing and required.
set -euo pipefail
cd "$(dirname "$0")/../.."

find_folder() { # NAME
    local folder=${RAFTORAL_TESTDATA:-../shared}/$1 tests source
    case $1 in
        raft-testdata)
            folder=${RAFT_TESTDATA:-$folder}
            tests="recorded Raft traces"
            source="https://github.com/etcd-io/raft at cdfbeed3149e: its folders testdata, quorum/testdata and confchange/testdata, as interaction, quorum and confchange" ;;
        temporal)
            tests="scenarios of Temporal workers and clients"
            source="the maintainers, who recorded them with the development server of temporal.io" ;;
        compat)
            tests="stored data and unfinished functions of releases"
            source="the maintainers, who recorded them with the program and the SDKs of each release" ;;
        *)
            sed -n '2,/^set/{s/^# \{0,1\}//p}' "$0" >&2
            exit 64 ;;
    esac
    if [ -d "$folder" ]; then
        (cd "$folder" && pwd)
        return
    fi
    if [ -n "${RAFTORAL_TESTDATA_REQUIRED:-}" ]; then
        echo "missing: $tests: there is no folder $folder. Source: $source" >&2
        return 2
    fi
    echo "skipped: $tests: there is no folder $folder. Source: $source" >&2
    return 1
}

if [ $# -gt 0 ]; then
    find_folder "$1"
    exit
fi
code=0
for name in raft-testdata temporal compat; do find_folder "$name" >/dev/null || code=$?; done
exit "$code"
