#!/usr/bin/env bash
# Makes .venv with the Python packages that the tests and Examples/Python use, once; prints the path of its python.
#   venv.sh [Examples]    only what Examples/Python uses
#   venv.sh [SDKs]        also what builds the wheels
set -euo pipefail
cd "$(dirname "$0")/.."
(($#)) || set -- Tests Examples

# The system's build of the same version, which is optimized. Those of pyenv are not, and take a third longer.
fastest_python() {
    local version='import ensurepip, sys; print(sys.version_info[:2])'
    if [ "$(/usr/bin/python3 -c "$version" 2>/dev/null)" = "$(python3 -c "$version")" ]; then echo /usr/bin/python3; else echo python3; fi
}

# Of two callers one makes it, and the other waits.
exec 9<Tests/Python/requirements.txt
flock 9
for folder in "$@"; do
    requirements=$folder/Python/requirements.txt stamp=.venv/.installed-$folder
    cmp -s "$requirements" "$stamp" && continue
    [ -x .venv/bin/pip ] || "$(fastest_python)" -m venv .venv >&2
    # The SDK of the examples limits the versions of what the tests use.
    .venv/bin/pip install --quiet --disable-pip-version-check -r "$requirements" -r Examples/Python/requirements.txt >&2
    cp "$requirements" "$stamp"
done
echo "$PWD/.venv/bin/python"
