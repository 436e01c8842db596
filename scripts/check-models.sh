#!/usr/bin/env bash
# Checks each model of Tests/Models with Spin. A model must pass, and must violate an assertion without any one of the rules that its
# line "// rules:" names. An argument, such as `split`, selects one model.
set -euo pipefail
models=$(cd "$(dirname "$0")/../Tests/Models" && pwd)
command -v spin >/dev/null || { echo "check-models: spin is missing: run scripts/deps.sh spin gcc" >&2; exit 1; }
# Spin writes its verifier and its counterexamples into the current folder.
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"

search() { # MODEL [SWITCH]
    { spin "${@:2}" -a "$1" && gcc -O1 -w -DSAFETY -o pan pan.c && ./pan -m100000 -n; } >output 2>&1 || fail "the search of $* did not run"
}

fail() {
    cat output >&2
    echo "check-models: $1" >&2
    exit 1
}

if (($#)); then cp "$models/$1.pml" .; else cp "$models"/*.pml .; fi
for model in *.pml; do
    search "$model"
    grep -q 'errors: 0$' output || fail "$model violates a property"
    # A search that runs out of depth or memory also reports no error.
    if grep -qE 'too small|not completed|out of memory' output; then fail "the search of $model is incomplete"; fi
    echo "$model passes in $(awk '/states, stored/ { print $1 }' output) states"
    read -ra rules <<<"$(sed -n 's|^// rules: ||p' "$model")"
    ((${#rules[@]})) || fail "$model names no rules"
    for rule in "${rules[@]}"; do
        search "$model" "-D$rule"
        grep -q 'assertion violated' output || fail "$model passes with $rule, so it does not need that rule"
        echo "$model fails with $rule, as it must"
    done
done
