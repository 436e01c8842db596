# shellcheck shell=bash
# Functions for a package that depends on Raftoral, the way a user's does. Source it in the root of the repository.

write_manifest() { # PACKAGE DEPENDENCIES TARGETS
    mkdir -p "$1"
    cat >"$1/Package.swift" <<SWIFT
// swift-tools-version: 6.2
import PackageDescription

func raftoral(_ product: String) -> Target.Dependency { .product(name: product, package: "raftoral") }

let package = Package(name: "user", dependencies: [$2], targets: [$3])
SWIFT
}

# The Swift programs of a release, by the names of their folders.
examples() { git ls-tree -r --name-only "$1" Examples | awk -F / '/\.swift$/ { print $2 }' | sort -u; }

# Copies the Examples/ of these releases into the package, and prints their targets.
add_examples() { # PACKAGE COMMITS
    local commit name product
    rm -rf "$1/Examples"
    for commit in $2; do
        mkdir -p "$1/Examples/$commit"
        git archive "$commit" Examples | tar -x --strip-components 1 -C "$1/Examples/$commit"
        for name in $(examples "$commit"); do
            product=Raftoral
            [ "$name" != Transfers ] || product=RaftoralSimulator
            printf '.executableTarget(name: "%s", dependencies: [raftoral("%s")], path: "%s"),\n' \
                "${name,,}-${commit:0:7}" "$product" "Examples/$commit/$name"
        done
    done
}

# Runs the examples of a package that is built. One of them calls the program `raftoral`.
run_examples() { # PACKAGE COMMITS
    local commit name programs python tests bin=$1/.build/debug
    swift build --package-path "$1" -debug-info-format none --product raftoral
    python=$(scripts/venv.sh)
    rm -rf "$1/programs"
    for commit in $2; do
        # Under the names by which the tests know them.
        programs=$1/programs/$commit
        mkdir -p "$programs"
        ln "$bin/raftoral" "$programs"
        tests=
        for name in $(examples "$commit"); do
            ln "$bin/${name,,}-${commit:0:7}" "$programs/${name,,}"
            tests+="${tests:+ or }test_${name,,}"
        done
        echo "examples: running those of $commit"
        "$programs/transfers"
        RAFTORAL=$programs/raftoral RAFTORAL_EXAMPLES=$1/Examples/$commit \
            "$python" -m pytest Tests/Python/manual/test_example.py -q -k "$tests"
    done
}
