#!/usr/bin/env bash
# Prints the path of a program that Debian lacks: the installed one, or else one from conda-forge in .build/conda.
#   conda-tool.sh PROGRAM PACKAGE [FOLDER]    FROM_CONDA=1 ignores an installed one. FOLDER keeps versions of a package apart
set -euo pipefail
cd "$(dirname "$0")/../.."
(($# == 2 || $# == 3)) || { echo "usage: $0 PROGRAM PACKAGE [FOLDER]" >&2; exit 64; }
[ -n "${FROM_CONDA:-}" ] || ! command -v "$1" || exit 0
prefix=$PWD/.build/conda/${3:-${2%%=*}}
# Of two callers one installs it, and the other waits.
exec 9<scripts/testing/conda-tool.sh
flock 9
[ -x "$prefix/bin/$1" ] || micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge "$2" >&2 || {
    echo "$1 is missing: install it, or install micromamba, which fetches $2 from conda-forge" >&2
    exit 1
}
echo "$prefix/bin/$1"
