#!/usr/bin/env bash
# Builds a worker of Temporal's Go SDK, and prints its path. Without the SDK it prints no path, and reports what is skipped.
#   go-worker.sh [FOLDER]    a folder of Tests/Programs/GoWorker
set -euo pipefail
cd "$(dirname "$0")/../.."
worker=$PWD/.build/${1:-go}-worker
cd Tests/Programs/GoWorker
if ! go mod download >&2; then
    echo "skipped: the Go worker: it needs a current Go that can download Temporal's SDK" >&2
    exit
fi
go build -o "$worker" "./${1:-}" >&2
echo "$worker"
