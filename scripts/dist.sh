#!/usr/bin/env bash
# Links the program with the Swift runtime and the C libraries inside, so that it runs on any Linux with a C library no older
# than this machine's: .build/dist/raftoral, with its size and what it still links to. Everything else is taken as it was built.
#   dist.sh BUILD-COMMAND…    what builds the program: 'make dist' passes that of 'make build'
set -euo pipefail
cd "$(dirname "$0")/.."
(($#)) || { echo "usage: $0 BUILD-COMMAND… (or 'make dist')" >&2; exit 64; }
out=$PWD/.build/dist
mkdir -p "$out/pkgconfig" "$out/lib"

# The same libraries by their archives: each .pc file takes precedence over the system's.
archive() { # NAME FLAGS…: the package, and what links it statically
    local name=$1
    shift
    printf 'Name: %s\nDescription: static\nVersion: %s\nCflags: %s\nLibs: %s\n' \
        "$name" "$(pkg-config --modversion "$name")" "$(pkg-config --cflags "$name")" "$*" >"$out/pkgconfig/$name.pc"
}

# Debian's libmicrohttpd supports HTTPS by GnuTLS, for which there is no archive. The admin listener speaks plain HTTP, so no
# function of GnuTLS is called but the two that begin and end its use.
gnutls_stubs() {
    local compiler name
    compiler=$(command -v clang || command -v cc)
    nm -u "$("$compiler" -print-file-name=libmicrohttpd.a)" 2>/dev/null | awk '$2 ~ /^gnutls_/ { print $2 }' | sort -u |
        while read -r name; do
            case $name in
                gnutls_global_init | gnutls_global_deinit) echo "int $name(void) { return 0; }" ;;
                *) echo "int $name(void) { __builtin_trap(); }" ;;
            esac
        done >"$out/lib/gnutls-stubs.c"
    "$compiler" -O1 -fno-builtin -c "$out/lib/gnutls-stubs.c" -o "$out/lib/gnutls-stubs.o"
    rm -f "$out/lib/libgnutls-stubs.a"
    ar rcs "$out/lib/libgnutls-stubs.a" "$out/lib/gnutls-stubs.o"
}

archive libuv -l:libuv_a.a -lpthread -ldl -lrt
archive libnghttp2 -l:libnghttp2.a
archive sqlite3 -l:libsqlite3.a -lm -l:libz.a
archive zlib -l:libz.a
archive libprotobuf-c -l:libprotobuf-c.a
archive openssl -l:libssl.a -l:libcrypto.a -ldl -lpthread
gnutls_stubs
# http-parser has no .pc file. The linker finds its archive in the folder of the next line before the system's shared library.
ln -sf "$("$(command -v clang || command -v cc)" -print-file-name=libhttp_parser.a)" "$out/lib/libhttp_parser.a"
archive libmicrohttpd "-L$out/lib" -l:libmicrohttpd.a -l:libgnutls-stubs.a

PKG_CONFIG_PATH=$out/pkgconfig "$@"
strip -o "$out/raftoral" "$("$@" --show-bin-path)/raftoral"

echo
echo "dist: $out/raftoral, $(($(stat -c %s "$out/raftoral") / 1024)) KiB, $("$out/raftoral" --version)"
echo "dist: it links to"
readelf -d "$out/raftoral" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/        \1/p'
