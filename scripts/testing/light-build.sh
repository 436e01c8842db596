#!/usr/bin/env bash
# Builds a worker and an embedded node as users do: each in a new package that has the commit HEAD by a git URL. Fails if the worker
# takes more than 0.4 of the node's time, or needs SQLite, zstd or expat. Run it on an idle machine.
#   light-build.sh [CONFIGURATION]    release (default) or debug
set -euo pipefail
cd "$(dirname "$0")/../.."
configuration=${1:-release}
percent_max=40
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

# Without the history, whose download would count for both builds.
mkdir "$scratch/raftoral"
git archive HEAD | tar -x -C "$scratch/raftoral"
git -C "$scratch/raftoral" init -q -b main
git -C "$scratch/raftoral" add -A
git -C "$scratch/raftoral" -c user.name=check -c user.email=check@localhost commit -qm "Release"

# Prints the seconds of the build.
build() { # EXAMPLE PRODUCT [FLAG…]
    local package=$scratch/$1 start=$SECONDS
    mkdir -p "$package/Sources"
    cp -R "$scratch/raftoral/Examples/$1" "$package/Sources/program"
    cat >"$package/Package.swift" <<SWIFT
// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "program",
    dependencies: [.package(url: "file://$scratch/raftoral", branch: "main", traits: [])],
    targets: [.executableTarget(name: "program", dependencies: [.product(name: "$2", package: "raftoral")])]
)
SWIFT
    # With caches of its own, so that the second build gains nothing from the first.
    if ! swift build --package-path "$package" --cache-path "$package/cache" -c "$configuration" "${@:3}" >"$package/log" 2>&1 ||
        grep -q 'warning:' "$package/log"; then
        cat "$package/log" >&2
        echo "light-build: $1 does not build without errors and warnings; its output is above" >&2
        return 1
    fi
    echo $((SECONDS - start))
}

# These files stand before the installed ones, and a compiler, linker or SwiftPM that reads one of them complains.
absent=$scratch/absent
mkdir "$absent"
for name in sqlite3 zstd expat; do
    echo "#error a worker must not need $name" >"$absent/$name.h"
    echo "a worker must not need $name" >"$absent/lib$name.so"
    printf 'Name: %s\nCflags: --a-worker-must-not-need-it\n' "$name" | tee "$absent/$name.pc" >"$absent/lib$name.pc"
done

worker=$(build Worker RaftoralWorker --pkg-config-path "$absent" -Xcc "-I$absent" -Xswiftc "-L$absent")
node=$(build Greeter Raftoral)
echo "light-build: a worker builds in $worker s, and an embedded node in $node s: $((100 * worker / node)) %"
((100 * worker <= percent_max * node)) || { echo "light-build: that is more than $percent_max %" >&2; exit 1; }
