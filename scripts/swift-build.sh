#!/usr/bin/env bash
# `swift build` with these arguments, and without the traits, which need Swift packages.
# It says how many modules are done, and which are being compiled.
# The further argument --jemalloc links that allocator into the program.
set -euo pipefail

# As an object file, because Swift has the linker hide the symbols of archives. The C library would then keep its own `malloc`, and
# the program would free that memory by jemalloc's `free`.
jemalloc_object() {
    local object archive
    object=$(realpath -m "$(dirname "$0")/../.build/jemalloc.o")
    archive=$(clang -print-file-name=libjemalloc_pic.a)
    [ -f "$archive" ] || { echo "build: libjemalloc_pic.a is missing: run make deps" >&2; return 1; }
    mkdir -p "$(dirname "$object")"
    [ "$object" -nt "$archive" ] || ld -r --whole-archive "$archive" -o "$object" || return 1
    echo "$object"
}

arguments=()
for argument; do
    if [ "$argument" = --jemalloc ]; then
        object=$(jemalloc_object)
        arguments+=(-Xlinker "$object")
    else
        arguments+=("$argument")
    fi
done

python3 -B "$(dirname "$0")/build_progress.py" $$ "$@" >&2 &

exec swift build --disable-default-traits "${arguments[@]}"
