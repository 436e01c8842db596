# shellcheck shell=bash
# After `make cluster`, `. scripts/activate.sh` in the top folder of the clone prepares a shell for the examples. `raftoral` is then
# the program of the quick build, and `python` has the SDK of this clone and Temporal's.
if [ -x .build/quick/raftoral ] && [ -x .venv/bin/python ]; then
    export PATH="$PWD/.build/quick:$PWD/.venv/bin:$PATH" PYTHONPATH="$PWD/SDKs/Python${PYTHONPATH:+:$PYTHONPATH}"
else
    echo "activate: this folder lacks .build/quick/raftoral or .venv: run 'make cluster' in the top folder of the clone first" >&2
    return 1
fi
