#!/usr/bin/env bash
# Prints the modules that have Swift tests, one a line: Engine stands for Tests/Swift/EngineTests.
set -euo pipefail
cd "$(dirname "$0")/../../Tests/Swift"
for folder in *Tests/; do echo "${folder%Tests/}"; done
