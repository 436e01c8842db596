#!/usr/bin/env bash
# Links the program with the Swift runtime and the C libraries inside, so that it runs on any Linux with a C library no older
# than this machine's, or with glibc 2.34 if this is Debian 12: .build/dist/raftoral, with its size and what it still links to.
# Everything else is taken as it was built.
#   dist.sh BUILD-COMMAND…    what builds the program: 'make dist' passes that of 'make build'
set -euo pipefail
cd "$(dirname "$0")/../.."
(($#)) || { echo "usage: $0 BUILD-COMMAND… (or 'make dist')" >&2; exit 64; }
out=$PWD/.build/dist
mkdir -p "$out/pkgconfig" "$out/lib"

# The same libraries by their archives: each .pc file takes precedence over the system's.
# Write the name of each archive in full: package_program.py reads them here, to put their licenses into the packages.
archive() { # NAME FLAGS…: the package, and what links it statically
    local name=$1
    shift
    printf 'Name: %s\nDescription: static\nVersion: %s\nCflags: %s\nLibs: %s\n' \
        "$name" "$(pkg-config --modversion "$name")" "$(pkg-config --cflags "$name")" "$*" >"$out/pkgconfig/$name.pc"
}

# Debian 12 and 13 name it differently.
libuv=libuv_a.a
[ -f "$(pkg-config --variable=libdir libuv)/$libuv" ] || libuv=libuv.a
archive libuv -l:$libuv -lpthread -ldl -lrt
archive zlib -l:libz.a
archive libprotobuf-c -l:libprotobuf-c.a
# Debian 13 builds OpenSSL with compression.
archive openssl -l:libssl.a -l:libcrypto.a -l:libz.a -l:libzstd.a -ldl -lpthread
# Package.swift names no .pc file for these. The linker finds their archives in this folder before the system's shared libraries.
for file in libhttp_parser.a libsqlite3.a libzstd.a libexpat.a; do
    ln -sf "$("$(command -v clang || command -v cc)" -print-file-name="$file")" "$out/lib/$file"
done
# As an object file, because the linker searches no archive for what Swift's runtime needs after it.
[ "$out/lib/glibc_compat.o" -nt scripts/packaging/glibc_compat.c ] ||
    "$(command -v clang || command -v cc)" -O2 -fPIC -fno-math-errno -c scripts/packaging/glibc_compat.c -o "$out/lib/glibc_compat.o"
archive libnghttp2 "-L$out/lib" -l:libnghttp2.a -l:glibc_compat.o

PKG_CONFIG_PATH=$out/pkgconfig "$@"
strip -o "$out/raftoral" "$("$@" --show-bin-path)/raftoral"

# With a later glibc, the headers and archives of the system choose newer symbols by themselves.
if [ "$(getconf GNU_LIBC_VERSION)" = "glibc 2.36" ]; then
    newer=$(readelf -W --dyn-syms "$out/raftoral" | { grep -oE '\w+@GLIBC_2\.(3[5-9]|[4-9][0-9])' || true; } | xargs)
    if [ -n "$newer" ]; then
        echo "dist: the program would not load with glibc 2.34, because it needs $newer: see scripts/packaging/glibc_compat.c" >&2
        exit 1
    fi
fi

echo
echo "dist: $out/raftoral, $(($(stat -c %s "$out/raftoral") / 1024)) KiB, $("$out/raftoral" --version)"
echo "dist: it links to"
readelf -d "$out/raftoral" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/        \1/p'
