#!/usr/bin/env bash
# Builds a Swift program of Examples, and runs it. It shares the quick build with `make cluster`, so it compiles little after that.
#   example.sh NAME [ARGUMENT…]    NAME is that of the program in Package.swift, such as greeter
set -euo pipefail
root=$(dirname "$0")/..
make -C "$root" build BUILD=quick PRODUCT="${1:?give the name of an example, such as greeter}" --no-print-directory >&2
exec "$root/.build/quick/$1" "${@:2}"
