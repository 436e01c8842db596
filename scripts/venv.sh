#!/usr/bin/env bash
# Makes .venv with the Python packages that the tests and the examples use, once; prints the path of its python.
#   venv.sh [Examples]    only what the SDK and the README's examples use
#   venv.sh [SDKs]        also what builds the wheels
set -euo pipefail
cd "$(dirname "$0")/.."
(($#)) || set -- Tests Examples

# The system's build of the same version, which is optimized. Those of pyenv are not, and take a third longer.
fastest_python() {
    local version='import ensurepip, sys; print(sys.version_info[:2])'
    if [ "$(/usr/bin/python3 -c "$version" 2>/dev/null)" = "$(python3 -c "$version")" ]; then echo /usr/bin/python3; else echo python3; fi
}

sdk_requirements() {
    .venv/bin/python -c 'import sys, tomllib; print(*tomllib.load(sys.stdin.buffer)["project"]["dependencies"], sep="\n")' \
        <SDKs/Python/pyproject.toml
}

# Of two callers one makes it, and the other waits.
exec 9<Tests/Python/requirements.txt
flock 9
for folder in "$@"; do
    requirements=$folder/Python/requirements.txt stamp=.venv/.installed-$folder
    cat "$requirements" SDKs/Python/pyproject.toml | cmp -s - "$stamp" && continue
    [ -x .venv/bin/pip ] || "$(fastest_python)" -m venv .venv >&2
    # The SDK of the examples limits the versions of what the tests use.
    .venv/bin/pip install --quiet --disable-pip-version-check -r "$requirements" -r Examples/Python/requirements.txt \
        -r <(sdk_requirements) >&2
    cat "$requirements" SDKs/Python/pyproject.toml >"$stamp"
done
echo "$PWD/.venv/bin/python"
