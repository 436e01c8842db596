#!/usr/bin/env bash
# Shell files pass shellcheck, Python passes ruff, and Python outside of Tests is checked for types (pyproject.toml).
# The JavaScript of the web UI passes check-page.sh.
set -euo pipefail
cd "$(dirname "$0")/../.."
scripts/deps.sh shellcheck
tools=$(dirname "$(scripts/venv.sh)")

# What is new and not yet added counts, too.
files() { git ls-files --cached --others --exclude-standard -- "$@" | while read -r file; do [ ! -e "$file" ] || echo "$file"; done; }
mapfile -t shell < <(files '*.sh' .ci/run)
mapfile -t typed < <(files '*.py' ':!Tests' ':!Examples/Applications/*/*')
shellcheck "${shell[@]}"
"$tools/ruff" check --quiet .
"$tools/mypy" --no-error-summary "${typed[@]}"
# Each application is a program of its own, so their modules may have the same names.
for requirements in $(files 'Examples/Applications/*/requirements.txt'); do
    mapfile -t typed < <(files "${requirements%/*}/*.py")
    MYPYPATH=SDKs/Python "$tools/mypy" --no-error-summary "${typed[@]}"
done
scripts/page/check-page.sh

# The TypeScript SDK, its examples and its tests.
scripts/packaging/build-typescript.sh
for project in Examples/Functions $(files 'Examples/Applications/*/tsconfig.json'); do /usr/bin/tsc --project "$project" --noEmit; done
if biome=$(scripts/testing/conda-tool.sh biome biome=2.4.10); then
    "$biome" check --error-on-warnings SDKs/TypeScript Examples/{Applications,Functions} Tests/TypeScript scripts/checks scripts/packaging \
        Tests/Python/contract/typescript
else
    [ -z "${RAFTORAL_TESTDATA_REQUIRED:-}" ]
    echo "skipped: biome's check of the TypeScript SDK"
fi
# The programs of the benchmarks, which no test builds with their SDKs.
NODE_PATH=/usr/share/nodejs /usr/bin/eslint --no-eslintrc --config scripts/page/eslint.json --env node --format unix Benchmarks/peers
/usr/bin/tsc --project Benchmarks/peers
"$(command -v cc || command -v clang)" -fsyntax-only -Wall -Werror Benchmarks/*/*.c
if command -v gofmt >/dev/null; then gofmt -d Benchmarks/peers | diff /dev/null -; fi
