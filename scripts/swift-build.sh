#!/usr/bin/env bash
# `swift build` without the traits, which need Swift packages. It says how many modules are done, and which are being compiled.
#   swift-build.sh [BUILD] ARGUMENT…    BUILD is one of those below; without it, SwiftPM builds for debugging
# The programs of a build are in .build/BUILD. DEBUG_INFO=dwarf adds line numbers, which take 15 % of the time of a build.
set -euo pipefail
root=$(realpath "$(dirname "$0")/..")

# As an object file, because Swift has the linker hide the symbols of archives. The C library would then keep its own `malloc`, and
# the program would free that memory by jemalloc's `free`.
jemalloc_object() {
    local object=$root/.build/jemalloc.o archive
    archive=$(clang -print-file-name=libjemalloc_pic.a)
    [ -f "$archive" ] || { echo "build: libjemalloc_pic.a is missing: run make deps" >&2; return 1; }
    mkdir -p "$(dirname "$object")"
    [ "$object" -nt "$archive" ] || ld -r --whole-archive "$archive" -o "$object" || return 1
    echo "$object"
}

# All builds use SwiftPM's release configuration, because it compiles whole modules. That takes half the time of single files.
options=(-c release -debug-info-format "${DEBUG_INFO:-none}")
# DEBUG enables the simulator's coverage marks and checked continuations.
for_tests=(-DDEBUG -enable-testing -disable-cmo)
build=${1:-}
case $build in
    quick) # Unoptimized, with assertions.
        flags=(-Onone "${for_tests[@]}") ;;
    checked) # Optimized, with assertions. Package.swift leaves the tests and the simulator unoptimized.
        export RAFTORAL_CHECKED=1
        flags=(-assert-config Debug "${for_tests[@]}") ;;
    release) # Optimized, without assertions, injected bugs, or the checks of exclusive access, which take a tenth of a node's time.
        flags=(-enforce-exclusivity=unchecked -DWITHOUT_INJECTED_BUGS)
        # With the Swift runtime within, a node takes less memory and starts sooner. jemalloc saves 5 % of a workflow's instructions,
        # for 2 MiB more in an idle node. mimalloc is about as fast, but Debian has no archive of it. Package.swift names no
        # allocator: a program that embeds a node chooses its own, and the sanitizers need theirs.
        allocator=$(jemalloc_object)
        options+=(--static-swift-stdlib -Xlinker "$allocator") ;;
    *) build='' options=() flags=() ;;
esac
[ -z "$build" ] || shift
for flag in "${flags[@]}"; do options+=(-Xswiftc "$flag"); done

# Each build has its own folder, so that none undoes another. SwiftPM itself makes the link .build/release.
if [[ $build == @(quick|checked) && " $* " != *" --scratch-path "* ]]; then
    options+=(--scratch-path "$root/.build/swiftpm/$build")
    mkdir -p "$root/.build"
    ln -sfn "swiftpm/$build/release" "$root/.build/$build"
fi

python3 -B "$root/scripts/build_progress.py" $$ "$@" >&2 &

exec swift build --disable-default-traits "${options[@]}" "$@"
