#!/usr/bin/env bash
# `swift build` with these arguments. Every 15 s it says what is being compiled, because SwiftPM is silent until a module is done.
# The further argument --jemalloc links that allocator into the program, and --no-verifiers skips the compiler's checks of itself.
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

# A compiler with assertions verifies its own intermediate code. Other compilers may not know these flags, and then get none.
skip_verifiers() {
    local flag flags=(-disable-ast-verifier -sil-verify-none -disable-verify-exclusivity -disable-llvm-verify
        -Xllvm -type-lowering-disable-verification -Xllvm -disable-sil-ownership-verification -Xllvm -disable-swift-verification
        -Xllvm -enable-sil-passmanager-verifier-analysis=false -Xllvm -sil-disable-input-verify
        -validate-tbd-against-ir=none -disable-round-trip-debug-types -disable-experimental-parser-round-trip)
    swiftc -frontend -parse "${flags[@]}" Package.swift &>/dev/null || return 0
    for flag in "${flags[@]}"; do arguments+=(-Xswiftc -Xfrontend -Xswiftc "$flag"); done
}

arguments=()
for argument; do
    if [ "$argument" = --jemalloc ]; then
        object=$(jemalloc_object)
        arguments+=(-Xlinker "$object")
    elif [ "$argument" = --no-verifiers ]; then
        skip_verifiers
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

# The compiler needs 15 % less time with this allocator. What it builds does not use it.
allocator=$(/sbin/ldconfig -p | awk '/libmimalloc\.so/ { found = $NF } END { print found }') || true
[ -z "$allocator" ] || export LD_PRELOAD=$allocator${LD_PRELOAD:+:$LD_PRELOAD} MIMALLOC_LARGE_OS_PAGES=1
exec swift build "${arguments[@]}"
