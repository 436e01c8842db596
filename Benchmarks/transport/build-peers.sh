#!/usr/bin/env bash
# Installs and builds what the benchmarks compare with: h2load, nghttpd, etcd, and echo servers by grpc C++ and
# grpc-swift-2.
set -euo pipefail
cd "$(dirname "$0")/../.."
scripts/deps.sh nghttp2-client nghttp2-server etcd-server etcd-client valgrind libgrpc++-dev libprotobuf-dev protobuf-compiler-grpc \
    g++ util-linux

out=Benchmarks/.build/cpp
mkdir -p "$out"
if [ Benchmarks/transport/grpc-cpp/echo_server.cc -nt "$out/echo_server" ]; then
    echo "build-peers: building the echo server of grpc C++"
    protoc -I Benchmarks/transport --cpp_out="$out" --grpc_out="$out" \
        --plugin=protoc-gen-grpc="$(command -v grpc_cpp_plugin)" Benchmarks/transport/echo.proto
    # shellcheck disable=SC2046
    g++ -O2 -std=c++17 -I "$out" -o "$out/echo_server" Benchmarks/transport/grpc-cpp/echo_server.cc \
        "$out/echo.pb.cc" "$out/echo.grpc.pb.cc" $(pkg-config --cflags --libs grpc++ protobuf)
fi
echo "build-peers: building the echo server of grpc-swift-2 (minutes, the first time)"
log=Benchmarks/.build/grpc-swift.log
if ! swift build -c release --package-path Benchmarks/transport/grpc-swift 2>&1 | tee "$log"; then
    grep -qE 'error: (Failed to clone repository|Git command|Couldn.t fetch updates)' "$log"
    echo "skipped: grpc-swift-2: its Swift packages cannot be fetched"
fi
