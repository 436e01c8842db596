#!/usr/bin/env bash
# `make bench NAME=…`: installs and builds what one benchmark needs, and runs it. The variables of `make` arrive in the environment.
# BUILT is the folder of the programs, and FLAGS has further flags for a benchmark in Python.
set -euo pipefail
cd "$(dirname "$0")/.."
for name in "${!RAFTORAL_BENCH_@}"; do
    echo "bench: unset $name, and pass FLAGS=\"--seconds 1 --rounds 1\" or SCALE=0.1 instead" >&2
    exit 64
done
built=${BUILT:-.build/release}
read -ra flags <<<"${FLAGS:-}"
read -ra rows <<<"${ROWS:-}"
scale=(--scale "${SCALE:-1}")
former=(${FORMER:+--former "$FORMER"})
product=raftoral

measure() { # MODULE ARGUMENT…
    local python
    scripts/deps.sh gcc binutils nghttp2-client util-linux iproute2
    make build PRODUCT="$product"
    python=$(scripts/venv.sh)
    mkdir -p .build
    PROGRAMS=$built PYTHONPATH=$PWD/Benchmarks${PYTHONPATH:+:$PYTHONPATH} exec "$python" -m "$@" "${flags[@]}"
}

pip_install() { "$(scripts/venv.sh)" -m pip install --quiet --disable-pip-version-check "$@"; }

# A benchmark skips a peer that could not be installed, and says so.
install_peers() {
    scripts/deps.sh postgresql || true
    pip_install -r Benchmarks/requirements.txt || true
}

case ${1:-} in
    workflows) ## workflows, compared with Temporal's server and DBOS; ROWS="rates python", FORMER=PROGRAM
        install_peers
        measure throughput.workflows "${former[@]}" "${rows[@]}" ;;
    instructions) ## a node's instructions for a step, a function and a workflow; fails at 2 % above the stored counts; ROWS="swift", FLAGS=--write
        scripts/deps.sh valgrind
        PYTHONPATH=$PWD/SDKs/Python measure instructions.count "${rows[@]}" ;;
    peers) ## each product with its own SDKs: Restate, DBOS, Temporal on PostgreSQL; ROWS="go python failover"
        install_peers
        measure throughput.compare "${rows[@]}" ;;
    features) ## each feature through each interface, beside DBOS; ROWS="ten map", SDK=0.7.0, FORMER=PROGRAM, FLAGS="--interfaces python dbos"
        install_peers
        [[ ${FLAGS:-} == *--interfaces* && $FLAGS != *swift* ]] || make build PRODUCT=function-steps
        scripts/packaging/build-typescript.sh
        measure features.compare ${SDK:+--release "$SDK"} "${former[@]}" "${rows[@]}" ;;
    idle-keys) ## the memory and the disk of 1,000,000 idle objects; SCALE=0.1
        measure storage.idle_keys "${scale[@]}" ;;
    map) ## ctx.map over 20,000 and 200,000 items: time and the worker's memory; ROWS="python typescript", SCALE=0.1
        scripts/packaging/build-typescript.sh
        measure throughput.function_maps "${scale[@]}" "${rows[@]}" ;;
    workers) ## Go and Python workers, and the effects of their settings (12 minutes); ROWS="go python", FORMER=PROGRAM
        measure throughput.workers "${former[@]}" "${rows[@]}" ;;
    soak) ## MINUTES=30 of full load on one node, and 10 beside a new one: do rate, p99 and memory stay the same?
        measure throughput.soak --minutes "${MINUTES:-30}" "${scale[@]}" ;;
    tenants) ## a quiet namespace beside a loud one, and a node under overload (4 minutes); ROWS="neighbour overload"
        measure throughput.tenants "${rows[@]}" ;;
    chart) ## draws docs/reference/performance.svg from the table in performance.md
        python3 -B Benchmarks/throughput/chart.py docs/reference/performance.md docs/reference/performance.svg ;;
    growth) ## millions of runs: memory, lists, retention (hours, 50 GiB of disk); ROWS="lists rates", SCALE=0.01, FORMER=PROGRAM
        measure storage.growth "${scale[@]}" "${former[@]}" "${rows[@]}" ;;
    copies) ## backup, restore and join with 5 GiB, idle and under load (4 minutes, 30 GiB of disk); SCALE=0.1, FORMER=PROGRAM
        measure storage.copies "${scale[@]}" "${former[@]}" ;;
    archive) ## loss, cost, extract and promotion (25 minutes, 45 GiB of disk); ROWS="loss rate", SCALE=0.01
        measure storage.archive "${scale[@]}" "${rows[@]}" ;;
    disasters) ## the pause of a planned switch, and an extract from a distant bucket (6 minutes)
        RAFTORAL=$built/raftoral measure pytest -qs Tests/Python/backups/measure_disasters.py ;;
    cutover) ## the pause of 1,000 workflows that move from Temporal's server (5 minutes); FORMER=PROGRAM
        RAFTORAL=$built/raftoral measure pytest -qs Tests/Python/migration/measure_pause.py ;;
    import) ## export and import of 100,000 runs, beside the rate of workflows (4 GiB of disk); SCALE=0.01
        measure storage.imports "${scale[@]}" ;;
    raft) ## entries through three Raft cores in one process
        scripts/deps.sh valgrind
        make build PRODUCT=raft-bench
        Benchmarks/replication/raft.sh "$built/raft-bench" ;;
    cluster) ## replicated writes, reads, failover and start, compared with etcd; ROWS="writes reads single"
        scripts/deps.sh etcd-server etcd-client
        measure replication.cluster "${rows[@]}" ;;
    durability) ## a start with a million ended runs, and a follower that is 1 GiB behind (minutes, some GiB of disk); SCALE=0.1
        measure replication.durability "${scale[@]}" "${rows[@]}" ;;
    scale) ## the busiest node of 1, 2 and 4 groups (2 minutes)
        measure replication.scale ;;
    signals) ## 500 signals to one workflow, in one group and across shards (1 minute)
        measure replication.signals ;;
    wire) ## unary echo; PEERS=1 first installs and builds its peers: nghttpd, grpc C++ and grpc-swift-2
        [ -z "${PEERS:-}" ] || Benchmarks/transport/build-peers.sh
        product=grpc-echo-server
        measure transport.wire ;;
    large-calls) ## 200 calls of 1 MB at once, and clients that read no answers (1 minute)
        measure transport.large_calls ;;
    web-ui) ## opens a run of 50,000 events in Chromium
        scripts/deps.sh chromium
        pip_install playwright
        measure web.page ;;
    *)
        echo "${1:+There is no benchmark $1. }Run 'make bench NAME=…' with one of:"
        sed -nE 's/^    ([a-z-]+)\) ## /  \1\t/p' Benchmarks/run.sh | expand -t 16
        exit $(($# ? 64 : 0)) ;;
esac
