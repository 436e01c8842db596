#!/usr/bin/env bash
# Programs written against earlier releases still build against this version, and work: the Examples/ of each release, without
# traits, so that nothing is fetched. PREVIOUS=COMMIT names one other version.
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "$0")/../.."
. scripts/adapters/user-package.sh

package=.build/old-examples
commits=$(scripts/testing/previous-release.sh --all)
targets=$(add_examples "$package" "$commits")
write_manifest "$package" ".package(name: \"raftoral\", path: \"$PWD\", traits: [])" "$targets"
echo "examples: building those of ${commits//$'\n'/, } against this version"
swift build --package-path "$package" -debug-info-format none
run_examples "$package" "$commits"
