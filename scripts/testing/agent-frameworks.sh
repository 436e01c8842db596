#!/usr/bin/env bash
# Prints the path of a python that has the oldest or the newest agent frameworks which SDKs/Python/pyproject.toml accepts.
# It takes all other packages from .venv, which stays as it is. PYTHONPATH would not do, because tests set their own for workers.
#   agent-frameworks.sh oldest|newest
set -euo pipefail
cd "$(dirname "$0")/../.."
[[ ${1:-} =~ ^(oldest|newest)$ ]] || { echo "usage: $0 oldest|newest" >&2; exit 64; }
base=$(scripts/venv.sh)
folder=$PWD/.build/agent-frameworks/$1
packages() { "$1" -c 'import site; print(site.getsitepackages()[0])'; }

mapfile -t wanted < <("$base" - <<'PYTHON'
import pathlib, tomllib
extras = tomllib.loads(pathlib.Path("SDKs/Python/pyproject.toml").read_text())["project"]["optional-dependencies"]
print(*extras["pydantic-ai"], *extras["openai-agents"], sep="\n")
PYTHON
)
[ "$1" = newest ] || wanted=("${wanted[@]/>=/==}")

"$base" -m venv --clear --without-pip "$folder"
packages "$base" >"$(packages "$folder/bin/python")/base.pth"
"$folder/bin/python" -m pip install --quiet --disable-pip-version-check --upgrade "${wanted[@]}" >&2
# The example application runs through this command, which must use the python with these frameworks.
"$folder/bin/python" -m pip install --quiet --disable-pip-version-check --ignore-installed --no-deps \
    "$("$base" -m pip freeze | grep '^uvicorn==')" >&2
"$folder/bin/python" -m pip list --disable-pip-version-check | grep -E '^(pydantic-ai-slim|openai-agents) ' >&2
echo "$folder/bin/python"
