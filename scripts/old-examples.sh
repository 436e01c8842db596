#!/usr/bin/env bash
# Programs written against the previous release still build against this version, and work: its Examples/, as a package that
# depends on this one, the way a user's does. PREVIOUS=COMMIT names another version.
set -euo pipefail
cd "$(dirname "$0")/.."

commit=$(scripts/previous-release.sh)
package=.build/old-examples
rm -rf "$package/Examples"
mkdir -p "$package"
git archive "$commit" Examples | tar -x -C "$package"
cat >"$package/Package.swift" <<SWIFT
// swift-tools-version: 6.2
import PackageDescription

let library = Target.Dependency.product(name: "Raftoral", package: "raftoral")
let simulator = Target.Dependency.product(name: "RaftoralSimulator", package: "raftoral")
let package = Package(
    name: "old-examples",
    dependencies: [.package(name: "raftoral", path: "$PWD")],
    targets: [
        .executableTarget(name: "old-greeter", dependencies: [library], path: "Examples/Greeter"),
        .executableTarget(name: "old-caller", dependencies: [library], path: "Examples/Caller"),
        .executableTarget(name: "old-transfers", dependencies: [simulator], path: "Examples/Transfers"),
    ]
)
SWIFT
echo "old-examples: building Examples/ of $commit against this version"
build=(swift build --package-path "$package" --scratch-path "$package/build" -j "$(nproc)")
"${build[@]}"
"${build[@]}" --product raftoral
bin=$("${build[@]}" --show-bin-path)

# Under the names by which the test knows them.
programs=$package/programs
rm -rf "$programs"
mkdir "$programs"
for name in greeter caller transfers; do cp "$bin/old-$name" "$programs/$name"; done
cp "$bin/raftoral" "$programs"
"$programs/transfers"
RAFTORAL=$programs/raftoral "$(scripts/venv.sh)" -m pytest Tests/Python/test_example.py -q -k "greeter or caller"
