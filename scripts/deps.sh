#!/usr/bin/env bash
# Installs the Debian packages that are missing. Arguments: further packages. Quiet when all are there.
# On a system without apt it installs nothing, and lists what is missing.
set -euo pipefail

# Each Debian package, and what shows on another system that it is installed: a header, an archive, a file or a program.
# libcurl is loaded at run time; its headers only check the constants of CSystemShims/CCurlShims.
# Release builds link jemalloc. procps serves swift-build.sh.
needed=(libuv1-dev:uv.h libnghttp2-dev:nghttp2/nghttp2.h libprotobuf-c-dev:protobuf-c/protobuf-c.h libssl-dev:openssl/ssl.h
    libsqlite3-dev:sqlite3.h libhttp-parser-dev:http_parser.h zlib1g-dev:zlib.h libzstd-dev:zstd.h libcurl4-openssl-dev:curl/curl.h
    libexpat1-dev:expat.h libjemalloc-dev:libjemalloc_pic.a tzdata:/usr/share/zoneinfo/UTC pkg-config:pkg-config binutils:ld curl:curl
    procps:pgrep python3:python3 protobuf-compiler:protoc protobuf-c-compiler:protoc-c)

install_missing() { # PACKAGE…
    local package log missing=() as_root=()
    for package; do
        dpkg-query -W -f '${db:Status-Status}\n' "$package" 2>/dev/null | grep -qx installed || missing+=("$package")
    done
    ((${#missing[@]})) || return 0
    echo "deps: installing ${missing[*]}"
    [ "$(id -u)" = 0 ] || as_root=(sudo)
    # apt allows one writer. The lock is not inherited, because a package may start a service.
    local apt=(flock --close "$0" "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -q -o DPkg::Lock::Timeout=300)
    log=$(mktemp)
    if ! { "${apt[@]}" update && "${apt[@]}" install -y --no-install-recommends "${missing[@]}"; } >"$log" 2>&1; then
        tail -n 20 "$log" >&2
        echo "deps: could not install ${missing[*]}; the end of apt's output is above" >&2
        return 1
    fi
    rm "$log"
}

is_present() {
    local compiler
    compiler=$(command -v clang || echo cc)
    case $1 in
        *.h) "$compiler" -E -include "$1" -x c /dev/null ;;
        *.a) [ -f "$("$compiler" -print-file-name="$1")" ] ;;
        /*) [ -e "$1" ] ;;
        *) command -v "$1" ;;
    esac &>/dev/null
}

list_missing() { # FURTHER-PACKAGE…
    local entry missing=()
    (($# == 0)) || echo "deps: this step also needs what these Debian packages provide: $*"
    for entry in "${needed[@]}"; do is_present "${entry#*:}" || missing+=("${entry#*:}" "${entry%%:*}"); done
    ((${#missing[@]})) || return 0
    echo "deps: this system has no apt. Install the packages that provide the following, and try again:"
    printf '  %-26s(in Debian: %s)\n' "${missing[@]}"
    return 1
}

if command -v apt-get >/dev/null && command -v dpkg-query >/dev/null; then
    install_missing "${needed[@]%%:*}" python3-venv "$@"
else
    list_missing "$@" >&2
fi
if ! command -v swift >/dev/null; then
    echo "deps: the Swift toolchain (6.3.1 or newer) is missing: see https://www.swift.org/install/linux/" >&2
    exit 1
fi
