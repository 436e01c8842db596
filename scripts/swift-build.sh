#!/usr/bin/env bash
# `swift build` with these arguments, and without the traits, which need Swift packages.
# Every 15 s it says what is being compiled, because SwiftPM is silent until a module is done.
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

exec swift build --disable-default-traits "${arguments[@]}"
