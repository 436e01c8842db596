#!/usr/bin/env bash
# Programs written against earlier releases still build against this version, and work: the Examples/ of each release, in a
# package that depends on this one, the way a user's does. PREVIOUS=COMMIT names one other version.
set -euo pipefail
cd "$(dirname "$0")/.."

commits=$(scripts/previous-release.sh --all)
package=.build/old-examples
rm -rf "$package/Examples" "$package/programs"

# The Swift programs of a release, by the names of their folders.
examples() { git ls-tree -r --name-only "$1" Examples | awk -F / '/\.swift$/ { print $2 }' | sort -u; }

targets=
for commit in $commits; do
    mkdir -p "$package/Examples/$commit"
    git archive "$commit:Examples" | tar -x -C "$package/Examples/$commit"
    for name in $(examples "$commit"); do
        product=Raftoral
        [ "$name" != Transfers ] || product=RaftoralSimulator
        targets+="        example(\"${name,,}-${commit:0:7}\", \"$commit/$name\", \"$product\"),"$'\n'
    done
done
cat >"$package/Package.swift" <<SWIFT
// swift-tools-version: 6.2
import PackageDescription

func example(_ name: String, _ folder: String, _ product: String) -> Target {
    .executableTarget(name: name, dependencies: [.product(name: product, package: "raftoral")], path: "Examples/" + folder)
}

let package = Package(
    name: "old-examples",
    dependencies: [.package(name: "raftoral", path: "$PWD")],
    targets: [
$targets    ]
)
SWIFT
echo "old-examples: building Examples/ of ${commits//$'\n'/, } against this version"
build=(scripts/swift-build.sh --no-verifiers --package-path "$package" --scratch-path "$package/build" -j "$(nproc)")
"${build[@]}"
"${build[@]}" --product raftoral
bin=$("${build[@]}" --show-bin-path)
python=$(scripts/venv.sh)

for commit in $commits; do
    # Under the names by which the tests know them.
    programs=$package/programs/$commit
    mkdir -p "$programs"
    cp "$bin/raftoral" "$programs"
    tests=
    for name in $(examples "$commit"); do
        cp "$bin/${name,,}-${commit:0:7}" "$programs/${name,,}"
        tests+="${tests:+ or }test_${name,,}"
    done
    echo "old-examples: running those of $commit"
    "$programs/transfers"
    RAFTORAL=$programs/raftoral "$python" -m pytest Tests/Python/test_example.py -q -k "$tests"
done
